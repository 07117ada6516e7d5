---
__pve_access_member: "{{ __pve_answering | first }}"
__pve_access_files: "{{ [pve_access_directory | expanduser, cluster_name] | path_join }}"
__pve_access_path: "{{ [lookup('ansible.builtin.env', 'PWD'), __pve_access_files] | path_join }}"
