---
# The accepted findings, each as ID or ID:NODE.
__pve_accepted: "{{ query('sddc.pve.ignored', 'health', pve_validate_ignore | default([])) }}"

# Each host's result from tasks/validate.yml, in the format that pve_cluster_findings_info expects alongside __pve_hosts.
__pve_validations: "{{ groups[pve_group] | sddc.pve.collect(hostvars, '__pve_info', only=['checks', 'view', 'ok', 'msg']) }}"
# The host that compares the results: a quorate member, if there is one.
__pve_states: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info.state') | dict2items }}"
__pve_evaluating_host: "{{ (__pve_states | selectattr('value', 'equalto', 'member') + __pve_states) | map(attribute='key') | first | default('') }}"
