---
# What the monitoring hosts have in common with the nodes.
__pve_first: "{{ groups[pve_group] | first }}"
__pve_shared:
  - cluster_name
  - pve_monitoring_state
  - pve_monitoring_interval
  - pve_monitoring_retention
  - pve_monitoring_mail
  - pve_monitoring_smarthost
  - pve_monitoring_sender
  - pve_monitoring_login
  - pve_monitoring_password
  - pve_monitoring_webhook
  - pve_validate_ignore
  - pve_monitoring_listen

__pve_exporter_limit: /etc/systemd/system/prometheus-node-exporter.service.d/sddc-pve.conf
__pve_has_limit: "{{ __pve_limit.rc == 0 }}"
# Whether somebody had the exporter before this collection came, who keeps it.
__pve_exporter_is_foreign: "{{ 'was there before' in __pve_limit.stdout if __pve_has_limit else __pve_exporter.stat.exists }}"
# Hosts that ask the nodes, by their addresses.
__pve_monitor_addresses: "{{ groups.monitoring | default([]) | sddc.pve.collect(hostvars, ['pve_address', 'ansible_host', 'inventory_hostname']) }}"
# As text it may be several, too: one wrong address would lock out who may ask today.
__pve_scrapers: >-
  {{ [pve_monitoring_from | default([])] | flatten | join(',') | split(',') | map('trim') | select | list + __pve_monitor_addresses.values() | list }}

# What the nodes said of the inventory, whichever of them answered, and the nodes as a Prometheus outside of the cluster asks them.
__pve_read: >-
  {{ groups[pve_group] | map('extract', hostvars) | selectattr('__pve_inventory', 'defined') | map(attribute='__pve_inventory') | first }}
__pve_targets: "{{ __pve_read.nodes }}"
# Of which nodes our own Prometheus knows what they say of their cluster, by our own rules; "Ceph" is a manager of it that answers.
__pve_watched_query: >-
  sddc_pve:last_look_age_seconds{job="sddc_pve"} < 300 or label_replace(up{job="ceph"} == 1, "node", "Ceph", "", "")
__pve_unwatched: >-
  {{ (__pve_targets | map(attribute='name') | list + (['Ceph'] if __pve_ceph_managers else []))
  | difference((__pve_watched.json | default({}, true)).data.result | default([]) | map(attribute='metric.node') | list) }}
# What Prometheus says of them.
__pve_unwatched_reasons: >-
  {{ (__pve_asked_targets.json | default({'data': {'activeTargets': []}}, true)).data.activeTargets
  | rejectattr('lastError', 'equalto', '') | map(attribute='lastError') | unique | join('; ') }}
# How Alertmanager tells somebody, and what of the variables can't be understood.
__pve_alerting: >-
  {{ {'mail': pve_monitoring_mail, 'smarthost': pve_monitoring_smarthost, 'sender': pve_monitoring_sender, 'login': pve_monitoring_login,
  'password': pve_monitoring_password, 'webhook': pve_monitoring_webhook, 'ignore': pve_validate_ignore,
  'version': __pve_monitoring_host.stdout | default('') | regex_search('(?m)(?<=^version ).*') | default('', true),
  'host': __pve_monitoring_host.stdout | default('') | regex_search('(?m)(?<=^host ).*') | default('', true)} | sddc.pve.alertmanager }}
__pve_mark: "# Written by sddc.pve"
# Of the cluster that a host watches. Earlier versions named none.
__pve_mark_of_cluster: "{{ __pve_mark }} for {{ cluster_name }}"
# An IPv6 address may come with its brackets or without.
__pve_listen: "{{ '[' ~ pve_monitoring_listen ~ ']' if ':' in pve_monitoring_listen and '[' not in pve_monitoring_listen else pve_monitoring_listen }}"
# Where the two answer on their own host.
__pve_api: "{{ {'0.0.0.0': '127.0.0.1', '[::]': '[::1]'}.get(__pve_listen, __pve_listen) }}"

# What came of the test alert.
__pve_delivery: "{{ __pve_alerting.ways | sddc.pve.delivery(__pve_sent_before.content, __pve_sent.content | default('')) }}"

# Nodes with a manager of Ceph, and the port of its exporter.
__pve_ceph_managers: "{{ __pve_read.host_of | sddc.pve.collect(hostvars, '__pve_metrics.ceph_port') }}"
