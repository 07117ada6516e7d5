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
__pve_own_keys: >-
  {%- set keys = [] -%}
  {%- set file = ansible_ssh_private_key_file | default(ansible_private_key_file | default('~/.ssh/id_*')) -%}
  {%- for path in lookup('ansible.builtin.fileglob', file ~ '.pub', wantlist=true) -%}
  {%-   set _ = keys.append(lookup('ansible.builtin.file', path)) -%}
  {%- endfor -%}
  {{ keys }}

# All nodes with what was found on them, and how they are to be installed.
__pve_machines: >-
  {%- set machines = [] -%}
  {%- for node in __pve_nodes_with_info -%}
  {%-   set of = hostvars[node.host] -%}
  {%-   set known = node | dict2items | selectattr('key', 'in', ['name', 'address', 'host', 'info']) | items2dict -%}
  {%-   set ceph = of.__pve_ceph.ceph | default({}) -%}
  {%-   set _ = machines.append(of.__pve_install_of | default({}) | combine(known, {'ceph': ceph} if ceph else {})) -%}
  {%- endfor -%}
  {{ machines }}

__pve_medium_lines:
  - "prepare the installation medium on {{ __pve_provisioner }}, from the ISO of Proxmox VE:"
  - "{{ __pve_provision.prepare }}"
  - "progress: {{ __pve_provision.url }}/api/status"
__pve_network_boot_lines: >-
  {{ ['machines that boot from the network by iPXE: chain ' ~ __pve_provision.url ~ '/boot/${net0/mac}']
  if pve_install_medium is defined else [] }}

# What to do about a node that is not ready.
__pve_next_step: >-
  {{ 'Run provision.yml again to wait for it once more: that wipes nothing. With pve_reinstall_again=true, it is reinstalled'
  if __pve_provisioned.is_installed else 'Run provision.yml with its name to try again' }}

# Nodes that are waited for: not those whose machines could not be started.
__pve_awaited: >-
  {%- set names = [] -%}
  {%- for name in __pve_provision.armed + __pve_provision.running + __pve_provision.installed
          if __pve_host_of[name] in ansible_play_hosts -%}
  {%-   set _ = names.append(name) -%}
  {%- endfor -%}
  {{ names }}

# What became of this node.
__pve_provisioned: "{{ __pve_progress.nodes | selectattr('name', 'equalto', __pve_name) | first | default({}) }}"

# Host keys of the nodes by the names under which ssh looks for them.
__pve_reported_keys: >-
  {%- set keys = [] -%}
  {%- for host in ansible_play_hosts -%}
  {%-   set of = hostvars[host] -%}
  {%-   set address = of.ansible_host | default(host) -%}
  {%-   set port = of.ansible_port | default(22) | int -%}
  {%-   set name = address if port == 22 else '[' ~ address ~ ']:' ~ port -%}
  {%-   for node in (__pve_progress | default({})).nodes | default([]) if node.status == 'ready' and __pve_host_of[node.name] == host -%}
  {%-     for key in node.host_keys -%}
  {%-       set _ = keys.append({'name': name, 'key': name ~ ' ' ~ key.split()[:2] | join(' ')}) -%}
  {%-     endfor -%}
  {%-   endfor -%}
  {%- endfor -%}
  {{ keys }}

# ssh takes the first word of each kind, so these go before yours.
__pve_strict_ssh: >-
  -o {{ ('UserKnownHostsFile="' ~ pve_known_hosts ~ '"') | quote }} -o GlobalKnownHostsFile=/dev/null -o StrictHostKeyChecking=yes
  -o ControlMaster=no -o ControlPath=none
  {{ __pve_ssh_args_of }}

# By what Ansible logs in to the node. Where nothing says it, ssh's own configuration does.
__pve_login: >-
  {{ ansible_user | default(ansible_ssh_user)
  | default(lookup('ansible.builtin.config', 'remote_user', plugin_type='connection', plugin_name='ssh')) }}
