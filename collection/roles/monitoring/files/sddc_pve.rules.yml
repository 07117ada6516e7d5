---
# Alerts of sddc.pve, each with what helps. For any Prometheus that asks the nodes' exporters, with the labels `node` and `cluster`.
# A cause is reported once: what follows from it is left out here. An alert about a node has the label `node`; where one cause hits several
# nodes, their alerts begin together and have one summary, which Alertmanager sends as one message.
groups:
  - name: sddc_pve
    rules:
      # By the node's own clock: this host's may be wrong.
      - record: sddc_pve:last_look_age_seconds
        expr: node_time_seconds - sddc_pve_last_look_timestamp_seconds or time() - sddc_pve_last_look_timestamp_seconds

      - record: sddc_pve:quorate
        expr: sddc_pve_votes_present >= sddc_pve_votes_needed and on (cluster, node) sddc_pve:last_look_age_seconds < 300

      # Who is believed: nodes with quorum, since one that is cut off misses all others. Without any, all that look at their cluster.
      - record: sddc_pve:witness
        expr: sddc_pve:quorate or sddc_pve:last_look_age_seconds < 300 unless on (cluster) sddc_pve:quorate

      - record: sddc_pve:node_in_maintenance
        expr: label_replace(max by (cluster, peer) (sddc_pve_in_maintenance) == 1, "node", "$1", "peer", "(.*)")

      # Nodes that are asked, and that their cluster does not list: they were removed, or have not joined yet.
      - record: sddc_pve:node_not_listed
        expr: >-
          up{job="sddc_pve"} * 0 + 1 and on (cluster) (sddc_pve_in_maintenance and on (cluster, node) sddc_pve:witness)
          unless on (cluster, node) label_replace(max by (cluster, peer) (sddc_pve_in_maintenance and on (cluster, node) sddc_pve:witness),
          "node", "$1", "peer", "(.*)")

      # Where nobody has quorum, it is not the fault of those that answer.
      - record: sddc_pve:node_missing
        expr: >-
          label_replace(max by (cluster, peer) (sddc_pve_peer_online and on (cluster, node) sddc_pve:witness) == 0,
          "node", "$1", "peer", "(.*)") unless on (cluster, node) sddc_pve:node_in_maintenance
          unless on (cluster, node) (up{job="sddc_pve"} == 1 unless on (cluster) sddc_pve:quorate)

      # Nodes that are away or have just come back, and are not at work yet.
      - record: sddc_pve:node_away
        expr: max_over_time(sddc_pve:node_missing[10m]) * 0 + 1 or max_over_time(sddc_pve:node_in_maintenance[10m])

      - alert: PveNodeMissing
        expr: sddc_pve:node_missing
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.peer }} is off, or cut off from the other nodes"
          description: >-
            Check its power, its console and its network.
            {{ with query (printf "min(sddc_pve_votes_spare{cluster=%q}) < 1" $labels.cluster) }}One more failure will cost quorum.
            {{ end }}"ansible-playbook -i hosts.ini sddc.pve.recover" says more.

      # Where others have quorum, the node is missing there. A corosync that does not run tells of no votes.
      - record: sddc_pve:without_quorum
        expr: >-
          (sddc_pve_votes_present < sddc_pve_votes_needed
          or on (cluster, node) min_over_time(sddc_pve_check_failed{check="quorate"}[2m]) == 1
          unless on (cluster, node) sddc_pve_votes_present)
          unless on (cluster) sddc_pve:quorate unless on (cluster, node) sddc_pve:node_away

      - alert: PveNoQuorum
        # Not while the only votes that lack are those of nodes that restart in maintenance.
        expr: >-
          count by (cluster, node) (sddc_pve:without_quorum) unless on (cluster)
          max by (cluster) (sddc_pve_votes_present - sddc_pve_votes_expected) + count by (cluster) (sddc_pve:node_in_maintenance
          and on (cluster, node) min_over_time(up{job="sddc_pve"}[10m]) == 0) >= 0
        labels: {severity: critical}
        annotations:
          summary: >-
            No quorum: nothing can be started or changed on
            {{- range $i, $one := query (printf "sddc_pve:without_quorum{cluster=%q}" $labels.cluster) | sortByLabel "node" }}
            {{- if $i }},{{ end }} {{ $one.Labels.node }}{{ end }}
          description: >-
            Bring the missing nodes back, or repair the network between them. "ansible-playbook -i hosts.ini sddc.pve.recover" says what to
            do.

      - alert: PveClusterSilent
        # A cluster of one node restarts in maintenance, too.
        expr: >-
          max by (cluster) (up{job="sddc_pve"}) == 0
          and on (cluster) (up{job="sddc_pve"} unless on (cluster, node) max_over_time(sddc_pve:node_in_maintenance[15m]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.cluster }} answers"
          description: Check their power, and the network between them and the monitoring host.

      # Without any link it is the node that is missing.
      - record: sddc_pve:link_reported_down
        expr: >-
          count by (cluster, link, node, peer) (sddc_pve_link_up == 0
          and on (cluster, node, peer) max by (cluster, node, peer) (sddc_pve_link_up) == 1
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, peer) sddc_pve:node_away)

      # In both directions, whichever end has noticed.
      - record: sddc_pve:link_down
        expr: >-
          max by (cluster, link, node, peer) (sddc_pve:link_reported_down or label_replace(label_replace(label_replace(
          sddc_pve:link_reported_down, "from", "$1", "node", "(.*)"), "node", "$1", "peer", "(.*)"), "peer", "$1", "from", "(.*)"))

      - alert: PveLinkDown
        # The fault is at the end that has lost more peers on this link. If neither has, both are named.
        expr: >-
          count by (cluster, link, node) (
          sddc_pve:link_down * on (cluster, link, node) group_left () count by (cluster, link, node) (sddc_pve:link_down)
          >= on (cluster, link, peer) group_left () count by (cluster, link, peer) (sddc_pve:link_down))
        for: 30s
        labels: {severity: warning, check: links-connected}
        annotations:
          # Who reaches nobody by it has the fault; else it is between two nodes.
          summary: >-
            Link {{ $labels.link }} of corosync is down
            {{- $of := printf "cluster=%q,link=%q" $labels.cluster $labels.link }}
            {{- with query (printf "max by (node) (sddc_pve_link_up{%s}) == 0" $of) }} on
            {{- range $i, $one := sortByLabel "node" . }}{{ if $i }},{{ end }} {{ $one.Labels.node }}{{ end }}
            {{- else }}{{ with query (printf "sddc_pve_link_up{%s} == 0" $of) | sortByLabel "node" }} between {{ (first .).Labels.node }} and
            {{- " " }}{{ (first .).Labels.peer }}{{ end }}{{ end }}
          description: >-
            Check its cable, card and switch. The other links carry the cluster meanwhile. "ansible-playbook -i hosts.ini sddc.pve.report
            -e pve_report_probe=true" measures them all.

      - alert: PveNodeSilent
        # Whoever answers at the exporter's port: what counts is what the node says of its cluster.
        expr: >-
          up{job="sddc_pve"} unless on (cluster, node) sddc_pve:last_look_age_seconds < 300
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, node) sddc_pve:node_not_listed
          unless on (cluster) max by (cluster) (up{job="sddc_pve"}) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "No metrics from {{ $labels.node }}: it is not monitored"
          description: >-
            See "systemctl status prometheus-node-exporter sddc-pve-metrics.timer" there. "ansible-playbook -i hosts.ini
            sddc.pve.monitoring" sets it up again.

      - alert: PveCertificateEnds
        # In days. Proxmox VE renews its own by night when 14 are left, and gets two nights for that. All nodes have the same authority.
        expr: >-
          floor((sddc_pve_certificate_end_timestamp_seconds{file!="pve-root-ca.pem"} unless on (cluster, node) sddc_pve:node_not_listed
          or min by (cluster, file) (sddc_pve_certificate_end_timestamp_seconds{file="pve-root-ca.pem"}
          unless on (cluster, node) sddc_pve:node_not_listed)) / 86400 - time() / 86400) < 14
          unless on (cluster, node, file) sddc_pve_certificate_end_timestamp_seconds{file="pve-ssl.pem"} - time() >= 12 * 86400
        labels: {severity: warning, check: certificates}
        annotations:
          summary: >-
            Certificate {{ $labels.file }}{{ with $labels.node }} on {{ . }}{{ end }}
            {{- if ge $value 2.0 }} expires in {{ $value }} days{{ else if ge $value 0.0 }} expires within {{ if eq $value 0.0 }}a day
            {{- else }}two days{{ end }}{{ else }} has expired{{ end }}
          description: >-
            {{ if eq $labels.file "pve-ssl.pem" }}Run "ansible-playbook -i hosts.ini sddc.pve.trust", which renews it.
            {{- else if eq $labels.file "pveproxy-ssl.pem" }}Upload a new one, or order one by ACME, in the web interface under Certificates of the node.
            {{- else }}It is the cluster's own authority, which all nodes' certificates depend on: see "Certificate Management" in the manual of
            Proxmox VE.{{ end }}

      - alert: PveFilesDown
        # The others see nothing of it, since corosync runs on.
        expr: >-
          sddc_pve_check_failed{check="in-cluster"} == 1 unless on (cluster, node) sddc_pve_votes_present < sddc_pve_votes_needed
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, node) sddc_pve:node_not_listed
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "/etc/pve is not mounted on {{ $labels.node }}: no guest can be changed or started there"
          description: >-
            See "systemctl status pve-cluster" on it. "ansible-playbook -i hosts.ini sddc.pve.recover" says what to do.

      # Left out: what another alert tells, as of a certificate that ends; one that Proxmox VE will renew; and what high
      # availability and replication do while a node is away.
      - record: sddc_pve:check_failing
        expr: >-
          max by (cluster, node, check) (
          (sddc_pve_check_failed{check!~"quorate|members-complete|links-connected|in-cluster|certificates|ha-links"} == 1
          or (sddc_pve_check_failed{check="certificates"} == 1
          unless on (cluster, node) sddc_pve_certificate_end_timestamp_seconds{file="pve-ssl.pem"} - time() < 12 * 86400
          unless on (cluster, node) sddc_pve_certificate_end_timestamp_seconds{file!="pve-ssl.pem"} - time() < 14 * 86400
          unless (sddc_pve_check_failed{severity="warning"}
          and on (cluster, node) sddc_pve_certificate_end_timestamp_seconds{file="pve-ssl.pem"} - time() < 31 * 86400)))
          unless on (cluster, node) sddc_pve_votes_present < sddc_pve_votes_needed
          unless on (cluster, node) sddc_pve:node_away)
          unless on (cluster, check) (sddc_pve_check_failed{check=~"ha-.*|config-current|replication-fresh"} and on (cluster) sddc_pve:node_away)

      # When the first node found it.
      - record: sddc_pve:check_failing_since
        expr: >-
          sddc_pve:check_failing_since and on (cluster, check) sddc_pve:check_failing
          or on (cluster, check) max by (cluster, check) (sddc_pve:check_failing) * time()

      - alert: PveCheckFailed
        # Three minutes after that. Each node looks at its own time, and all that find it within two are reported together.
        expr: sddc_pve:check_failing and on (cluster, check) time() - sddc_pve:check_failing_since >= 120
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $of := printf "{cluster=%q,check=%q}" $labels.cluster $labels.check -}}
            {{ range $i, $one := query (printf "sddc_pve_check_failed%s == 1" $of) | sortByLabel "node" }}
            {{- if $i }}, {{ end }}{{ $one.Labels.node }}{{ end }}:
            {{- with query (printf "sddc_pve_finding%s" $of) | sortByLabel "node" }} {{ (first .).Labels.finding }}
            {{- else }} check {{ $labels.check }} fails{{ end }}
          description: >-
            {{ with query (printf "sddc_pve_finding{cluster=%q,check=%q,hint!=\"\"}" $labels.cluster $labels.check) | sortByLabel "node" -}}
            To do: {{ (first .).Labels.hint }}. {{ end -}}
            "ansible-playbook -i hosts.ini sddc.pve.check" says more. To accept it as it is, add {{ $labels.check }} to pve_validate_ignore.

      - alert: PveRootFull
        expr: >-
          min by (cluster, node) (node_filesystem_avail_bytes{job="sddc_pve", mountpoint="/"}
          / node_filesystem_size_bytes{job="sddc_pve", mountpoint="/"}) < 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The root file system of {{ $labels.node }} is almost full: {{ $value | humanizePercentage }} is left"
          description: Free up space, for example in /var/log, /var/lib/vz and with "apt-get clean". A node whose disk is full drops out of its cluster.

      - alert: PveBondDegraded
        expr: node_bonding_slaves{job="sddc_pve"} - node_bonding_active > 0 unless on (cluster, node) sddc_pve:node_away
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.master }} on {{ $labels.node }} is degraded, a NIC or cable is down"
          description: Run "ip -brief link show master {{ $labels.master }}" there to see which one.
