---
# Alerts of Ceph on Proxmox VE, under the names that Ceph's own rules have (package ceph-prometheus-alerts): load one or the other. For a
# Prometheus that asks the managers as job `ceph`, and the nodes as sddc_pve.rules.yml wants it.
# Ceph's own tell of managers on standby, of disks that differ in size and of nodes that reboot. Here each cause is reported once.
# The label `check` is for pve_validate_ignore: who accepts a finding of check.yml has accepted its alert.
groups:
  - name: sddc_pve_ceph
    rules:
      # Ceph's managers take turns, which leaves a gap. Nothing counts while all that is left was muted in Ceph.
      - record: sddc_pve:ceph_health
        expr: >-
          max by (name, severity) (last_over_time(ceph_health_detail[2m])) == 1
          and on () max(last_over_time(ceph_health_status[2m])) > 0

      - record: sddc_pve:ceph_osd_down
        expr: max by (ceph_daemon) (last_over_time(ceph_osd_up[2m])) == 0

      # Disks that are not down because their node is away. Proxmox VE's nodes are Ceph's hosts, and name its monitors.
      - record: sddc_pve:ceph_osd_lost
        expr: >-
          sddc_pve:ceph_osd_down unless on (ceph_daemon) (max by (ceph_daemon, node)
          (label_replace(last_over_time(ceph_osd_metadata[1h]), "node", "$1", "hostname", "(.*)")) and on (node) sddc_pve:node_away)

      - record: sddc_pve:ceph_mon_lost
        expr: >-
          label_replace(max by (ceph_daemon) (last_over_time(ceph_mon_quorum_status[2m])) == 0, "node", "$1", "ceph_daemon", "mon.(.*)")
          unless on (node) sddc_pve:node_away

      # Without what follows from a node that is away, a disk that is down or one that is full. What was reported before goes on.
      - record: sddc_pve:ceph_fault
        expr: >-
          sddc_pve:ceph_health and on (name) (ALERTS{alertname=~"Ceph.+", alertstate="firing"}
          or on (name) sddc_pve:ceph_health{name=~".*FULL|MON_DISK_.*|PG_AVAILABILITY|PG_DAMAGED|MDS_DAMAGE|DEVICE_HEALTH.*|.*_READ_ERRORS"}
          or on (name) (sddc_pve:ceph_health{name="MON_DOWN"} and on () sddc_pve:ceph_mon_lost)
          or on (name) (sddc_pve:ceph_health unless on () sddc_pve:node_away))
          unless on (name) (sddc_pve:ceph_health{name=~"(OSD|PG|OBJECT|SLOW)_.*",
          name!~"OSD_.*FULL|PG_AVAILABILITY|PG_DAMAGED|OBJECT_UNFOUND|.*REPAIRS|.*SCRUB.*"}
          and on () sddc_pve:ceph_osd_down)
          unless on (name) (sddc_pve:ceph_health{name=~"(POOL|PG)_.*FULL"} and on () sddc_pve:ceph_health{name=~"OSD_.*FULL"})

      - alert: CephMgrPrometheusModuleInactive
        # One manager is at work. The others need not answer, nor those of nodes that are away.
        expr: >-
          max by (job) (label_replace(up{job="ceph"}, "host", "$1", "instance", "(.+):[0-9]+")
          unless on (host) (label_replace(up{job="sddc_pve"}, "host", "$1", "instance", "(.+):[0-9]+")
          and on (cluster, node) sddc_pve:node_away)) unless on () last_over_time(ceph_health_status[2m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No metrics from Ceph: it is not monitored"
          description: &look >-
            Run "ceph -s" and "ceph health detail" on a node.

      - alert: CephOSDDown
        expr: >-
          sddc_pve:ceph_osd_down and on (ceph_daemon) (ALERTS{alertname="CephOSDDown", alertstate="firing"}
          or on (ceph_daemon) sddc_pve:ceph_osd_lost)
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: >-
            {{ $labels.ceph_daemon }}{{ with query (printf "last_over_time(ceph_osd_metadata{ceph_daemon=%q}[1h])" $labels.ceph_daemon) }} on
            {{- " " }}{{ (first .).Labels.hostname }}{{ end }} is down: its disk may be broken
          description: >-
            See "ceph osd tree", and "journalctl -u ceph-osd@NUMBER" on its node. Ceph makes new copies of the data by itself.

      - alert: CephOSDDownHigh
        expr: >-
          count(count by (hostname) (sddc_pve:ceph_osd_down * on (ceph_daemon) group_left (hostname)
          max by (ceph_daemon, hostname) (last_over_time(ceph_osd_metadata[1h])))) > 1 and on () sddc_pve:ceph_osd_lost
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Ceph OSDs are down on {{ $value }} nodes: data is at risk"
          description: *look

      - alert: CephMonDownQuorumAtRisk
        expr: >-
          sddc_pve:ceph_fault{name="MON_DOWN"} and on () count(max by (ceph_daemon) (ceph_mon_quorum_status) == 1)
          <= floor(count(max by (ceph_daemon) (ceph_mon_quorum_status)) / 2) + 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A Ceph monitor is down: when one more fails, Ceph stops"
          description: &monitor >-
            "ceph health detail" on a node names it. See "journalctl -u ceph-mon@NODE" on its node.

      - alert: CephMonDown
        expr: >-
          sddc_pve:ceph_fault{name="MON_DOWN"} unless on () count(max by (ceph_daemon) (ceph_mon_quorum_status) == 1)
          <= floor(count(max by (ceph_daemon) (ceph_mon_quorum_status)) / 2) + 1
        for: 5m
        labels: {severity: warning, check: ceph-monitors}
        annotations:
          summary: A Ceph monitor is down
          description: *monitor

      - alert: CephMonDiskspaceCritical
        expr: sddc_pve:ceph_fault{name="MON_DISK_CRIT"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of a Ceph monitor is almost full: Ceph stops when it is full"
          description: *look

      - alert: CephMonDiskspaceLow
        expr: sddc_pve:ceph_fault{name="MON_DISK_LOW"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: The disk of a Ceph monitor is filling up
          description: *look

      - alert: CephMonClockSkew
        expr: sddc_pve:ceph_fault{name="MON_CLOCK_SKEW"}
        for: 5m
        labels: {severity: warning, check: ceph-monitors}
        annotations:
          summary: The clocks of Ceph's monitors differ
          description: See "chronyc tracking" on each node with a monitor.

      - alert: CephOSDFull
        expr: sddc_pve:ceph_fault{name="OSD_FULL"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A Ceph disk is full: guests can't write any more"
          description: *look

      - alert: CephOSDBackfillFull
        expr: sddc_pve:ceph_fault{name="OSD_BACKFILLFULL"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: A Ceph disk is too full for backfill
          description: *look

      - alert: CephOSDNearFull
        expr: sddc_pve:ceph_fault{name="OSD_NEARFULL"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: A Ceph disk is nearly full
          description: *look

      - alert: CephOSDTooManyRepairs
        expr: sddc_pve:ceph_fault{name="OSD_TOO_MANY_REPAIRS"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A Ceph disk had many read errors, and may fail soon
          description: *look

      - alert: CephOSDReadErrors
        expr: sddc_pve:ceph_fault{name="BLUESTORE_SPURIOUS_READ_ERRORS"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A Ceph disk has read errors that went away when it was read again
          description: *look

      - alert: CephDeviceFailurePredicted
        expr: sddc_pve:ceph_fault{name="DEVICE_HEALTH"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A Ceph disk is about to fail
          description: *look

      - alert: CephOSDTimeoutsPublicNetwork
        expr: sddc_pve:ceph_fault{name="OSD_SLOW_PING_TIME_FRONT"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Ceph's public network is slow
          description: *look

      - alert: CephOSDTimeoutsClusterNetwork
        expr: sddc_pve:ceph_fault{name="OSD_SLOW_PING_TIME_BACK"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Ceph's cluster network is slow
          description: *look

      - alert: CephPoolFull
        expr: sddc_pve:ceph_fault{name="POOL_FULL"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A Ceph pool is full: guests can't write there any more"
          description: *look

      - alert: CephPoolNearFull
        expr: sddc_pve:ceph_fault{name="POOL_NEAR_FULL"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: A Ceph pool is nearly full
          description: *look

      - alert: CephPGUnavilableBlockingIO
        expr: sddc_pve:ceph_fault{name="PG_AVAILABILITY"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Ceph can't read or write some of its data: guests hang"
          description: *look

      - alert: CephPGsDamaged
        expr: sddc_pve:ceph_fault{name="PG_DAMAGED"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Copies of data in Ceph differ or can't be read
          description: *look

      - alert: CephObjectMissing
        expr: sddc_pve:ceph_fault{name="OBJECT_UNFOUND"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Ceph has lost the newest copy of some data, and waits for it
          description: *look

      - alert: CephFilesystemDamaged
        expr: sddc_pve:ceph_fault{name="MDS_DAMAGE"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: CephFS is damaged
          description: *look

      - alert: CephFilesystemOffline
        expr: sddc_pve:ceph_fault{name="MDS_ALL_DOWN"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "CephFS is offline: none of its metadata servers runs"
          description: *look

      - alert: CephFilesystemDegraded
        expr: sddc_pve:ceph_fault{name="FS_DEGRADED"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "CephFS is degraded: a metadata server is missing"
          description: *look

      - alert: CephFilesystemReadOnly
        expr: sddc_pve:ceph_fault{name="MDS_HEALTH_READ_ONLY"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: CephFS is read-only
          description: *look

      - alert: CephSlowOps
        expr: sddc_pve:ceph_fault{name="SLOW_OPS"}
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "Ceph is slow: requests wait for 30 seconds and more"
          description: *look

      - alert: CephDaemonCrash
        expr: sddc_pve:ceph_fault{name="RECENT_CRASH"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A Ceph daemon has crashed
          description: '"ceph crash ls" on a node names it, "ceph crash archive-all" clears this alert.'

      - alert: CephPGNotScrubbed
        expr: sddc_pve:ceph_fault{name="PG_NOT_SCRUBBED"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Ceph is behind with scrubbing
          description: *look

      - alert: CephPGNotDeepScrubbed
        expr: sddc_pve:ceph_fault{name="PG_NOT_DEEP_SCRUBBED"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Ceph is behind with deep scrubbing
          description: *look

      # All else that Ceph warns of, under its own id.
      - record: sddc_pve:ceph_other_fault
        expr: >-
          sddc_pve:ceph_fault{name!~"MON_DOWN|OSD_SCRUB_ERRORS|OSD_([A-Z]+_)?DOWN"}
          unless on (name) ALERTS{alertname=~"Ceph.+", alertname!~"CephHealth.+"}

      - alert: CephHealthError
        expr: sddc_pve:ceph_other_fault{severity="HEALTH_ERR"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Ceph has an error: {{ $labels.name }}"
          description: *look

      - alert: CephHealthWarning
        # Ceph makes missing copies by itself.
        expr: sddc_pve:ceph_other_fault{severity!="HEALTH_ERR"}
        for: 1h
        labels: {severity: warning, check: '{{ if match "^PG_DEGRADED" $labels.name }}ceph-copies{{ else }}ceph-health{{ end }}'}
        annotations:
          summary: "Ceph warns: {{ $labels.name }}"
          description: >-
            "ceph health detail" on a node says why. To accept it as it is, run "ceph health mute {{ $labels.name }}", or add it to
            pve_validate_ignore.
