---
__pve_access_path: "{{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), pve_access_directory | expanduser, cluster_name] | path_join }}"
__pve_access_names: "{{ pve_access_logins | selectattr('name', 'defined') | map(attribute='name') | map('string') | list }}"
# A list variable may also be given as a comma-separated string.
__pve_access_revoked: "{{ [pve_access_revoke] | flatten | join(',') | split(',') | map('trim') | list }}"
