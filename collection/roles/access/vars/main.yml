---
# A member with quorum where there is one.
__pve_access_states: "{{ __pve_answering | sddc.pve.collect(hostvars, '__pve_info.info.state') | dict2items }}"
__pve_access_member: >-
  {{ (__pve_access_states | selectattr('value', 'equalto', 'member') + __pve_access_states)
  | map(attribute='key') | first | default(inventory_hostname) }}
__pve_access_path: "{{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), pve_access_directory | expanduser, cluster_name] | path_join }}"
__pve_access_names: "{{ pve_access_logins | selectattr('name', 'defined') | map(attribute='name') | map('string') | list }}"
# A list may be a text with commas.
__pve_access_revoked: "{{ [pve_access_revoke] | flatten | join(',') | split(',') | map('trim') | list }}"
