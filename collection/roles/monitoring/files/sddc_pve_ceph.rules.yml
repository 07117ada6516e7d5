---
# Alerts of Ceph on Proxmox VE, under the names that Ceph's own rules have (package ceph-prometheus-alerts): load one or the other. For a
# Prometheus that asks the managers as job `ceph`, and the nodes as sddc_pve.rules.yml wants it.
# Ceph's own tell of managers on standby, of disks that differ in size and of nodes that reboot. Here each cause is reported once, and
# CephHealthWarning and CephHealthError report the health checks that have no rule of their own.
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

      # The node of each disk. It is remembered while Ceph has the disk, so that an alert keeps its labels.
      - record: sddc_pve:ceph_osd_node
        expr: >-
          topk by (ceph_daemon) (1, group by (ceph_daemon, node) (label_replace(ceph_osd_metadata{hostname!=""}, "node", "$1", "hostname", "(.*)")))
          or on (ceph_daemon) (sddc_pve:ceph_osd_node and on (ceph_daemon) last_over_time(ceph_osd_up[1h]))
          or on (ceph_daemon) group by (ceph_daemon) (last_over_time(ceph_osd_up[2m]))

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
          or on (name) sddc_pve:ceph_health{name=~".*FULL|MON_DISK_.*|PG_AVAILABILITY|PG_DAMAGED|MDS_DAMAGE|DEVICE_HEALTH.*|.*_(READ|SCRUB)_ERRORS"}
          or on (name) (sddc_pve:ceph_health{name="MON_DOWN"} and on () sddc_pve:ceph_mon_lost)
          or on (name) (sddc_pve:ceph_health unless on () sddc_pve:node_away))
          unless on (name) (sddc_pve:ceph_health{name=~"(OSD|PG|OBJECT|SLOW)_.*",
          name!~".*FULL|PG_AVAILABILITY|PG_DAMAGED|OBJECT_UNFOUND|.*REPAIRS|.*SCRUB.*"}
          and on () sddc_pve:ceph_osd_down)
          unless on (name) (sddc_pve:ceph_health{name=~"(POOL|PG)_.*FULL"} and on () sddc_pve:ceph_health{name=~"OSD_.*FULL"})

      # A node is away or a disk is down: Ceph moves data, and is slow.
      - record: sddc_pve:ceph_disturbed
        expr: group(sddc_pve:node_away or sddc_pve:ceph_osd_down)

      # Ceph's health checks, the muted ones too. An alert that reads a counter is silent where one of them says the same.
      - record: sddc_pve:ceph_named
        expr: max by (name) (last_over_time(ceph_health_detail[2m])) == 1

      - alert: PrometheusJobMissing
        expr: absent(up{job="ceph"}) unless on () last_over_time(ceph_health_status[2m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no job for Ceph: it is not monitored"
          description: Scrape port 9283 of the nodes with a manager as job "ceph".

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

      - alert: CephMgrPrometheusModuleInactive
        # A manager on standby that does not answer, and that the one at work does not list.
        expr: >-
          group by (cluster, node) (label_replace(up{job="sddc_pve"}, "host", "$1", "instance", "(.+):[0-9]+")
          and on (host) label_replace(up{job="ceph"} == 0, "host", "$1", "instance", "(.+):[0-9]+"))
          unless on (node) label_replace(last_over_time(ceph_mgr_status[2m]), "node", "$1", "ceph_daemon", "mgr.(.*)")
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, node) sddc_pve:node_not_listed
          and on () last_over_time(ceph_health_status[2m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Ceph's manager on {{ $labels.node }} is down: it can't take over"
          description: See "journalctl -u ceph-mgr@{{ $labels.node }}" there. If it was removed, run sddc.pve.monitoring again.

      - alert: CephOSDDown
        expr: >-
          sddc_pve:ceph_osd_node and on (ceph_daemon) sddc_pve:ceph_osd_down and on (ceph_daemon) (ALERTS{alertname="CephOSDDown", alertstate="firing"}
          or on (ceph_daemon) sddc_pve:ceph_osd_lost)
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "{{ $labels.ceph_daemon }}{{ with $labels.node }} on {{ . }}{{ end }} is down: its disk may be broken"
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

      - alert: CephOSDFlapping
        # It is never down for long enough to raise CephOSDDown.
        expr: sddc_pve:ceph_osd_node and on (ceph_daemon) resets(ceph_osd_up[5m]) >= 3 unless on (node) sddc_pve:node_away
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "{{ $labels.ceph_daemon }}{{ with $labels.node }} on {{ . }}{{ end }} goes down and comes back again and again"
          description: See "journalctl -u ceph-osd@NUMBER" on its node, and check the cables and the MTU of Ceph's networks.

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

      - record: sddc_pve:ceph_pool
        expr: topk by (pool_id) (1, group by (pool_id, name) (last_over_time(ceph_pool_metadata[2m])))

      - record: sddc_pve:ceph_pgs_inactive
        expr: max by (pool_id) (last_over_time(ceph_pg_total[2m]) - last_over_time(ceph_pg_active[2m])) > 0

      - record: sddc_pve:ceph_pgs_unclean
        expr: max by (pool_id) (last_over_time(ceph_pg_total[2m]) - last_over_time(ceph_pg_clean[2m])) > 0

      - alert: CephPGsInactive
        expr: sddc_pve:ceph_pool and on (pool_id) sddc_pve:ceph_pgs_inactive unless on () sddc_pve:ceph_named{name="PG_AVAILABILITY"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Ceph can't read or write part of the pool {{ $labels.name }}: guests hang"
          description: Run "ceph pg dump_stuck inactive" on a node.

      - alert: CephPGsUnclean
        expr: >-
          sddc_pve:ceph_pool and on (pool_id) sddc_pve:ceph_pgs_unclean unless on (pool_id) sddc_pve:ceph_pgs_inactive
          unless on () sddc_pve:ceph_disturbed
          unless on () sddc_pve:ceph_named{name=~"PG_(AVAILABILITY|DEGRADED|DAMAGED)|(OSD|PG)_.*FULL|OBJECT_.*"}
        for: 15m
        labels: {severity: warning, check: ceph-copies}
        annotations:
          summary: "Data of the Ceph pool {{ $labels.name }} is not where it belongs"
          description: '"ceph -s" on a node shows whether it is moving, as after a disk was added. If not, run "ceph pg dump_stuck unclean".'

      # Placement groups for each byte of a disk. Disks of unknown size count as equal.
      - record: sddc_pve:ceph_osd_load
        expr: >-
          topk by (ceph_daemon) (1, group by (ceph_daemon, device_class) (ceph_osd_metadata)) * on (ceph_daemon) group_left ()
          (max by (ceph_daemon) (ceph_osd_numpg > 0) / (max by (ceph_daemon) (ceph_osd_stat_bytes > 0) or group by (ceph_daemon) (ceph_osd_numpg)))

      - alert: CephPGImbalance
        # 30 % off the mean, unless the disk's size or class is the reason, or data is moving.
        expr: >-
          sddc_pve:ceph_osd_node and on (ceph_daemon) abs(ceph_osd_numpg / scalar(avg(ceph_osd_numpg > 0)) - 1) > 0.3
          and on (ceph_daemon) abs(sddc_pve:ceph_osd_load / on (device_class) group_left () avg by (device_class) (sddc_pve:ceph_osd_load) - 1) > 0.3
          unless on () sddc_pve:ceph_disturbed unless on () sddc_pve:ceph_pgs_unclean
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }}{{ with $labels.node }} on {{ . }}{{ end }} has far more or less than its share of Ceph's data"
          description: See "ceph osd df tree" and "ceph balancer status" on a node.

      - alert: CephPGsDamaged
        expr: sddc_pve:ceph_fault{name="PG_DAMAGED"} or on () sddc_pve:ceph_fault{name="OSD_SCRUB_ERRORS"}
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
        expr: >-
          sddc_pve:ceph_fault{name="SLOW_OPS"} or on () (max(ceph_healthcheck_slow_ops) > 0
          unless on () sddc_pve:ceph_named{name="SLOW_OPS"} unless on () sddc_pve:ceph_disturbed)
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "Ceph is slow: requests wait for 30 seconds and more"
          description: *look

      - alert: CephDaemonSlowOps
        expr: >-
          max by (ceph_daemon) (ceph_daemon_health_metrics{type="SLOW_OPS"}) > 0 unless on () ceph_healthcheck_slow_ops > 0
          unless on () sddc_pve:ceph_named{name="SLOW_OPS"} unless on () sddc_pve:ceph_disturbed
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "Requests wait for {{ $labels.ceph_daemon }} of Ceph"
          description: Run "ceph daemon {{ $labels.ceph_daemon }} ops" on its node.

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

      - alert: CephOldKeys
        # Ceph has six health checks of this one cause. That of its rotating keys ends by itself.
        expr: group(sddc_pve:ceph_health{name=~"AUTH_INSECURE_(SERVICE|CLIENT|KEYS)_.*"})
        for: 15m
        labels: {severity: warning, check: ceph-keys}
        annotations:
          summary: Ceph has keys of a type that can be forged (CVE-2025-30156)
          description: '"ansible-playbook -i hosts.ini sddc.pve.check" says which, and how to replace them.'

      # All else that Ceph warns of, under its own id; or its bare state, if it names nothing.
      - record: sddc_pve:ceph_other_fault
        expr: >-
          sddc_pve:ceph_fault{name!~"MON_DOWN|OSD_SCRUB_ERRORS|AUTH_INSECURE_(SERVICE|CLIENT|KEYS|ROTATING)_.*"}
          unless on (name) ALERTS{alertname=~"Ceph.+", alertname!~"CephHealth.+"}
          or ((label_replace(max(ceph_health_status) == 2, "severity", "HEALTH_ERR", "", "") or max(ceph_health_status) == 1)
          unless on () sddc_pve:ceph_named unless on () sddc_pve:ceph_disturbed)

      - alert: CephHealthError
        expr: sddc_pve:ceph_other_fault{severity="HEALTH_ERR"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Ceph has an error{{ with $labels.name }}: {{ . }}{{ end }}"
          description: *look

      - alert: CephHealthWarning
        expr: sddc_pve:ceph_other_fault{severity!="HEALTH_ERR", name!~"PG_DEGRADED.*"}
        for: 15m
        labels: {severity: warning, check: ceph-health}
        annotations: &warns
          summary: "Ceph warns{{ with $labels.name }}: {{ . }}{{ end }}"
          description: >-
            "ceph health detail" on a node says why.{{ with $labels.name }} To accept it as it is, run "ceph health mute {{ . }}", or add it to
            pve_validate_ignore.{{ end }}

      - alert: CephHealthWarning
        # Ceph makes missing copies by itself.
        expr: sddc_pve:ceph_other_fault{severity!="HEALTH_ERR", name=~"PG_DEGRADED.*"}
        for: 1h
        labels: {severity: warning, check: ceph-copies}
        annotations: *warns

      # The nodes' own interfaces. Those of guests drop whatever a guest does not take, and have the guest's MTU.
      - record: sddc_pve:interface
        expr: >-
          group by (cluster, node, device) ({__name__=~"node_network_(receive_packets_total|mtu_bytes)", job="sddc_pve",
          device!~"lo|(tap|veth|fwbr|fwln|fwpr)[0-9].*"}) unless on (cluster, node) sddc_pve:node_away

      - record: sddc_pve:interface_packets
        expr: >-
          sum by (cluster, node, device) (rate(node_network_receive_packets_total[2m]) + rate(node_network_transmit_packets_total[2m]))
          and sddc_pve:interface

      - record: sddc_pve:interface_drops
        expr: >-
          sum by (cluster, node, device) (rate(node_network_receive_drop_total[2m]) + rate(node_network_transmit_drop_total[2m]))
          and sddc_pve:interface

      - record: sddc_pve:interface_errors
        expr: >-
          sum by (cluster, node, device) (rate(node_network_receive_errs_total[2m]) + rate(node_network_transmit_errs_total[2m]))
          and sddc_pve:interface

      - record: sddc_pve:interface_mtu
        expr: max by (cluster, node, device) (node_network_mtu_bytes and node_network_up == 1) and sddc_pve:interface

      - alert: CephNodeNetworkPacketDrops
        # Ten in a second, and one in 200.
        expr: sddc_pve:interface_drops >= 10 and sddc_pve:interface_drops * 200 >= sddc_pve:interface_packets
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} on {{ $labels.node }} drops {{ $value | humanize }} packets a second"
          description: &interface Run "ip -s -s link show {{ $labels.device }}" there, and check its cable and its port of the switch.

      - alert: CephNodeNetworkPacketErrors
        # Ten in a second, or one in 10000.
        expr: sddc_pve:interface_errors >= 10 or (sddc_pve:interface_errors > 0 and sddc_pve:interface_errors * 10000 >= sddc_pve:interface_packets)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} on {{ $labels.node }} has faulty packets"
          description: *interface

      - alert: CephNodeInconsistentMTU
        expr: sddc_pve:interface_mtu != on (cluster, device) group_left () quantile by (cluster, device) (0.5, sddc_pve:interface_mtu)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} has the MTU {{ $value }} on {{ $labels.node }}, and another on other nodes"
          description: Give it one MTU on all nodes. If they differ on purpose, add CephNodeInconsistentMTU to pve_validate_ignore.

  # Five days ahead, by the last two. They read many samples, so they run less often; and they wait, since one upload is no trend.
  - name: sddc_pve_ceph_forecasts
    interval: 1m
    rules:
      - alert: CephNodeDiskspaceWarning
        expr: >-
          min by (cluster, node, mountpoint) (predict_linear(node_filesystem_free_bytes{job="sddc_pve", device=~"/.+"}[2d], 5 * 86400)
          and node_filesystem_free_bytes) < 0
          unless on (cluster, node, mountpoint) label_replace(ALERTS{alertname="PveRootFull"}, "mountpoint", "/", "", "")
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.node }} will be full within five days, if it goes on filling like this"
          description: Run "du -xh --max-depth=2 {{ $labels.mountpoint }}" there to see what grows.

      - alert: CephPoolGrowthWarning
        # Despite its name, the metric is 1 for a full pool.
        expr: >-
          sddc_pve:ceph_pool and on (pool_id) (predict_linear(ceph_pool_percent_used[2d], 5 * 86400) >= 0.95
          and last_over_time(ceph_pool_percent_used[2m])) unless on () sddc_pve:ceph_named{name=~"(OSD|POOL)_.*FULL"}
        for: 30m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: "The Ceph pool {{ $labels.name }} will be full within five days, if it goes on filling like this"
          description: See "ceph df" on a node. Free up space, or add disks.
