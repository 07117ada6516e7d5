---
# The variables that the monitoring hosts inherit from the first node.
__pve_first_node: "{{ groups[pve_group] | first }}"
__pve_inherited_variables:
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

__pve_restriction_file: /etc/systemd/system/prometheus-node-exporter.service.d/sddc-pve.conf
__pve_has_restriction: "{{ __pve_restriction.rc == 0 }}"
# Whether the exporter was installed before this role first ran. Such an exporter is never removed.
__pve_exporter_is_foreign: "{{ 'was there before' in __pve_restriction.stdout if __pve_has_restriction else __pve_exporter.stat.exists }}"
# The addresses of the monitoring hosts.
__pve_monitor_addresses: "{{ groups.monitoring | default([]) | sddc.pve.collect(hostvars, ['pve_address', 'ansible_host', 'inventory_hostname']) }}"
# The addresses allowed to scrape the nodes. pve_monitoring_from may also be a comma-separated string. Treating that as one invalid address
# would lock out the current clients.
__pve_scrapers: >-
  {{ [pve_monitoring_from | default([])] | flatten | join(',') | split(',') | map('trim') | select | list + __pve_monitor_addresses.values() | list }}

# The resolved inventory, taken from the first node that responded, and the nodes as scrape targets for a Prometheus outside the cluster.
__pve_resolved_inventory: >-
  {{ groups[pve_group] | map('extract', hostvars) | selectattr('__pve_inventory', 'defined') | map(attribute='__pve_inventory') | first }}
__pve_targets: "{{ __pve_resolved_inventory.nodes }}"
# Selects the nodes for which Prometheus has recent cluster metrics, using this role's recording rule. The pseudo-node "Ceph" stands for any
# Ceph manager that responds.
__pve_monitored_query: >-
  sddc_pve:last_look_age_seconds{job="sddc_pve"} < 300 or label_replace(up{job="ceph"} == 1, "node", "Ceph", "", "")
__pve_unmonitored: >-
  {{ (__pve_targets | map(attribute='name') | list + (['Ceph'] if __pve_ceph_managers else []))
  | difference((__pve_monitored.json | default({}, true)).data.result | default([]) | map(attribute='metric.node') | list) }}
# The scrape errors that Prometheus reports.
__pve_scrape_errors: >-
  {{ (__pve_active_targets.json | default({'data': {'activeTargets': []}}, true)).data.activeTargets
  | rejectattr('lastError', 'equalto', '') | map(attribute='lastError') | unique | join('; ') }}
# The Alertmanager configuration, and any problems with the variables that it is built from.
__pve_alerting: >-
  {{ {'mail': pve_monitoring_mail, 'smarthost': pve_monitoring_smarthost, 'sender': pve_monitoring_sender, 'login': pve_monitoring_login,
  'password': pve_monitoring_password, 'webhook': pve_monitoring_webhook, 'ignore': pve_validate_ignore,
  'accepted': query('sddc.pve.ignored', 'alerts'),
  'version': __pve_monitoring_host.stdout | default('') | regex_search('(?m)(?<=^version ).*') | default('', true),
  'host': __pve_monitoring_host.stdout | default('') | regex_search('(?m)(?<=^host ).*') | default('', true)} | sddc.pve.alertmanager }}
__pve_marker: "# Written by sddc.pve"
# The marker that also records which cluster the host monitors. Earlier releases wrote the marker without a cluster name.
__pve_cluster_marker: "{{ __pve_marker }} for {{ cluster_name }}"
# The markers of a configuration that may be replaced, one per line. If cluster_name is not set, release 1.1.0 recorded the default name.
__pve_own_markers: "{{ __pve_cluster_marker }}\n{{ __pve_marker }}{{ ' for sddc-cluster' if cluster_name == __pve_cluster_name | default(none) else '' }}"
# An IPv6 address is accepted with or without brackets.
__pve_listen: "{{ '[' ~ pve_monitoring_listen ~ ']' if ':' in pve_monitoring_listen and '[' not in pve_monitoring_listen else pve_monitoring_listen }}"
# The address at which Prometheus and Alertmanager are reachable from their own host.
__pve_api: "{{ {'0.0.0.0': '127.0.0.1', '[::]': '[::1]'}.get(__pve_listen, __pve_listen) }}"

# Whether Prometheus and Alertmanager are installed. Check mode does not install them.
__pve_has_servers: "{{ not (ansible_check_mode and (__pve_packages_installed is changed or __pve_packages_retry is changed)) }}"

# The delivery status of the test alert.
__pve_delivery: "{{ __pve_alerting.ways | sddc.pve.delivery(__pve_sent_before.content, __pve_sent.content | default('')) }}"

# The nodes that run a Ceph manager, each with the port of the manager's exporter.
__pve_ceph_managers: "{{ __pve_resolved_inventory.host_of | sddc.pve.collect(hostvars, '__pve_metrics.ceph_port') }}"
