---
__pve_provisioner: "{{ (groups[pve_provision_group] | default([]) + ['no-provisioner']) | first }}"

# Names in a list, or separated by commas.
__pve_reinstall: >-
  {{ (pve_reinstall | default([]) | split(',') if pve_reinstall | default([]) is string else pve_reinstall | default([]))
  | map('trim') | select | list }}
__pve_is_reinstalled: "{{ inventory_hostname in __pve_reinstall or __pve_name in __pve_reinstall }}"

# This node as it is to be installed.
__pve_install:
  mac: "{{ pve_install_mac | default(none) }}"
  serial: "{{ pve_install_serial | default(none) }}"
  interface: "{{ pve_install_interface | default(none) }}"
  network: "{{ pve_install_network | default(none) }}"
  gateway: "{{ pve_install_gateway | default(none) }}"
  dns: "{{ pve_install_dns | default(none) }}"
  domain: "{{ pve_install_domain | default(none) }}"
  disks: "{{ pve_install_disks | default(none) }}"
  filesystem: "{{ pve_install_filesystem | default(none) }}"
  raid: "{{ pve_install_raid | default(none) }}"
  keyboard: "{{ pve_install_keyboard | default(none) }}"
  country: "{{ pve_install_country | default(none) }}"
  timezone: "{{ pve_install_timezone | default(none) }}"
  mail: "{{ pve_install_mail | default(pve_monitoring_mail | default(none, true)) }}"
  ssh_keys: "{{ pve_install_ssh_keys or __pve_own_keys }}"
  password_hash: "{{ pve_install_password_hash | default(none) }}"
  password: "{{ __pve_root_password }}"
  answer: "{{ __pve_answer }}"

# Root's password in plain text, if anybody has it: that by which Ansible logs in, unless there is another one.
__pve_root_password: "{{ pve_install_password | default(ansible_password | default(ansible_ssh_pass | default(none))) }}"

# An answer file: its text, or where it is.
__pve_answer: >-
  {{ none if not pve_install_answer | default('') else pve_install_answer if pve_install_answer is search('\n')
  else lookup('ansible.builtin.file', __pve_answer_path) }}

# By itself, Ansible looks for it in the collection only.
__pve_answer_path: >-
  {{ lookup('ansible.builtin.first_found', [pve_install_answer | expanduser], skip=true,
  paths=[lookup('ansible.builtin.env', 'PWD'), inventory_dir] | select | list) | default(pve_install_answer, true) }}

# Public keys that belong to who plays this.
__pve_own_key_files: "{{ ansible_ssh_private_key_file | default(ansible_private_key_file | default('~/.ssh/id_*')) }}.pub"
__pve_own_keys: "{{ query('ansible.builtin.file', *query('ansible.builtin.fileglob', __pve_own_key_files)) }}"

# All nodes with what was found on them, and how they are to be installed.
__pve_ordered: "{{ __pve_short_node_of | combine(groups[pve_group] | sddc.pve.collect(hostvars, '__pve_install_of'), recursive=true) }}"
__pve_inspected: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_ordered) }}"
__pve_machines: "{{ (groups[pve_group] | sddc.pve.collect(hostvars, '__pve_ceph.ceph', into=__pve_inspected)).values() | list }}"

__pve_medium_lines:
  - "prepare the installation medium on {{ __pve_provisioner }}, from the ISO of Proxmox VE:"
  - "{{ __pve_provision.prepare }}"
  - "progress: {{ __pve_provision.url }}/api/status"
__pve_network_boot_lines: >-
  {{ ['machines that boot from the network by iPXE: chain ' ~ __pve_provision.url ~ '/boot/${net0/mac}']
  if pve_install_medium is defined else [] }}

# What to do about a node that is not ready.
__pve_next_step: >-
  {{ 'Run sddc.pve.provision again to wait for it once more: that wipes nothing. With pve_reinstall_again=true, it is reinstalled'
  if __pve_provisioned.is_installed else 'Run sddc.pve.provision with its name to try again' }}

# Nodes that are waited for: not those whose machines could not be started.
__pve_awaited: >-
  {{ (__pve_provision.armed + __pve_provision.running + __pve_provision.installed)
  | select('in', ansible_play_hosts | map('extract', __pve_name_of) | list) | list }}

# What became of this node.
__pve_provisioned: "{{ __pve_progress.nodes | default([]) | selectattr('name', 'equalto', __pve_name) | first | default({}) }}"

# The name under which ssh looks for this node's host keys. In a delegated task, the plain variables are the other host's.
__pve_ssh_host: "{{ hostvars[inventory_hostname].ansible_host | default(inventory_hostname) }}"
__pve_ssh_port: "{{ hostvars[inventory_hostname].ansible_port | default(22) | int }}"
__pve_known_as: "{{ __pve_ssh_host if __pve_ssh_port == 22 else '[%s]:%s' | format(__pve_ssh_host, __pve_ssh_port) }}"

# ssh takes the first word of each kind, so these go before yours.
__pve_strict_ssh: >-
  -o {{ ('UserKnownHostsFile="' ~ pve_known_hosts ~ '"') | quote }} -o GlobalKnownHostsFile=/dev/null -o StrictHostKeyChecking=yes
  -o ControlMaster=no -o ControlPath=none
  {{ __pve_ssh_args_of }}

# By what Ansible logs in to the node. Where nothing says it, ssh's own configuration does.
__pve_login: >-
  {{ ansible_user | default(ansible_ssh_user)
  | default(lookup('ansible.builtin.config', 'remote_user', plugin_type='connection', plugin_name='ssh')) }}
