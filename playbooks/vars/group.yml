---
# The inventory group of the nodes, for use in a play's `hosts`. pve_group (from -e or the inventory) is read from hostvars, because in
# `hosts` a role default would take the place of the inventory's value. If the inventory has several clusters, the hosts selected by --limit
# determine which one is used.
__pve_groups: >-
  {%- set limit = [] -%}
  {%- for part in (ansible_limit | default('all', true)).split(',') -%}
  {%-   set path = [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), part[1:]] | path_join -%}
  {%-   set _ = limit.extend(lookup('ansible.builtin.file', path).splitlines() if part[:1] == '@' else [part]) -%}
  {%- endfor -%}
  {%- set limited = lookup('ansible.builtin.inventory_hostnames', limit | join(','), wantlist=true) -%}
  {%- set node_groups = [] -%}
  {%- for hosts in [limited, groups.all] if node_groups | length == 0 -%}
  {%-   set _ = node_groups.extend(hosts | map('extract', hostvars) | selectattr('pve_group', 'defined') | map(attribute='pve_group') | unique) -%}
  {%- endfor -%}
  {{ node_groups }}
__pve_group: "{{ __pve_groups | first | default('proxmox_nodes') }}"

# Makes the action plugin record what each module reports, for the summary at the end of the playbook.
__pve_records_results: true

# For provision.yml: whether to manage the installation service. deploy.yml starts it only if pve_reinstall lists hosts.
__pve_installer_wanted: >-
  {{ pve_reinstall | default('', true) | length > 0 or not __pve_is_deploying | default(false) and
  (groups[pve_provision_group | default('provisioner')] | default([]) | length > 0 or pve_provision_state | default('') == 'absent' or
  groups[__pve_group] | sddc.pve.collect(hostvars, 'pve_install_mac') | length > 0 or
  groups[__pve_group] | sddc.pve.collect(hostvars, 'pve_install_serial') | length > 0) }}
# Whether a host still lacks Proxmox VE because check mode installs nothing.
__pve_is_still_debian: >-
  {{ ansible_check_mode and false in (groups[__pve_group] | sddc.pve.collect(hostvars, '__pve_debian.is_installed')).values() }}

# For deploy.yml: its comparison of the cluster with the inventory, and whether any host requests each optional part.
__pve_deployment: "{{ (groups[__pve_group] | sddc.pve.collect(hostvars, '__pve_comparison_with_inventory')).values() | first | default({}) }}"
__pve_fails_on_drift: "{{ (groups[__pve_group] | default([]) | sddc.pve.collect(hostvars, 'pve_fail_on_drift')).values() | map('bool') is any }}"
__pve_admin_wanted: "{{ groups[__pve_group] | sddc.pve.collect(hostvars, 'pve_admin_state') | length > 0 }}"
# The requested state of the quorum device, which is empty if the inventory does not mention one.
__pve_qdevice_state: >-
  {{ (groups[__pve_group] | sddc.pve.collect(hostvars, 'pve_qdevice_state')).values() | first | default('present' if
  groups[__pve_group] | sddc.pve.collect(hostvars, 'pve_qdevice_host') or
  groups[(groups[__pve_group] | sddc.pve.collect(hostvars, 'pve_qdevice_group')).values() | first | default('qnetd')] | default([]) else '') }}
__pve_qdevice_applies: >-
  {{ __pve_qdevice_state not in ['', 'present'] or
  __pve_qdevice_state == 'present' and __pve_deployment.needs_qdevice | default(false) and not __pve_deployment.unchecked }}
__pve_ceph_wanted: >-
  {{ groups.all | sddc.pve.collect(hostvars, 'pve_ceph_osds') | length > 0 or __pve_deployment.has_ceph | default(false) and
  groups[__pve_group] | sddc.pve.collect(hostvars, ['pve_ceph_pools', 'pve_ceph_filesystem', 'pve_ceph_monitors', 'pve_ceph_managers',
  'pve_ceph_metadata_servers']) | length > 0 }}
__pve_zfs_wanted: "{{ groups.all | sddc.pve.collect(hostvars, ['pve_zfs_disks', 'pve_zfs_pool', 'pve_zfs_storage']) | length > 0 }}"
__pve_ha_wanted: >-
  {{ groups.all | sddc.pve.collect(hostvars, ['pve_ha_resources', 'pve_ha_rules', 'pve_ha_shutdown_policy', 'pve_ha_replicate']) | length > 0
  or __pve_deployment.has_waiting_node | default(false) }}
__pve_metrics_wanted: "{{ groups.all | sddc.pve.collect(hostvars, 'pve_monitoring_from') | length > 0 }}"
__pve_access_wanted: "{{ groups.all | sddc.pve.collect(hostvars, 'pve_access_logins') | length > 0 }}"
__pve_datacenter_wanted: >-
  {{ groups.all | sddc.pve.collect(hostvars, ['pve_migration_network', 'pve_notification_mail', 'pve_backup_storage', 'pve_api_address']) | dict2items
  | selectattr('value') | list | length > 0 }}
# Whether the cluster is ready for those parts. Check mode neither forms it nor adds nodes.
__pve_has_cluster: "{{ __pve_deployment.has_cluster | default(false) and not (ansible_check_mode and __pve_deployment.joining) }}"
# Whether the preview of HA would miss the vote or the storage that a real run has added by then.
__pve_ha_must_wait: >-
  {{ ansible_check_mode and __pve_has_cluster and
  (__pve_qdevice_applies and __pve_qdevice_state == 'present' and not __pve_deployment.has_qdevice or
  (groups[__pve_group] | sddc.pve.collect(hostvars, '__pve_zfs_plan.did')).values() is any or
  (groups[__pve_group] | sddc.pve.collect(hostvars, '__pve_ceph_plan.steps')).values() is any or
  (groups[__pve_group] | sddc.pve.collect(hostvars, '__pve_ceph_pool_changes.changed')).values() is any) }}
