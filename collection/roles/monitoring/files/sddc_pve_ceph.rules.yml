---
# Alert rules for Ceph on Proxmox VE. They use the same alert names as Ceph's own rules (package ceph-prometheus-alerts), so load only one
# of the two sets. Prometheus must scrape the managers as job `ceph`, and the nodes as described in sddc_pve.rules.yml.
# Ceph's own rules also fire for standby managers, disks of different sizes and rebooting nodes. These rules report each root cause once,
# and CephHealthWarning and CephHealthError cover the health checks that have no rule of their own.
# The label `check` is for pve_ignore_checks: accepting a finding from check.yml also silences its alert.
groups:
  - name: sddc_pve_ceph
    rules:
      # last_over_time bridges the gap during a manager failover. Health checks are ignored if all of them are muted in Ceph.
      - record: sddc_pve:ceph_health
        expr: >-
          max by (name, severity) (last_over_time(ceph_health_detail[2m])) == 1
          and on () max(last_over_time(ceph_health_status[2m])) > 0

      - record: sddc_pve:ceph_osd_down
        expr: max by (ceph_daemon) (last_over_time(ceph_osd_up[2m])) == 0

      # The node of each OSD. It is retained for as long as Ceph has the OSD, so that an alert keeps its labels.
      - record: sddc_pve:ceph_osd_node
        expr: >-
          topk by (ceph_daemon) (1, group by (ceph_daemon, node) (label_replace(ceph_osd_metadata{hostname!=""}, "node", "$1", "hostname", "(.*)")))
          or on (ceph_daemon) (sddc_pve:ceph_osd_node and on (ceph_daemon) last_over_time(ceph_osd_up[1h]))
          or on (ceph_daemon) group by (ceph_daemon) (last_over_time(ceph_osd_up[2m]))

      # OSDs that are down for a reason other than their node being away. Ceph hosts and monitors are named after the Proxmox VE nodes.
      - record: sddc_pve:ceph_osd_lost
        expr: >-
          sddc_pve:ceph_osd_down unless on (ceph_daemon) (max by (ceph_daemon, node)
          (label_replace(last_over_time(ceph_osd_metadata[1h]), "node", "$1", "hostname", "(.*)")) and on (node) sddc_pve:node_away)

      - record: sddc_pve:ceph_mon_lost
        expr: >-
          label_replace(max by (ceph_daemon) (last_over_time(ceph_mon_quorum_status[2m])) == 0, "node", "$1", "ceph_daemon", "mon.(.*)")
          unless on (node) sddc_pve:node_away

      # Health checks, excluding the consequences of a node that is away or an OSD that is down or full. Alerts that are already firing
      # continue to fire.
      - record: sddc_pve:ceph_fault
        expr: >-
          sddc_pve:ceph_health and on (name) (ALERTS{alertname=~"Ceph.+", alertstate="firing"}
          or on (name) sddc_pve:ceph_health{name=~".*FULL|MON_DISK_.*|PG_AVAILABILITY|PG_DAMAGED|MDS_DAMAGE|DEVICE_HEALTH.*|.*_(READ|SCRUB)_ERRORS"}
          or on (name) (sddc_pve:ceph_health{name="MON_DOWN"} and on () sddc_pve:ceph_mon_lost)
          or on (name) (sddc_pve:ceph_health unless on () sddc_pve:node_awaited))
          unless on (name) (sddc_pve:ceph_health{name=~"(OSD|PG|OBJECT|SLOW)_.*",
          name!~".*FULL|PG_AVAILABILITY|PG_DAMAGED|OBJECT_UNFOUND|.*REPAIRS|.*SCRUB.*"}
          and on () sddc_pve:ceph_osd_down)
          unless on (name) (sddc_pve:ceph_health{name=~"(POOL|PG)_.*FULL"} and on () sddc_pve:ceph_health{name=~"OSD_.*FULL"})

      # A node is away or an OSD is down, so Ceph is expected to move data and be slow.
      - record: sddc_pve:ceph_disturbed
        expr: group(sddc_pve:node_awaited or sddc_pve:ceph_osd_down)

      # All active Ceph health checks, including muted ones. An alert based on a counter is suppressed if a health check reports the same
      # problem.
      - record: sddc_pve:ceph_named
        expr: max by (name) (last_over_time(ceph_health_detail[2m])) == 1

      - alert: PrometheusJobMissing
        expr: absent(up{job="ceph"}) unless on () last_over_time(ceph_health_status[2m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no scrape job for Ceph, so Ceph is not being monitored"
          description: Add a job named "ceph" that scrapes port 9283 on the nodes that run a manager.

      - alert: CephMgrPrometheusModuleInactive
        # Only one manager is active. Standby managers and managers on nodes that are away do not have to respond.
        expr: >-
          max by (job) (label_replace(up{job="ceph"}, "host", "$1", "instance", "(.+):[0-9]+")
          unless on (host) (label_replace(up{job="sddc_pve"}, "host", "$1", "instance", "(.+):[0-9]+")
          and on (cluster, node) sddc_pve:node_away)) unless on () last_over_time(ceph_health_status[2m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No metrics from Ceph: Ceph is not being monitored"
          description: &inspect >-
            Run "ceph -s" and "ceph health detail" on a node.

      - alert: CephMgrPrometheusModuleInactive
        # A standby manager that does not respond and is not listed by the active manager.
        expr: >-
          group by (cluster, node) (label_replace(up{job="sddc_pve"}, "host", "$1", "instance", "(.+):[0-9]+")
          and on (host) label_replace(up{job="ceph"} == 0, "host", "$1", "instance", "(.+):[0-9]+"))
          unless on (node) label_replace(last_over_time(ceph_mgr_status[2m]), "node", "$1", "ceph_daemon", "mgr.(.*)")
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, node) sddc_pve:node_not_listed
          and on () last_over_time(ceph_health_status[2m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby Ceph manager on {{ $labels.node }} is down and cannot take over"
          description: Check "journalctl -u ceph-mgr@{{ $labels.node }}" on that node. If the manager was removed, run sddc.pve.monitoring again.

      - alert: CephOSDDown
        expr: >-
          sddc_pve:ceph_osd_node and on (ceph_daemon) sddc_pve:ceph_osd_down and on (ceph_daemon) (ALERTS{alertname="CephOSDDown", alertstate="firing"}
          or on (ceph_daemon) sddc_pve:ceph_osd_lost)
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "{{ $labels.ceph_daemon }}{{ with $labels.node }} on {{ . }}{{ end }} is down: its disk may have failed"
          description: >-
            Check "ceph osd tree", and "journalctl -u ceph-osd@NUMBER" on the OSD's node. Ceph re-replicates the data automatically.

      - alert: CephOSDDownHigh
        expr: >-
          count(count by (hostname) (sddc_pve:ceph_osd_down * on (ceph_daemon) group_left (hostname)
          max by (ceph_daemon, hostname) (last_over_time(ceph_osd_metadata[1h])))) > 1 and on () sddc_pve:ceph_osd_lost
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Ceph OSDs are down on {{ $value }} nodes: data is at risk"
          description: *inspect

      - alert: CephOSDFlapping
        # A flapping OSD is never down long enough to raise CephOSDDown.
        expr: sddc_pve:ceph_osd_node and on (ceph_daemon) resets(ceph_osd_up[5m]) >= 3 unless on (node) sddc_pve:node_away
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "{{ $labels.ceph_daemon }}{{ with $labels.node }} on {{ . }}{{ end }} keeps going down and coming back up"
          description: Check "journalctl -u ceph-osd@NUMBER" on the OSD's node, and the cables and MTU of the Ceph networks.

      - alert: CephMonDownQuorumAtRisk
        expr: >-
          sddc_pve:ceph_fault{name="MON_DOWN"} and on () count(max by (ceph_daemon) (ceph_mon_quorum_status) == 1)
          <= floor(count(max by (ceph_daemon) (ceph_mon_quorum_status)) / 2) + 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A Ceph monitor is down: Ceph will stop if one more fails"
          description: &monitor >-
            Run "ceph health detail" on a node to identify the monitor, then check "journalctl -u ceph-mon@NODE" on the monitor's node.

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
          summary: "The disk of a Ceph monitor is almost full: Ceph will stop when it fills up"
          description: *inspect

      - alert: CephMonDiskspaceLow
        expr: sddc_pve:ceph_fault{name="MON_DISK_LOW"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: The disk of a Ceph monitor is filling up
          description: *inspect

      - alert: CephMonClockSkew
        expr: sddc_pve:ceph_fault{name="MON_CLOCK_SKEW"}
        for: 5m
        labels: {severity: warning, check: ceph-monitors}
        annotations:
          summary: The clocks of the Ceph monitors are out of sync
          description: Check "chronyc tracking" on each node that runs a monitor.

      - alert: CephOSDFull
        expr: sddc_pve:ceph_fault{name="OSD_FULL"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A Ceph disk is full: guests can no longer write"
          description: *inspect

      - alert: CephOSDBackfillFull
        expr: sddc_pve:ceph_fault{name="OSD_BACKFILLFULL"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: A Ceph disk is too full for backfill
          description: *inspect

      - alert: CephOSDNearFull
        expr: sddc_pve:ceph_fault{name="OSD_NEARFULL"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: A Ceph disk is nearly full
          description: *inspect

      - alert: CephOSDTooManyRepairs
        expr: sddc_pve:ceph_fault{name="OSD_TOO_MANY_REPAIRS"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A Ceph disk has had many read errors and may fail soon
          description: *inspect

      - alert: CephOSDReadErrors
        expr: sddc_pve:ceph_fault{name="BLUESTORE_SPURIOUS_READ_ERRORS"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Reads from a Ceph disk failed but succeeded on retry
          description: *inspect

      - alert: CephDeviceFailurePredicted
        expr: sddc_pve:ceph_fault{name="DEVICE_HEALTH"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A Ceph disk is about to fail
          description: *inspect

      - alert: CephOSDTimeoutsPublicNetwork
        expr: sddc_pve:ceph_fault{name="OSD_SLOW_PING_TIME_FRONT"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Ceph's public network is slow
          description: *inspect

      - alert: CephOSDTimeoutsClusterNetwork
        expr: sddc_pve:ceph_fault{name="OSD_SLOW_PING_TIME_BACK"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Ceph's cluster network is slow
          description: *inspect

      - alert: CephPoolFull
        expr: sddc_pve:ceph_fault{name="POOL_FULL"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A Ceph pool is full: guests can no longer write to it"
          description: *inspect

      - alert: CephPoolNearFull
        expr: sddc_pve:ceph_fault{name="POOL_NEAR_FULL"}
        for: 5m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: A Ceph pool is nearly full
          description: *inspect

      - alert: CephPGUnavilableBlockingIO
        expr: sddc_pve:ceph_fault{name="PG_AVAILABILITY"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Ceph cannot read or write some of its data: guest I/O is blocked"
          description: *inspect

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
          summary: "Ceph cannot read or write part of pool {{ $labels.name }}: guest I/O is blocked"
          description: Run "ceph pg dump_stuck inactive" on a node.

      - alert: CephPGsUnclean
        expr: >-
          sddc_pve:ceph_pool and on (pool_id) sddc_pve:ceph_pgs_unclean unless on (pool_id) sddc_pve:ceph_pgs_inactive
          unless on () sddc_pve:ceph_disturbed
          unless on () sddc_pve:ceph_named{name=~"PG_(AVAILABILITY|DEGRADED|DAMAGED)|(OSD|PG)_.*FULL|OBJECT_.*"}
        for: 15m
        labels: {severity: warning, check: ceph-copies}
        annotations:
          summary: "Ceph pool {{ $labels.name }} has misplaced data"
          description: >-
            Run "ceph -s" on a node to see whether data is being moved, for example after adding a disk. If not, run "ceph pg dump_stuck unclean".

      # Placement groups per byte of OSD capacity. OSDs of unknown size are treated as equal in size.
      - record: sddc_pve:ceph_osd_load
        expr: >-
          topk by (ceph_daemon) (1, group by (ceph_daemon, device_class) (ceph_osd_metadata)) * on (ceph_daemon) group_left ()
          (max by (ceph_daemon) (ceph_osd_numpg > 0) / (max by (ceph_daemon) (ceph_osd_stat_bytes > 0) or group by (ceph_daemon) (ceph_osd_numpg)))

      - alert: CephPGImbalance
        # Fires at a deviation of more than 30% from the mean, unless the OSD's size or device class explains it or data is being moved.
        expr: >-
          sddc_pve:ceph_osd_node and on (ceph_daemon) abs(ceph_osd_numpg / scalar(avg(ceph_osd_numpg > 0)) - 1) > 0.3
          and on (ceph_daemon) abs(sddc_pve:ceph_osd_load / on (device_class) group_left () avg by (device_class) (sddc_pve:ceph_osd_load) - 1) > 0.3
          unless on () sddc_pve:ceph_disturbed unless on () sddc_pve:ceph_pgs_unclean
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }}{{ with $labels.node }} on {{ . }}{{ end }} holds far more or less than its share of Ceph's data"
          description: Check "ceph osd df tree" and "ceph balancer status" on a node.

      - alert: CephPGsDamaged
        expr: sddc_pve:ceph_fault{name="PG_DAMAGED"} or on () sddc_pve:ceph_fault{name="OSD_SCRUB_ERRORS"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Some Ceph replicas are inconsistent or unreadable
          description: *inspect

      - alert: CephObjectMissing
        expr: sddc_pve:ceph_fault{name="OBJECT_UNFOUND"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Ceph cannot find the latest copy of some data and is waiting for it
          description: *inspect

      - alert: CephFilesystemDamaged
        expr: sddc_pve:ceph_fault{name="MDS_DAMAGE"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: CephFS is damaged
          description: *inspect

      - alert: CephFilesystemOffline
        expr: sddc_pve:ceph_fault{name="MDS_ALL_DOWN"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "CephFS is offline: none of its metadata servers is running"
          description: *inspect

      - alert: CephFilesystemDegraded
        expr: sddc_pve:ceph_fault{name="FS_DEGRADED"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "CephFS is degraded: a metadata server is missing"
          description: *inspect

      - alert: CephFilesystemReadOnly
        expr: sddc_pve:ceph_fault{name="MDS_HEALTH_READ_ONLY"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: CephFS is read-only
          description: *inspect

      - alert: CephSlowOps
        expr: >-
          sddc_pve:ceph_fault{name="SLOW_OPS"} or on () (max(ceph_healthcheck_slow_ops) > 0
          unless on () sddc_pve:ceph_named{name="SLOW_OPS"} unless on () sddc_pve:ceph_disturbed)
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "Ceph is slow: requests are taking 30 seconds or longer"
          description: *inspect

      - alert: CephDaemonSlowOps
        expr: >-
          max by (ceph_daemon) (ceph_daemon_health_metrics{type="SLOW_OPS"}) > 0 unless on () ceph_healthcheck_slow_ops > 0
          unless on () sddc_pve:ceph_named{name="SLOW_OPS"} unless on () sddc_pve:ceph_disturbed
        for: 5m
        labels: {severity: warning, check: ceph-osds}
        annotations:
          summary: "Ceph daemon {{ $labels.ceph_daemon }} has slow requests"
          description: Run "ceph daemon {{ $labels.ceph_daemon }} ops" on the daemon's node.

      - alert: CephDaemonCrash
        expr: sddc_pve:ceph_fault{name="RECENT_CRASH"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A Ceph daemon has crashed
          description: Run "ceph crash ls" on a node to identify the daemon, and "ceph crash archive-all" to clear this alert.

      - alert: CephPGNotScrubbed
        expr: sddc_pve:ceph_fault{name="PG_NOT_SCRUBBED"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Ceph is behind with scrubbing
          description: *inspect

      - alert: CephPGNotDeepScrubbed
        expr: sddc_pve:ceph_fault{name="PG_NOT_DEEP_SCRUBBED"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Ceph is behind with deep scrubbing
          description: *inspect

      - alert: CephOldKeys
        # Ceph has six health checks for this one cause. The check for rotating keys clears automatically.
        expr: group(sddc_pve:ceph_health{name=~"AUTH_INSECURE_(SERVICE|CLIENT|KEYS)_.*"})
        for: 15m
        labels: {severity: warning, check: ceph-keys}
        annotations:
          summary: Ceph has keys of a type that can be forged (CVE-2025-30156)
          description: Run "ansible-playbook -i hosts.ini sddc.pve.check" to see which keys are affected and how to replace them.

      # All other Ceph health checks, each under its own ID, or just the overall status if Ceph reports no health check.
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
          summary: "Ceph reports an error{{ with $labels.name }}: {{ . }}{{ end }}"
          description: *inspect

      - alert: CephHealthWarning
        expr: sddc_pve:ceph_other_fault{severity!="HEALTH_ERR", name!~"PG_DEGRADED.*"}
        for: 15m
        labels: {severity: warning, check: ceph-health}
        annotations: &warning
          summary: "Ceph reports a warning{{ with $labels.name }}: {{ . }}{{ end }}"
          description: >-
            Run "ceph health detail" on a node for details.{{ with $labels.name }} To accept this warning, run "ceph health mute {{ . }}" or add
            its ID to pve_ignore_checks.{{ end }}

      - alert: CephHealthWarning
        # The delay is longer because Ceph restores missing replicas automatically.
        expr: sddc_pve:ceph_other_fault{severity!="HEALTH_ERR", name=~"PG_DEGRADED.*"}
        for: 1h
        labels: {severity: warning, check: ceph-copies}
        annotations: *warning

      # The nodes' own interfaces. Guest interfaces are excluded, because they drop any packets that the guest does not accept and use the
      # guest's MTU.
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
        # At least ten drops per second and at least one in 200 packets.
        expr: sddc_pve:interface_drops >= 10 and sddc_pve:interface_drops * 200 >= sddc_pve:interface_packets
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} on {{ $labels.node }} is dropping {{ $value | humanize }} packets per second"
          description: &interface Run "ip -s -s link show {{ $labels.device }}" on that node, and check the cable and the switch port.

      - alert: CephNodeNetworkPacketErrors
        # At least ten errors per second or at least one in 10000 packets.
        expr: sddc_pve:interface_errors >= 10 or (sddc_pve:interface_errors > 0 and sddc_pve:interface_errors * 10000 >= sddc_pve:interface_packets)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} on {{ $labels.node }} has packet errors"
          description: *interface

      - alert: CephNodeInconsistentMTU
        expr: sddc_pve:interface_mtu != on (cluster, device) group_left () quantile by (cluster, device) (0.5, sddc_pve:interface_mtu)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} has MTU {{ $value }} on {{ $labels.node }} but a different MTU on other nodes"
          description: Set the same MTU on all nodes. If the difference is intended, add CephNodeInconsistentMTU to pve_ignore_checks.

  # Forecasts five days ahead from the last two days. These rules read many samples, so they are evaluated less often. They need a day of
  # samples, because a forecast from less would take a single upload for a trend.
  - name: sddc_pve_ceph_forecasts
    interval: 1m
    rules:
      - alert: CephNodeDiskspaceWarning
        expr: >-
          min by (cluster, node, mountpoint) (predict_linear(node_filesystem_free_bytes{job="sddc_pve", device=~"/.+"}[2d], 5 * 86400)
          and node_filesystem_free_bytes and last_over_time(node_filesystem_free_bytes{job="sddc_pve", device=~"/.+"}[1d] offset 1d)) < 0
          unless on (cluster, node, mountpoint) label_replace(ALERTS{alertname="PveRootFull"}, "mountpoint", "/", "", "")
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.node }} will be full within five days at the current rate"
          description: Run "du -xh --max-depth=2 {{ $labels.mountpoint }}" on that node to see what is growing.

      - alert: CephPoolGrowthWarning
        # Despite its name, the metric is a ratio: 1 means that the pool is full.
        expr: >-
          sddc_pve:ceph_pool and on (pool_id) (predict_linear(ceph_pool_percent_used[2d], 5 * 86400) >= 0.95
          and last_over_time(ceph_pool_percent_used[2m]) and last_over_time(ceph_pool_percent_used[1d] offset 1d))
          unless on () sddc_pve:ceph_named{name=~"(OSD|POOL)_.*FULL"}
        for: 30m
        labels: {severity: warning, check: ceph-space}
        annotations:
          summary: "Ceph pool {{ $labels.name }} will be full within five days at the current rate"
          description: Check "ceph df" on a node, then free up space or add disks.
