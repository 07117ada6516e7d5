---
# The QNetd host in the inventory, and its address as the members know it.
__pve_qnetd: "{{ pve_qdevice_host | default((groups[pve_qdevice_group] | default([]) + ['']) | first) }}"
__pve_qnetd_vars: "{{ hostvars[__pve_qnetd] | default({}) }}"
__pve_qnetd_address: >-
  {{ pve_qdevice_address | default(__pve_qdevice_paused or
  __pve_qnetd_vars.pve_address | default(__pve_qnetd_vars.ansible_host | default(__pve_qnetd))) }}
# The address of a device that was taken out while nodes join or leave, and whether they need it now.
__pve_qdevice_paused: "{{ __pve_info.info.cluster.qdevice_paused | default('', true) }}"
__pve_qdevice_helps: "{{ __pve_info.info.cluster.nodes | length is even and __pve_info.info.cluster.nodes | sum(attribute='votes') is even }}"

# Nodes that the cluster lists, as this one knows, and those that this play reached.
__pve_qdevice_listed: "{{ (__pve_info.info.cluster | default({}, true)).nodes | default([]) | map(attribute='name') }}"
__pve_qdevice_host_of: >-
  {{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info.node') | dict2items | items2dict(key_name='value', value_name='key') }}

# What the members and the QNetd host would do.
__pve_qdevice_due: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_qdevice_look.done')).values() | flatten + __pve_qnetd_look.done }}"

# What the members ask the QNetd host to sign.
__pve_qdevice_requests: "{{ __pve_qdevice_host_of | sddc.pve.collect(hostvars, '__pve_qdevice_requested.request') }}"

# Members that did not come to their vote, and why.
__pve_qdevice_failed: >-
  {{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_qdevice_set_up') | dict2items | selectattr('value', 'failed') | map(attribute='key') }}
__pve_qdevice_failures: "{{ (__pve_qdevice_failed | sddc.pve.collect(hostvars, '__pve_qdevice_set_up.msg')).items() | map('join', ': ') }}"
