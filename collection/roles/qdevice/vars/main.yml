---
# Whether the device is set up in the middle of another change. The caller then validates the cluster when it has finished.
__pve_qdevice_is_step: false

# The inventory name of the QNetd host, and the address at which the members reach it.
__pve_qnetd: "{{ pve_qdevice_host | default((groups[pve_qdevice_group] | default([]) + ['']) | first) }}"
__pve_qnetd_vars: "{{ hostvars[__pve_qnetd] | default({}) }}"
__pve_qnetd_address: >-
  {{ pve_qdevice_address | default(__pve_qdevice_paused or
  __pve_qnetd_vars.pve_address | default(__pve_qnetd_vars.ansible_host | default(__pve_qnetd))) }}
# The address of a device that was temporarily removed while nodes join or leave, and whether the cluster still needs a device.
__pve_qdevice_paused: "{{ __pve_info.info.cluster.qdevice_paused | default('', true) }}"
__pve_qdevice_is_needed: "{{ __pve_info.info.cluster.nodes | length is even and __pve_info.info.cluster.nodes | sum(attribute='votes') is even }}"

# The cluster's nodes as reported by this node, and the inventory host of each node that this play reached.
__pve_qdevice_listed: "{{ (__pve_info.info.cluster | default({}, true)).nodes | default([]) | map(attribute='name') }}"
__pve_qdevice_host_of: >-
  {{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info.node') | dict2items | items2dict(key_name='value', value_name='key') }}

# Whether each host's cluster has a quorum device.
__pve_qdevice_states: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info.cluster.qdevice') }}"

# The changes that are pending on the members and the QNetd host.
__pve_qdevice_due: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_qdevice_check.done')).values() | flatten + __pve_qnetd_check.done }}"

# The members' certificate requests, which the QNetd host signs.
__pve_qdevice_requests: "{{ __pve_qdevice_host_of | sddc.pve.collect(hostvars, '__pve_qdevice_requested.request') }}"

# The members that did not get the device's vote, and their error messages.
__pve_qdevice_failed: >-
  {{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_qdevice_set_up') | dict2items | selectattr('value', 'failed') | map(attribute='key') }}
__pve_qdevice_failures: "{{ (__pve_qdevice_failed | sddc.pve.collect(hostvars, '__pve_qdevice_set_up.msg')).items() | map('join', ': ') }}"
