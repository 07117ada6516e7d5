---
# promtool test rules sddc_pve_ceph.rules.test.yml
rule_files: [sddc_pve.rules.yml, sddc_pve_ceph.rules.yml]
evaluation_interval: 30s

tests:
  - name: a healthy Ceph raises no alert despite standby managers, mixed disk sizes and guest interfaces that drop packets
    interval: 30s
    input_series:
      - {series: 'up{job="ceph", instance="a"}', values: 1x150}
      - {series: 'up{job="ceph", instance="b"}', values: 0x150}
      - {series: 'ceph_health_status{instance="a"}', values: 0x150}
      - {series: 'ceph_health_detail{instance="a", name="OSD_DOWN", severity="HEALTH_WARN"}', values: 0x150}
      - {series: 'ceph_osd_up{ceph_daemon="osd.0"}', values: 1x150}
      - {series: 'ceph_osd_up{ceph_daemon="osd.1"}', values: 1x150}
      - {series: 'ceph_osd_numpg{ceph_daemon="osd.0", job="ceph"}', values: 10x150}
      - {series: 'ceph_osd_numpg{ceph_daemon="osd.1", job="ceph"}', values: 100x150}
      - {series: 'ceph_osd_stat_bytes{ceph_daemon="osd.0", job="ceph"}', values: 1000x150}
      - {series: 'ceph_osd_stat_bytes{ceph_daemon="osd.1", job="ceph"}', values: 10000x150}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.0", hostname="pve1"}', values: 1x150}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.1", hostname="pve1"}', values: 1x150}
      - {series: 'node_network_receive_drop_total{job="sddc_pve", device="tap100i0", node="pve1"}', values: 0+3000x150}
      - {series: 'node_network_transmit_drop_total{job="sddc_pve", device="tap100i0", node="pve1"}', values: 0x150}
      - {series: 'node_network_transmit_packets_total{job="sddc_pve", device="tap100i0", node="pve1"}', values: 0x150}
      - {series: 'node_network_receive_packets_total{job="sddc_pve", device="tap100i0", node="pve1"}', values: 0+3000x150}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[75m])', eval_time: 75m, exp_samples: []}

  - name: the consequences of a powered-off node are suppressed, both while it is away and when it returns
    interval: 30s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x110}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x10 0x40 1x60}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+30x110}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: 0+30x10 stale _x39 1530+30x60}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="c"}', values: 1x10 0x40 1x60}
      - {series: 'up{job="ceph", instance="a"}', values: 1x110}
      - {series: 'ceph_health_status', values: 0x9 1x50 0x60}
      - {series: 'ceph_health_detail{name="OSD_DOWN", severity="HEALTH_WARN"}', values: 0x9 1x44 0x60}
      - {series: 'ceph_health_detail{name="OSD_HOST_DOWN", severity="HEALTH_WARN"}', values: 0x9 1x44 0x60}
      - {series: 'ceph_health_detail{name="MON_DOWN", severity="HEALTH_WARN"}', values: 0x9 1x44 0x60}
      - {series: 'ceph_health_detail{name="PG_DEGRADED", severity="HEALTH_WARN"}', values: 0x9 1x50 0x60}
      - {series: 'ceph_health_detail{name="SLOW_OPS", severity="HEALTH_WARN"}', values: 0x9 1x44 0x60}
      - {series: 'ceph_osd_up{ceph_daemon="osd.1"}', values: 1x9 0x44 1x60}
      - {series: 'ceph_osd_up{ceph_daemon="osd.0"}', values: 1x110}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.1", hostname="pve2"}', values: 1x110}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 50m
        exp_samples: [{labels: '{alertname="PveNodeMissing"}', value: 1}]

  - name: a broken disk is reported once, and the alert keeps firing while a node is away
    interval: 30s
    input_series:
      - {series: 'up{job="ceph", instance="a"}', values: 1x200}
      - {series: 'ceph_health_status', values: 0x4 1x200}
      - {series: 'ceph_health_detail{name="OSD_DOWN", severity="HEALTH_WARN"}', values: 0x4 1x20 0x200}
      - {series: 'ceph_health_detail{name="OSD_HOST_DOWN", severity="HEALTH_WARN"}', values: 0x4 1x20 0x200}
      - {series: 'ceph_health_detail{name="PG_DEGRADED", severity="HEALTH_WARN"}', values: 0x4 1x200}
      - {series: 'ceph_health_detail{name="SLOW_OPS", severity="HEALTH_WARN"}', values: 0x4 1x200}
      - {series: 'ceph_osd_up{ceph_daemon="osd.1"}', values: 1x4 0x200}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.1", hostname="pve2"}', values: 1x200}
      - {series: 'sddc_pve_in_maintenance{node="pve1", peer="pve3", cluster="c"}', values: 0x60 1x20 0x100}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples: &disk
          - {labels: 'ALERTS{alertname="CephOSDDown", alertstate="firing", severity="warning", check="ceph-osds", ceph_daemon="osd.1", node="pve2"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 35m, exp_samples: *disk}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 90m, exp_samples: *disk}
    alert_rule_test:
      - eval_time: 9m
        alertname: CephOSDDown
        exp_alerts:
          - exp_labels: {severity: warning, check: ceph-osds, ceph_daemon: osd.1, node: pve2}
            exp_annotations:
              summary: "osd.1 on pve2 is down: its disk may have failed"
              description: >-
                Check "ceph osd tree", and "journalctl -u ceph-osd@NUMBER" on the OSD's node. Ceph re-replicates the data automatically.

  - name: OSDs down on two nodes and one of three monitors down are both critical
    interval: 30s
    input_series:
      - {series: 'ceph_health_status', values: 1x60}
      - {series: 'ceph_osd_up{ceph_daemon="osd.1"}', values: 0x60}
      - {series: 'ceph_osd_up{ceph_daemon="osd.2"}', values: 0x60}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.1", hostname="pve1"}', values: 1x60}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.2", hostname="pve2"}', values: 1x60}
      - {series: 'ceph_health_detail{name="MON_DOWN", severity="HEALTH_WARN"}', values: 1x60}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve1"}', values: 0x60}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve2"}', values: 1x60}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve3"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="CephOSDDownHigh"}', value: 1}
          - {labels: '{alertname="CephMonDownQuorumAtRisk"}', value: 1}
      - {expr: 'ALERTS{alertname="CephMonDown"}', eval_time: 10m, exp_samples: []}

  - name: each warning raises one alert, a manager failover changes nothing, and warnings muted in Ceph raise none
    interval: 30s
    input_series:
      - {series: 'ceph_health_status{instance="a"}', values: 1x100 stale}
      - {series: 'ceph_health_status{instance="b"}', values: _x103 1x100 0x60}
      - {series: 'ceph_health_detail{instance="a", name="OSD_NEARFULL", severity="HEALTH_WARN"}', values: 1x100 stale}
      - {series: 'ceph_health_detail{instance="b", name="OSD_NEARFULL", severity="HEALTH_WARN"}', values: _x103 1x160}
      - {series: 'ceph_health_detail{instance="a", name="POOL_NEARFULL", severity="HEALTH_WARN"}', values: 1x100 stale}
      - {series: 'ceph_health_detail{instance="a", name="POOL_APP_NOT_ENABLED", severity="HEALTH_WARN"}', values: 1x100 stale}
      - {series: 'ceph_health_detail{instance="b", name="POOL_APP_NOT_ENABLED", severity="HEALTH_WARN"}', values: _x103 1x160}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
        exp_samples:
          - {labels: 'ALERTS{alertname="CephOSDNearFull", alertstate="firing", severity="warning", check="ceph-space", name="OSD_NEARFULL"}', value: 1}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 51m
        exp_samples: &both
          - {labels: 'ALERTS{alertname="CephOSDNearFull", alertstate="firing", severity="warning", check="ceph-space", name="OSD_NEARFULL"}', value: 1}
          - labels: 'ALERTS{alertname="CephHealthWarning", alertstate="firing", severity="warning", check="ceph-health", name="POOL_APP_NOT_ENABLED"}'
            value: 1
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 62m, exp_samples: *both}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 110m, exp_samples: []}

  - name: old keys raise one warning, although Ceph has six health checks for them and rates two as errors
    interval: 30s
    input_series:
      - {series: 'up{job="ceph", instance="a"}', values: 1x120}
      - {series: 'ceph_health_status', values: 2x60 1x60}
      - {series: 'ceph_health_detail{name="AUTH_INSECURE_SERVICE_KEY_TYPE", severity="HEALTH_ERR"}', values: 1x60 0x60}
      - {series: 'ceph_health_detail{name="AUTH_INSECURE_SERVICE_TICKETS", severity="HEALTH_ERR"}', values: 1x60 0x60}
      - {series: 'ceph_health_detail{name="AUTH_INSECURE_CLIENT_KEY_TYPE", severity="HEALTH_WARN"}', values: 1x60 0x60}
      - {series: 'ceph_health_detail{name="AUTH_INSECURE_KEYS_ALLOWED", severity="HEALTH_WARN"}', values: 1x60 0x60}
      - {series: 'ceph_health_detail{name="AUTH_INSECURE_KEYS_CREATABLE", severity="HEALTH_WARN"}', values: 1x60 0x60}
      - {series: 'ceph_health_detail{name="AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE", severity="HEALTH_WARN"}', values: 1x120}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - {labels: 'ALERTS{alertname="CephOldKeys", alertstate="firing", severity="warning", check="ceph-keys"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}

  - name: while a node is offline, a failed OSD, a failed monitor and nearly full disks elsewhere are still reported
    interval: 30s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x120}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 0x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+30x120}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="c"}', values: 0x120}
      - {series: 'up{job="ceph", instance="a"}', values: 1x120}
      - {series: 'ceph_health_status', values: 1x120}
      - {series: 'ceph_health_detail{name="OSD_DOWN", severity="HEALTH_WARN"}', values: 1x120}
      - {series: 'ceph_health_detail{name="PG_DEGRADED", severity="HEALTH_WARN"}', values: 1x120}
      - {series: 'ceph_health_detail{name="MON_DOWN", severity="HEALTH_WARN"}', values: 1x120}
      - {series: 'ceph_health_detail{name="OSD_NEARFULL", severity="HEALTH_WARN"}', values: 0x80 1x40}
      - {series: 'ceph_osd_up{ceph_daemon="osd.1"}', values: 1x40 0x80}
      - {series: 'ceph_osd_up{ceph_daemon="osd.2"}', values: 0x120}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.1", hostname="pve1"}', values: 1x120}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.2", hostname="pve2"}', values: 1x120}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve1"}', values: 1x120}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve2"}', values: 0x120}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve3"}', values: 1x80 0x40}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve4"}', values: 1x120}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.pve5"}', values: 1x120}
    promql_expr_test:
      - expr: count by (alertname, ceph_daemon) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="PveNodeMissing"}', value: 1}]
      - expr: count by (alertname, ceph_daemon) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="PveNodeMissing"}', value: 1}
          - {labels: '{alertname="CephOSDDown", ceph_daemon="osd.1"}', value: 1}
          - {labels: '{alertname="CephOSDDownHigh"}', value: 1}
      - expr: count by (alertname, ceph_daemon) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="PveNodeMissing"}', value: 1}
          - {labels: '{alertname="CephOSDDown", ceph_daemon="osd.1"}', value: 1}
          - {labels: '{alertname="CephOSDDownHigh"}', value: 1}
          - {labels: '{alertname="CephOSDNearFull"}', value: 1}
          - {labels: '{alertname="CephMonDownQuorumAtRisk"}', value: 1}

  - name: unfound objects are reported in addition to the OSD that is down
    interval: 30s
    input_series:
      - {series: 'ceph_health_status', values: 2x40}
      - {series: 'ceph_health_detail{name="OBJECT_UNFOUND", severity="HEALTH_WARN"}', values: 1x40}
      - {series: 'ceph_osd_up{ceph_daemon="osd.1"}', values: 0x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="CephOSDDown"}', value: 1}
          - {labels: '{alertname="CephObjectMissing"}', value: 1}

  - name: no manager alert is raised when the only manager is on an offline node
    interval: 30s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c", instance="10.0.0.1:9100"}', values: 1x60}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c", instance="10.0.0.2:9100"}', values: 0x60}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+30x60}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="c"}', values: 0x60}
      - {series: 'up{job="ceph", instance="10.0.0.2:9283"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PveNodeMissing"}', value: 1}

  - name: a manager that fails while another node is offline is reported
    interval: 30s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c", instance="10.0.0.1:9100"}', values: 1x60}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c", instance="10.0.0.2:9100"}', values: 0x60}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+30x60}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="c"}', values: 0x60}
      - {series: 'up{job="ceph", instance="10.0.0.1:9283"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PveNodeMissing"}', value: 1}
          - {labels: '{alertname="CephMgrPrometheusModuleInactive"}', value: 1}
