---
# Alert rules for sddc.pve, each with a remedy. They work with any Prometheus that scrapes the node exporters and adds the labels `node` and
# `cluster`.
# Each root cause is reported once, and its consequences are suppressed. An alert about a node has the label `node`. If one cause affects
# several nodes, their alerts fire together and share a summary, so Alertmanager sends a single message.
groups:
  - name: sddc_pve
    rules:
      # Uses the node's own clock, because the clock of the monitoring host may be wrong.
      - record: sddc_pve:last_look_age_seconds
        expr: node_time_seconds - sddc_pve_last_look_timestamp_seconds or time() - sddc_pve_last_look_timestamp_seconds

      - record: sddc_pve:quorate
        expr: sddc_pve_votes_present >= sddc_pve_votes_needed and on (cluster, node) sddc_pve:last_look_age_seconds < 300

      # The nodes whose view is trusted. These are the quorate nodes, because an isolated node sees all others as missing. If no node is
      # quorate, all nodes with recent metrics are trusted.
      - record: sddc_pve:witness
        expr: sddc_pve:quorate or sddc_pve:last_look_age_seconds < 300 unless on (cluster) sddc_pve:quorate

      - record: sddc_pve:node_in_maintenance
        expr: label_replace(max by (cluster, peer) (sddc_pve_in_maintenance) == 1, "node", "$1", "peer", "(.*)")

      # Nodes that are scraped but are not in their cluster's node list, because they were removed or have not joined yet.
      - record: sddc_pve:node_not_listed
        expr: >-
          up{job="sddc_pve"} * 0 + 1 and on (cluster) (sddc_pve_in_maintenance and on (cluster, node) sddc_pve:witness)
          unless on (cluster, node) label_replace(max by (cluster, peer) (sddc_pve_in_maintenance and on (cluster, node) sddc_pve:witness),
          "node", "$1", "peer", "(.*)")

      # If no node is quorate, nodes that still respond to scrapes do not count as missing.
      - record: sddc_pve:node_missing
        expr: >-
          label_replace(max by (cluster, peer) (sddc_pve_peer_online and on (cluster, node) sddc_pve:witness) == 0,
          "node", "$1", "peer", "(.*)") unless on (cluster, node) sddc_pve:node_in_maintenance
          unless on (cluster, node) (up{job="sddc_pve"} == 1 unless on (cluster) sddc_pve:quorate)

      # Nodes that are missing or in maintenance, or that returned so recently that they are not fully in service yet.
      - record: sddc_pve:node_away
        expr: max_over_time(sddc_pve:node_missing[10m]) * 0 + 1 or max_over_time(sddc_pve:node_in_maintenance[10m])

      # Nodes that are allowed to be off, because pve_ignore_checks contains node-off:NODE.
      - record: sddc_pve:node_optional
        expr: label_replace(max by (cluster, peer) (sddc_pve_absence_accepted) == 1, "node", "$1", "peer", "(.*)")

      # Nodes that are away and are expected back. Only these suppress alerts about the whole cluster, because an optional node may stay off.
      - record: sddc_pve:node_awaited
        expr: sddc_pve:node_away unless on (cluster, node) sddc_pve:node_optional or max_over_time(sddc_pve:node_in_maintenance[10m])

      # Nodes whose last scrape failed although they responded recently, for example because they are overloaded. Their problems keep their
      # previous value. Otherwise, each failed scrape would restart the delay of an alert, which might then never fire.
      - record: sddc_pve:scrape_missed
        expr: up{job="sddc_pve"} == 0 and max_over_time(up{job="sddc_pve"}[90s]) == 1 unless on (cluster, node) sddc_pve:node_away

      - alert: PveNodeMissing
        expr: sddc_pve:node_missing unless on (cluster, node) sddc_pve:node_optional
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.peer }} is offline or disconnected from the other nodes"
          description: >-
            Check the node's power, console and network.
            {{ with query (printf "max(sddc_pve_votes_spare{cluster=%q}) < 1" $labels.cluster) }}
            {{- if lt (first .).Value 0.0 }}The cluster has lost quorum.{{ else }}One more failure will cause a loss of quorum.{{ end }}
            {{ end }}Run "ansible-playbook -i hosts.ini sddc.pve.recover" for details.

      # If other nodes are quorate, the node is reported as missing instead. A stopped corosync reports no votes at all.
      - record: sddc_pve:without_quorum
        expr: >-
          (sddc_pve_votes_present < sddc_pve_votes_needed
          or on (cluster, node) min_over_time(sddc_pve_check_failed{check="quorate"}[2m]) == 1
          unless on (cluster, node) sddc_pve_votes_present unless on (cluster, node) sddc_pve:node_in_maintenance)
          unless on (cluster) sddc_pve:quorate

      - alert: PveNoQuorum
        # Does not fire if the only missing votes belong to nodes that are rebooting during maintenance.
        expr: >-
          count by (cluster, node) (sddc_pve:without_quorum) unless on (cluster)
          max by (cluster) (sddc_pve_votes_present - sddc_pve_votes_expected) + count by (cluster) (sddc_pve:node_in_maintenance
          and on (cluster, node) min_over_time(up{job="sddc_pve"}[10m]) == 0 and on (cluster, peer) sddc_pve_peer_online == 0) >= 0
        labels: {severity: critical}
        annotations:
          summary: >-
            No quorum: nothing can be started or changed on
            {{- range $i, $one := query (printf "sddc_pve:without_quorum{cluster=%q}" $labels.cluster) | sortByLabel "node" }}
            {{- if $i }},{{ end }} {{ $one.Labels.node }}{{ end }}
          description: >-
            Bring the missing nodes back online, or repair the network between the nodes.
            Run "ansible-playbook -i hosts.ini sddc.pve.recover" for instructions.

      - alert: PveClusterSilent
        # Does not fire while a single-node cluster reboots during maintenance.
        expr: >-
          max by (cluster) (up{job="sddc_pve"}) == 0
          and on (cluster) (up{job="sddc_pve"} unless on (cluster, node) max_over_time(sddc_pve:node_in_maintenance[15m]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node in cluster {{ $labels.cluster }} is responding"
          description: Check that the nodes have power, and check the network between them and the monitoring host.

      # If all links to a node are down, the node is reported as missing instead.
      - record: sddc_pve:link_reported_down
        expr: >-
          count by (cluster, link, node, peer) (sddc_pve_link_up == 0
          and on (cluster, node, peer) max by (cluster, node, peer) (sddc_pve_link_up) == 1
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, peer) sddc_pve:node_away)

      # Marks the link as down in both directions, whichever end reported it.
      - record: sddc_pve:link_down
        expr: >-
          max by (cluster, link, node, peer) (sddc_pve:link_reported_down or label_replace(label_replace(label_replace(
          sddc_pve:link_reported_down, "from", "$1", "node", "(.*)"), "node", "$1", "peer", "(.*)"), "peer", "$1", "from", "(.*)"))

      - alert: PveLinkDown
        # The problem is attributed to the end that has lost more peers on this link. In a tie, both ends are reported.
        expr: >-
          count by (cluster, link, node) (
          sddc_pve:link_down * on (cluster, link, node) group_left () count by (cluster, link, node) (sddc_pve:link_down)
          >= on (cluster, link, peer) group_left () count by (cluster, link, peer) (sddc_pve:link_down))
        for: 30s
        labels: {severity: warning, check: links-connected}
        annotations:
          # A node that reaches no peer over the link is reported as the cause. Otherwise the problem is between two nodes.
          summary: >-
            Corosync link {{ $labels.link }} is down
            {{- $of := printf "cluster=%q,link=%q" $labels.cluster $labels.link }}
            {{- with query (printf "max by (node) (sddc_pve_link_up{%s}) == 0" $of) }} on
            {{- range $i, $one := sortByLabel "node" . }}{{ if $i }},{{ end }} {{ $one.Labels.node }}{{ end }}
            {{- else }}{{ with query (printf "sddc_pve_link_up{%s} == 0" $of) | sortByLabel "node" }} between {{ (first .).Labels.node }} and
            {{- " " }}{{ (first .).Labels.peer }}{{ end }}{{ end }}
          description: >-
            Check the link's cable, NIC and switch. Until it is repaired, the cluster uses the remaining links.
            Run "ansible-playbook -i hosts.ini sddc.pve.report -e pve_report_probe=true" to measure all links.

      - alert: PveNodeSilent
        # Depends on recent cluster metrics rather than on a successful scrape, because another process may be serving the exporter's port.
        expr: >-
          up{job="sddc_pve"} unless on (cluster, node) sddc_pve:last_look_age_seconds < 300
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, node) sddc_pve:node_not_listed
          unless on (cluster) max by (cluster) (up{job="sddc_pve"}) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "No metrics from {{ $labels.node }}: the node is not being monitored"
          description: >-
            Check "systemctl status prometheus-node-exporter sddc-pve-metrics.timer" on the node.
            Run "ansible-playbook -i hosts.ini sddc.pve.monitoring" to set up monitoring again.

      - alert: PveCertificateEnds
        # The value is in days. Proxmox VE renews its own certificates in a nightly job once 14 days are left, and is given two nights to do
        # so. All nodes share the same CA.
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
            {{ if eq $labels.file "pve-ssl.pem" }}Run "ansible-playbook -i hosts.ini sddc.pve.trust" to renew it.
            {{- else if eq $labels.file "pveproxy-ssl.pem" }}In the web interface, open the node's Certificates page and upload a new
            certificate or order one through ACME.
            {{- else }}This is the cluster's CA, on which all node certificates depend. See "Certificate Management" in the
            Proxmox VE manual.{{ end }}

      - record: sddc_pve:pmxcfs_down
        expr: >-
          sddc_pve_check_failed{check="in-cluster"} == 1 unless on (cluster, node) sddc_pve_votes_present < sddc_pve_votes_needed
          unless on (cluster, node) sddc_pve:node_away unless on (cluster, node) sddc_pve:node_not_listed
          or sddc_pve:pmxcfs_down and on (cluster, node) sddc_pve:scrape_missed

      - alert: PveFilesDown
        # The other nodes do not notice this, because corosync keeps running.
        expr: sddc_pve:pmxcfs_down
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "/etc/pve is not mounted on {{ $labels.node }}: its guests cannot be changed or started"
          description: >-
            Check "systemctl status pve-cluster" on the node. Run "ansible-playbook -i hosts.ini sddc.pve.recover" for instructions.

      # Excludes failures that another alert covers (such as an expiring certificate), certificates that Proxmox VE will renew, and HA and
      # replication failures while a node is away.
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
          unless on (cluster, check) (sddc_pve_check_failed{check=~"ha-.*|config-current|replication-fresh"} and on (cluster) sddc_pve:node_awaited)
          unless on (cluster, node, check) (sddc_pve_check_failed{check="zfs-pools"} and on (cluster, node) sddc_pve_zfs_pool_suspended)
          or sddc_pve:check_failing and on (cluster, node) sddc_pve:scrape_missed

      # The time at which the first node reported the failure.
      - record: sddc_pve:check_failing_since
        expr: >-
          sddc_pve:check_failing_since and on (cluster, check) sddc_pve:check_failing
          or on (cluster, check) max by (cluster, check) (sddc_pve:check_failing) * time()

      - alert: PveCheckFailed
        # Fires three minutes after the first failure. The nodes run their checks at different times, so all nodes that fail within the
        # first two minutes are reported together.
        expr: sddc_pve:check_failing and on (cluster, check) time() - sddc_pve:check_failing_since >= 120
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $of := printf "{cluster=%q,check=%q}" $labels.cluster $labels.check -}}
            {{ range $i, $one := query (printf "sddc_pve_check_failed%s == 1" $of) | sortByLabel "node" }}
            {{- if $i }}, {{ end }}{{ $one.Labels.node }}{{ end }}:
            {{- with query (printf "sddc_pve_finding%s" $of) | sortByLabel "node" }} {{ (first .).Labels.finding }}
            {{- else }} the {{ $labels.check }} check is failing{{ end }}
          description: >-
            {{ with query (printf "sddc_pve_finding{cluster=%q,check=%q,hint!=\"\"}" $labels.cluster $labels.check) | sortByLabel "node" -}}
            Remedy: {{ (first .).Labels.hint }}. {{ end -}}
            Run "ansible-playbook -i hosts.ini sddc.pve.check" for details.
            To accept this finding, add {{ $labels.check }} to pve_ignore_checks.

      - record: sddc_pve:root_full
        expr: >-
          min by (cluster, node) (node_filesystem_avail_bytes{job="sddc_pve", mountpoint="/"}
          / node_filesystem_size_bytes{job="sddc_pve", mountpoint="/"}) < 0.05
          or sddc_pve:root_full and on (cluster, node) sddc_pve:scrape_missed

      - alert: PveRootFull
        expr: sddc_pve:root_full
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The root file system of {{ $labels.node }} is almost full: {{ $value | humanizePercentage }} free"
          description: Free up space, for example in /var/log or /var/lib/vz, or with "apt-get clean". A node with a full disk drops out of its cluster.

      - alert: PveZfsPoolSuspended
        expr: max by (cluster, node, pool) (last_over_time(sddc_pve_zfs_pool_suspended[2m]))
        labels: {severity: critical}
        annotations:
          summary: "ZFS pool {{ $labels.pool }} on {{ $labels.node }} is suspended: its guests hang, and HA does not move them"
          description: Reconnect the pool's disks and run "zpool clear {{ $labels.pool }}", or power the node off.

      - alert: PveGuestsUnprotected
        # The cause usually has an alert of its own, which fires first. A node is expected to be missing during its maintenance.
        expr: >-
          max by (cluster) (last_over_time(sddc_pve_unprotected[5m])) unless on (cluster) max_over_time(sddc_pve:node_in_maintenance[10m])
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $all := query (printf "last_over_time(sddc_pve_unprotected{cluster=%q}[5m])" $labels.cluster) | sortByLabel "node" -}}
            HA guests have been unprotected for an hour{{ with $all }}: {{ (first .).Labels.finding }}{{ end }}
          description: >-
            {{ with query (printf "last_over_time(sddc_pve_unprotected{cluster=%q}[5m])" $labels.cluster) | sortByLabel "node" -}}
            Remedy: {{ (first .).Labels.hint }}. {{ end -}}
            Run "ansible-playbook -i hosts.ini sddc.pve.check" for details.

      - record: sddc_pve:bond_degraded
        expr: >-
          node_bonding_slaves{job="sddc_pve"} - node_bonding_active > 0 unless on (cluster, node) sddc_pve:node_away
          or sddc_pve:bond_degraded and on (cluster, node) sddc_pve:scrape_missed

      - alert: PveBondDegraded
        expr: sddc_pve:bond_degraded
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.master }} on {{ $labels.node }} is degraded: a NIC or cable is down"
          description: Run "ip -brief link show master {{ $labels.master }}" on that node to see which interface is down.
