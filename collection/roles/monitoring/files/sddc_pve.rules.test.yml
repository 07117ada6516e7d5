---
# promtool test rules sddc_pve.rules.test.yml
rule_files: [sddc_pve.rules.yml]
evaluation_interval: 10s

tests:
  - name: a powered-off node raises one alert, which clears when the node returns
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x120}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x5 0x59 1x60}
      - {series: 'up{job="sddc_pve", node="pve3", cluster="c"}', values: 1x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: 0+10x5 stale _x58 0x4 650+10x55}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve3", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="c"}', values: 1x7 0x58 1x60}
      - {series: 'sddc_pve_peer_online{node="pve3", peer="pve2", cluster="c"}', values: 1x8 0x57 1x60}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve3", cluster="c"}', values: 1x120}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve2", link="0", cluster="c"}', values: 1x7 0x58 1x60}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve2", link="1", cluster="c"}', values: 1x7 0x64 1x60}
      - {series: 'sddc_pve_votes_present{node="pve1", cluster="c"}', values: 3x7 2x58 3x60}
      - {series: 'sddc_pve_votes_needed{node="pve1", cluster="c"}', values: 2x120}
      - {series: 'sddc_pve_votes_spare{node="pve1", cluster="c"}', values: 1x7 0x58 1x60}
      - {series: 'sddc_pve_check_failed{node="pve1", check="members-complete", severity="error", cluster="c"}', values: 0x7 1x58 0x60}
      - {series: 'sddc_pve_check_failed{node="pve1", check="ha-manager", severity="error", cluster="c"}', values: 0x7 1x80 0x60}
      - {series: 'sddc_pve_check_failed{node="pve2", check="time-synchronised", severity="error", cluster="c"}', values: 0x5 _x59 1x40 0x60}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m30s
        exp_samples: &one_node_missing
          - {labels: 'ALERTS{alertname="PveNodeMissing", alertstate="firing", severity="critical", node="pve2", peer="pve2", cluster="c"}', value: 1}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: *one_node_missing
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 11m10s, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 13m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 17m, exp_samples: []}
    alert_rule_test:
      - eval_time: 2m
        alertname: PveNodeMissing
        exp_alerts:
          - exp_labels: {severity: critical, node: pve2, peer: pve2, cluster: c}
            exp_annotations:
              summary: pve2 is offline or disconnected from the other nodes
              description: >-
                Check the node's power, console and network. One more failure will cause a loss of quorum.
                Run "ansible-playbook -i hosts.ini sddc.pve.recover" for details.

  - name: a node that reboots during maintenance raises no alert
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x120}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x10 0x30 1x80}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: 0+10x10 stale _x29 400+10x80}
      - {series: 'sddc_pve_in_maintenance{node="pve1", peer="pve2", cluster="c"}', values: 0x5 1x45 0x70}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="c"}', values: 1x10 0x30 1x80}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve2", link="0", cluster="c"}', values: 1x10 0x30 1x80}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve2", link="1", cluster="c"}', values: 1x10 0x40 1x70}
      - {series: 'sddc_pve_check_failed{node="pve2", check="no-remnants", severity="error", cluster="c"}', values: 0x5 1x5 _x29 1x40 0x60}
      - {series: 'sddc_pve_check_failed{node="pve1", check="ha-memory", severity="warning", cluster="c"}', values: 0x5 1x60 0x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: quorum loss is reported both when other nodes are offline and when the network is split
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="off"}', values: 1x30}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="off"}', values: 0x30}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="off"}', values: 0+10x30}
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="off"}', values: 0x30}
      - {series: 'sddc_pve_votes_present{node="pve1", cluster="off"}', values: 1x30}
      - {series: 'sddc_pve_votes_needed{node="pve1", cluster="off"}', values: 2x30}
      - {series: 'up{job="sddc_pve", node="a", cluster="split"}', values: 1x30}
      - {series: 'up{job="sddc_pve", node="b", cluster="split"}', values: 1x30}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="a", cluster="split"}', values: 0+10x30}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="b", cluster="split"}', values: 0+10x30}
      - {series: 'sddc_pve_peer_online{node="a", peer="b", cluster="split"}', values: 0x30}
      - {series: 'sddc_pve_peer_online{node="b", peer="a", cluster="split"}', values: 0x30}
      - {series: 'sddc_pve_votes_present{node="a", cluster="split"}', values: 1x30}
      - {series: 'sddc_pve_votes_needed{node="a", cluster="split"}', values: 2x30}
      - {series: 'sddc_pve_votes_present{node="b", cluster="split"}', values: 1x30}
      - {series: 'sddc_pve_votes_needed{node="b", cluster="split"}', values: 2x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="PveNodeMissing", alertstate="firing", severity="critical", node="pve2", peer="pve2", cluster="off"}', value: 1}
          - {labels: 'ALERTS{alertname="PveNoQuorum", alertstate="firing", severity="critical", node="pve1", cluster="off"}', value: 1}
          - {labels: 'ALERTS{alertname="PveNoQuorum", alertstate="firing", severity="critical", node="a", cluster="split"}', value: 1}
          - {labels: 'ALERTS{alertname="PveNoQuorum", alertstate="firing", severity="critical", node="b", cluster="split"}', value: 1}
    alert_rule_test:
      - eval_time: 5m
        alertname: PveNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, node: pve1, cluster: "off"}
            exp_annotations:
              summary: "No quorum: nothing can be started or changed on pve1"
              description: &no_quorum >-
                Bring the missing nodes back online, or repair the network between the nodes.
                Run "ansible-playbook -i hosts.ini sddc.pve.recover" for instructions.
          - exp_labels: {severity: critical, node: a, cluster: split}
            exp_annotations: &split
              summary: "No quorum: nothing can be started or changed on a, b"
              description: *no_quorum
          - exp_labels: {severity: critical, node: b, cluster: split}
            exp_annotations: *split

  - name: a disconnected link is reported once, for the node that causes it
    interval: 10s
    input_series:
      - {series: 'sddc_pve_peer_online{node="pve1", peer="pve2", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve2", link="0", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve3", link="0", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_link_up{node="pve3", peer="pve1", link="0", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_link_up{node="pve3", peer="pve2", link="0", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve2", link="1", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_link_up{node="pve1", peer="pve3", link="1", cluster="c"}', values: 0x60}
      - {series: 'sddc_pve_link_up{node="pve3", peer="pve1", link="1", cluster="c"}', values: 0x60}
      - {series: 'sddc_pve_link_up{node="pve3", peer="pve2", link="1", cluster="c"}', values: 0x60}
      - {series: 'sddc_pve_link_up{node="a", peer="b", link="0", cluster="other"}', values: 1x60}
      - {series: 'sddc_pve_link_up{node="a", peer="b", link="2", cluster="other"}', values: 0x60}
      - {series: 'sddc_pve_link_up{node="a", peer="c", link="2", cluster="other"}', values: 1x60}
      - {series: 'sddc_pve_check_failed{node="pve1", check="links-connected", severity="error", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_check_failed{node="pve1", check="ha-links", severity="error", cluster="c"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{}', value: 3}]}
    alert_rule_test:
      - eval_time: 1m
        alertname: PveLinkDown
        exp_alerts:
          - exp_labels: {severity: warning, check: links-connected, link: "1", node: pve3, cluster: c}
            exp_annotations:
              summary: Corosync link 1 is down on pve3
              description: &link >-
                Check the link's cable, NIC and switch. Until it is repaired, the cluster uses the remaining links.
                Run "ansible-playbook -i hosts.ini sddc.pve.report -e pve_report_probe=true" to measure all links.
          - exp_labels: {severity: warning, check: links-connected, link: "2", node: a, cluster: other}
            exp_annotations: &between
              summary: Corosync link 2 is down between a and b
              description: *link
          - exp_labels: {severity: warning, check: links-connected, link: "2", node: b, cluster: other}
            exp_annotations: *between

  - name: a check that fails on several nodes is reported once
    interval: 10s
    input_series:
      - {series: 'sddc_pve_check_failed{node="pve1", check="services-enabled", severity="error", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_check_failed{node="pve2", check="services-enabled", severity="error", cluster="c"}', values: 0x4 1x56}
      - {series: 'sddc_pve_finding{node="pve1", check="services-enabled", finding="corosync is disabled", hint="systemctl enable", cluster="c"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{}', value: 2}]}
      # Both alerts fire together, although the check fails later on pve2.
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 2m50s, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{}', value: 2}]}
    alert_rule_test:
      - eval_time: 4m
        alertname: PveCheckFailed
        exp_alerts:
          - exp_labels: {severity: warning, check: services-enabled, node: pve1, cluster: c}
            exp_annotations: &disabled
              summary: "pve1, pve2: corosync is disabled"
              description: >-
                Remedy: systemctl enable. Run "ansible-playbook -i hosts.ini sddc.pve.check" for details.
                To accept this finding, add services-enabled to pve_ignore_checks.
          - exp_labels: {severity: warning, check: services-enabled, node: pve2, cluster: c}
            exp_annotations: *disabled

  - name: expiring certificates and nodes without metrics are reported, even if the scrape succeeds
    interval: 10s
    input_series:
      - {series: 'sddc_pve_certificate_end_timestamp_seconds{node="pve1", file="pve-ssl.pem", cluster="c"}', values: 864240x60}
      - {series: 'sddc_pve_certificate_end_timestamp_seconds{node="pve2", file="pve-ssl.pem", cluster="c"}', values: 100x60}
      - {series: 'sddc_pve_check_failed{node="pve1", check="certificates", severity="error", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve3", cluster="c"}', values: 0+10x60}
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 0x60}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x60}
      - {series: 'up{job="sddc_pve", node="pve3", cluster="c"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{}', value: 4}]}
    alert_rule_test:
      - eval_time: 4m
        alertname: PveCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, check: certificates, node: pve1, file: pve-ssl.pem, cluster: c}
            exp_annotations:
              summary: Certificate pve-ssl.pem on pve1 expires in 10 days
              description: &certificate Run "ansible-playbook -i hosts.ini sddc.pve.trust" to renew it.
          - exp_labels: {severity: warning, check: certificates, node: pve2, file: pve-ssl.pem, cluster: c}
            exp_annotations:
              summary: Certificate pve-ssl.pem on pve2 has expired
              description: *certificate
      - eval_time: 4m
        alertname: PveNodeSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: sddc_pve, node: pve1, cluster: c}
            exp_annotations:
              summary: "No metrics from pve1: the node is not being monitored"
              description: &silent >-
                Check "systemctl status prometheus-node-exporter sddc-pve-metrics.timer" on the node.
                Run "ansible-playbook -i hosts.ini sddc.pve.monitoring" to set up monitoring again.
          - exp_labels: {severity: warning, job: sddc_pve, node: pve2, cluster: c}
            exp_annotations:
              summary: "No metrics from pve2: the node is not being monitored"
              description: *silent

  - name: a cluster in which no node responds is reported once
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 0x60}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 0x60}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - {labels: 'ALERTS{alertname="PveClusterSilent", alertstate="firing", severity="critical", cluster="c"}', value: 1}

  - name: a member without /etc/pve and a member without a key are reported, although no other node notices
    interval: 10s
    input_series:
      - {series: 'sddc_pve_check_failed{node="pve1", check="in-cluster", severity="error", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_check_failed{node="pve2", check="certificates", severity="error", cluster="c"}', values: 1x60}
      - {series: 'sddc_pve_certificate_end_timestamp_seconds{node="pve2", file="pve-ssl.pem", cluster="c"}', values: 9000000x60}
    alert_rule_test:
      - eval_time: 4m
        alertname: PveFilesDown
        exp_alerts:
          - exp_labels: {severity: critical, node: pve1, check: in-cluster, cluster: c}
            exp_annotations:
              summary: "/etc/pve is not mounted on pve1: its guests cannot be changed or started"
              description: >-
                Check "systemctl status pve-cluster" on the node. Run "ansible-playbook -i hosts.ini sddc.pve.recover" for instructions.
      - eval_time: 4m
        alertname: PveCheckFailed
        exp_alerts:
          - exp_labels: {severity: warning, check: certificates, node: pve2, cluster: c}
            exp_annotations:
              summary: "pve2: the certificates check is failing"
              description: >-
                Run "ansible-playbook -i hosts.ini sddc.pve.check" for details.
                To accept this finding, add certificates to pve_ignore_checks.

  - name: when two nodes with a quorum device lose contact, only the node without quorum is reported, whichever notices first
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x120}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="pve1", cluster="c"}', values: 3x11 2x110}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="pve1", cluster="c"}', values: 2x120}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="pve2", cluster="c"}', values: 3x9 1x110}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="pve2", cluster="c"}', values: 2x120}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="pve1", cluster="c", peer="pve2"}', values: 1x11 0x110}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="pve2", cluster="c", peer="pve1"}', values: 1x9 0x110}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="pve1", cluster="c", peer="pve1"}', values: 0x120}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="pve1", cluster="c", peer="pve2"}', values: 0x120}
    promql_expr_test:
      - expr: count by (alertname, node, cluster) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PveNodeMissing", node="pve2", cluster="c"}', value: 1}

  - name: quorum loss is reported when corosync is stopped on all nodes and reports no votes
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_check_failed{job="sddc_pve", node="pve1", cluster="c", check="quorate", severity="error"}', values: 0x10 1x110}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="pve1", cluster="c"}', values: 2x10 stale}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="pve1", cluster="c"}', values: 2x10 stale}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_check_failed{job="sddc_pve", node="pve2", cluster="c", check="quorate", severity="error"}', values: 0x10 1x110}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="pve2", cluster="c"}', values: 2x10 stale}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="pve2", cluster="c"}', values: 2x10 stale}
    promql_expr_test:
      - expr: count by (alertname, node, cluster) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PveNoQuorum", node="pve1", cluster="c"}', value: 1}
          - {labels: '{alertname="PveNoQuorum", node="pve2", cluster="c"}', value: 1}
    alert_rule_test:
      - eval_time: 5m
        alertname: PveNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, node: pve1, cluster: c}
            exp_annotations: &nowhere
              summary: "No quorum: nothing can be started or changed on pve1, pve2"
              description: *no_quorum
          - exp_labels: {severity: critical, node: pve2, cluster: c}
            exp_annotations: *nowhere

  - name: removed nodes raise no alert, whether they are offline or standalone
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x120}
      - {series: 'up{job="sddc_pve", node="gone", cluster="c"}', values: 0x120}
      - {series: 'up{job="sddc_pve", node="alone", cluster="c"}', values: 1x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="alone", cluster="c"}', values: 0+10x120}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="pve1", cluster="c", peer="pve1"}', values: 0x120}
      - {series: 'sddc_pve_check_failed{job="sddc_pve", node="alone", cluster="c", check="in-cluster", severity="error"}', values: 1x120}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: a powered-off node is reported even if the clock of the monitoring host is wrong
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x120}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x10 0x110}
      - {series: 'up{job="sddc_pve", node="pve3", cluster="c"}', values: 1x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: -90000+10x120}
      - {series: 'node_time_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: -89990+10x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: -90000+10x10 stale}
      - {series: 'node_time_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: -89990+10x10 stale}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve3", cluster="c"}', values: -90000+10x120}
      - {series: 'node_time_seconds{job="sddc_pve", node="pve3", cluster="c"}', values: -89990+10x120}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="pve1", cluster="c", peer="pve2"}', values: 1x12 0x110}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="pve3", cluster="c", peer="pve2"}', values: 1x12 0x110}
    promql_expr_test:
      - expr: count by (alertname, node, cluster) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PveNodeMissing", node="pve2", cluster="c"}', value: 1}

  - name: a reboot during maintenance raises no alert in one-node and two-node clusters
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="a", cluster="one"}', values: 1x20 0x30 1x70}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="a", cluster="one"}', values: 0+10x20 stale _x29 500+10x70}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="a", cluster="one", peer="a"}', values: 0x10 1x10 stale _x29 1x10 0x70}
      - {series: 'up{job="sddc_pve", node="a", cluster="two"}', values: 1x120}
      - {series: 'up{job="sddc_pve", node="b", cluster="two"}', values: 1x20 0x30 1x70}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="a", cluster="two"}', values: 0+10x120}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="b", cluster="two"}', values: 0+10x20 stale _x29 500+10x70}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="a", cluster="two"}', values: 2x20 1x33 2x67}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="a", cluster="two"}', values: 2x120}
      - {series: 'sddc_pve_votes_expected{job="sddc_pve", node="a", cluster="two"}', values: 2x120}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="a", cluster="two", peer="b"}', values: 1x20 0x33 1x67}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="a", cluster="two", peer="a"}', values: 0x120}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="a", cluster="two", peer="b"}', values: 0x10 1x45 0x65}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: quorum loss is reported for a node that was in maintenance a moment ago, or still is after its reboot
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="a", cluster="was"}', values: 1x60}
      - {series: 'up{job="sddc_pve", node="b", cluster="was"}', values: 1x29 0x30}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="a", cluster="was"}', values: 0+10x60}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="a", cluster="was"}', values: 2x29 1x30}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="a", cluster="was"}', values: 2x60}
      - {series: 'sddc_pve_votes_expected{job="sddc_pve", node="a", cluster="was"}', values: 2x60}
      - {series: 'sddc_pve_votes_spare{job="sddc_pve", node="a", cluster="was"}', values: 0x29 -1x30}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="a", cluster="was", peer="b"}', values: 1x29 0x30}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="a", cluster="was", peer="a"}', values: 1x20 0x40}
      - {series: 'up{job="sddc_pve", node="a", cluster="is"}', values: 1x5 0x5 1x50}
      - {series: 'up{job="sddc_pve", node="b", cluster="is"}', values: 1x29 0x30}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="a", cluster="is"}', values: 0+10x60}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="a", cluster="is"}', values: 2x29 1x30}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="a", cluster="is"}', values: 2x60}
      - {series: 'sddc_pve_votes_expected{job="sddc_pve", node="a", cluster="is"}', values: 2x60}
      - {series: 'sddc_pve_votes_spare{job="sddc_pve", node="a", cluster="is"}', values: 0x29 -1x30}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="a", cluster="is", peer="b"}', values: 1x29 0x30}
      - {series: 'sddc_pve_in_maintenance{job="sddc_pve", node="a", cluster="is", peer="a"}', values: 1x60}
    alert_rule_test:
      - eval_time: 6m
        alertname: PveNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, node: a, cluster: was}
            exp_annotations: &alone
              summary: "No quorum: nothing can be started or changed on a"
              description: *no_quorum
          - exp_labels: {severity: critical, node: a, cluster: is}
            exp_annotations: *alone
      - eval_time: 6m
        alertname: PveNodeMissing
        exp_alerts:
          - exp_labels: {severity: critical, node: b, peer: b, cluster: was}
            exp_annotations: &lost
              summary: b is offline or disconnected from the other nodes
              description: >-
                Check the node's power, console and network. The cluster has lost quorum.
                Run "ansible-playbook -i hosts.ini sddc.pve.recover" for details.
          - exp_labels: {severity: critical, node: b, peer: b, cluster: is}
            exp_annotations: *lost

  - name: a restarted monitoring host that briefly reaches no node raises no alert
    interval: 10s
    input_series:
      - {series: 'up{job="sddc_pve", node="pve1", cluster="c"}', values: 1x20 _x20 0x4 1x80}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c"}', values: 0+10x20 _x20 stale _x4 460+10x80}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="pve1", cluster="c", peer="pve2"}', values: 1x20 _x20 stale _x4 1x80}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="pve1", cluster="c"}', values: 2x20 _x20 stale _x4 2x80}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="pve1", cluster="c"}', values: 2x20 _x20 stale _x4 2x80}
      - {series: 'up{job="sddc_pve", node="pve2", cluster="c"}', values: 1x20 _x20 0x4 1x80}
      - {series: 'sddc_pve_last_look_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c"}', values: 0+10x20 _x20 stale _x4 460+10x80}
      - {series: 'sddc_pve_peer_online{job="sddc_pve", node="pve2", cluster="c", peer="pve1"}', values: 1x20 _x20 stale _x4 1x80}
      - {series: 'sddc_pve_votes_present{job="sddc_pve", node="pve2", cluster="c"}', values: 2x20 _x20 stale _x4 2x80}
      - {series: 'sddc_pve_votes_needed{job="sddc_pve", node="pve2", cluster="c"}', values: 2x20 _x20 stale _x4 2x80}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: a certificate that Proxmox VE will renew is not reported, and the shared CA is reported once
    interval: 10s
    input_series:
      - {series: 'sddc_pve_certificate_end_timestamp_seconds{job="sddc_pve", node="pve3", cluster="c", file="pve-ssl.pem"}', values: 1300000x120}
      - {series: 'sddc_pve_check_failed{job="sddc_pve", node="pve3", cluster="c", check="certificates", severity="warning"}', values: 1x120}
      - {series: 'sddc_pve_certificate_end_timestamp_seconds{job="sddc_pve", node="pve1", cluster="c", file="pve-root-ca.pem"}', values: 200000x120}
      - {series: 'sddc_pve_certificate_end_timestamp_seconds{job="sddc_pve", node="pve2", cluster="c", file="pve-root-ca.pem"}', values: 200000x120}
    promql_expr_test:
      - expr: count by (alertname, node, cluster) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PveCertificateEnds", cluster="c"}', value: 1}
    alert_rule_test:
      - eval_time: 5m
        alertname: PveCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, check: certificates, file: pve-root-ca.pem, cluster: c}
            exp_annotations:
              summary: Certificate pve-root-ca.pem expires in 2 days
              description: >-
                This is the cluster's CA, on which all node certificates depend. See "Certificate Management" in the
                Proxmox VE manual.

  - name: a full disk and a degraded bond are reported even without Ceph
    interval: 10s
    input_series:
      - {series: 'node_filesystem_avail_bytes{job="sddc_pve", node="pve1", cluster="c", mountpoint="/"}', values: 3x120}
      - {series: 'node_filesystem_size_bytes{job="sddc_pve", node="pve1", cluster="c", mountpoint="/"}', values: 100x120}
      - {series: 'node_bonding_slaves{job="sddc_pve", node="pve2", cluster="c", master="bond0"}', values: 2x120}
      - {series: 'node_bonding_active{job="sddc_pve", node="pve2", cluster="c", master="bond0"}', values: 1x120}
    promql_expr_test:
      - expr: count by (alertname, node, cluster) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PveRootFull", node="pve1", cluster="c"}', value: 1}
          - {labels: '{alertname="PveBondDegraded", node="pve2", cluster="c"}', value: 1}
