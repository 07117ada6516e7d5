---
# The texts of the summary of deploy.yml.
__pve_joining: "{{ __pve_deployment.joining | join(', ') }}"
# What became of a part that the inventory requests.
__pve_applied: "{{ 'as specified in the inventory' if __pve_has_cluster else 'would be applied after the joins, and cannot be previewed until then' }}"

__pve_parts:
  - >-
    cluster: {{ 'none yet' if not __pve_deployment.has_cluster else
    cluster_name ~ ', which ' ~ __pve_joining ~ (' would join' if ansible_check_mode else ' did not join') if __pve_joining else cluster_name }}
  - >-
    quorum device: {{ 'not requested (no host in the qnetd group)' if not __pve_qdevice_state else
    __pve_applied if __pve_qdevice_applies else
    'not checked without ' ~ __pve_deployment.unchecked | join(', ') if __pve_deployment.needs_qdevice else
    'not needed with an odd number of nodes or votes' }}
  - "Ceph: {{ __pve_applied if __pve_ceph_wanted else 'not requested (pve_ceph_osds)' }}"
  - "ZFS: {{ __pve_applied if __pve_zfs_wanted else 'not requested (pve_zfs_disks)' }}"
  - >-
    high availability: {{ 'not requested (pve_ha_resources)' if not __pve_ha_wanted else
    'would be applied after the parts above, and cannot be previewed until then' if __pve_ha_must_wait else __pve_applied }}
  - >-
    monitoring: {{ 'not requested (no host in the monitoring group)' if not (groups.monitoring | default([]) or __pve_metrics_wanted) else
    __pve_applied if not __pve_has_cluster else groups.monitoring | default([]) | join(', ') or 'your own Prometheus' }}
  - "API tokens: {{ __pve_applied if __pve_access_wanted else 'not requested (pve_access_logins)' }}"
  - >-
    cluster-wide settings: {{ __pve_applied if __pve_datacenter_wanted else
    'not requested (pve_migration_network, pve_notification_mail, pve_backup_storage, pve_api_address)' }}

# The members whose network configuration differs from pve_networks, or cannot be compared with it.
__pve_network_comparisons: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_network_comparison.msg') }}"
__pve_networks_match: >-
  {{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_network_comparison.is_due') | dict2items | rejectattr('value') | map(attribute='key') }}

# The differences that deploy.yml leaves to other playbooks, because changing them interrupts the cluster.
__pve_differences: >-
  {{ __pve_deployment.differences
  + __pve_network_comparisons.items() | rejectattr('0', 'in', __pve_networks_match) | map('join', ' differs from pve_networks (')
    | map('regex_replace', '\Z', '): run sddc.pve.network') | list
  + groups[pve_group] | sddc.pve.collect(hostvars, 'pve_new_address')
    | map('regex_replace', '$', ' has pve_new_address: run sddc.pve.readdress, and then change the inventory as it says') | list
  + groups[pve_group] | sddc.pve.collect(hostvars, 'pve_new_name')
    | map('regex_replace', '$', ' has pve_new_name: run sddc.pve.rename, and then change the inventory as it says') | list }}
