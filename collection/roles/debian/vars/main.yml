---
__pve_debian_arguments:
  cluster_name: "{{ cluster_name }}"
  name: "{{ pve_node_name | default(inventory_hostname) }}"
  domain: "{{ pve_install_domain | default(omit) }}"
  address: "{{ pve_address | default(omit) }}"
  mirror: "{{ pve_mirror }}"
  key: "{{ pve_mirror_key | default(omit) }}"
  key_checksum: "{{ pve_mirror_key_checksum | default(omit) }}"
  interfaces: "{{ pve_networks }}"
  first_bridge: "{{ __pve_bridge or omit }}"
  ignore: "{{ query('sddc.pve.ignored', 'debian', pve_debian_ignore, ['debian-unused'] if inventory_hostname in __pve_convert else []) }}"
  undo_after: "{{ pve_debian_undo_after }}"
  timeout: "{{ pve_debian_timeout }}"
  audit: "{{ pve_audit }}"

# A list variable may also be given as a comma-separated string.
__pve_bridge: "{{ [pve_bridges] | flatten | join(',') | split(',') | first | trim }}"
__pve_convert: "{{ [pve_convert] | flatten | join(',') | split(',') | map('trim') | list }}"
__pve_lacks_pve: "{{ not __pve_debian.is_installed | default(true) }}"
