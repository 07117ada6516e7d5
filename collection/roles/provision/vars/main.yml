---
__pve_provisioner: "{{ (groups[pve_provision_group] | default([]) + ['no-provisioner']) | first }}"

# The nodes to install, given as a list or separated by commas.
__pve_reinstall: >-
  {{ (pve_reinstall | default([]) | split(',') if pve_reinstall | default([]) is string else pve_reinstall | default([]))
  | map('trim') | select | list }}
__pve_is_reinstalled: "{{ inventory_hostname in __pve_reinstall or __pve_name in __pve_reinstall }}"

# The installation settings of this node.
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

# The root password in plain text, if it is available. Defaults to the password that Ansible logs in with.
__pve_root_password: "{{ pve_install_password | default(ansible_password | default(ansible_ssh_pass | default(none))) }}"

# The text of the answer file. pve_install_answer is either the text itself or a path.
__pve_answer: >-
  {{ none if not pve_install_answer | default('') else pve_install_answer if pve_install_answer is search('\n')
  else lookup('ansible.builtin.file', __pve_answer_path) }}

# By default, Ansible would search for the file only inside the collection.
__pve_answer_path: >-
  {{ lookup('ansible.builtin.first_found', [pve_install_answer | expanduser], skip=true,
  paths=[lookup('ansible.builtin.env', 'PWD'), inventory_dir] | select | list) | default(pve_install_answer, true) }}

# The public keys of the user who runs the playbook.
__pve_own_key_files: "{{ ansible_ssh_private_key_file | default(ansible_private_key_file | default('~/.ssh/id_*')) }}.pub"
__pve_own_keys: "{{ query('ansible.builtin.file', *query('ansible.builtin.fileglob', __pve_own_key_files)) }}"

# All nodes, with their installation settings and gathered facts.
__pve_install_nodes: "{{ __pve_short_node_of | combine(groups[pve_group] | sddc.pve.collect(hostvars, '__pve_install_of'), recursive=true) }}"
__pve_inspected: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_install_nodes) }}"
__pve_machines: "{{ (groups[pve_group] | sddc.pve.collect(hostvars, '__pve_ceph.ceph', into=__pve_inspected)).values() | list }}"

__pve_medium_lines:
  - "prepare the installation medium from the Proxmox VE ISO on {{ __pve_provisioner }}:"
  - "{{ __pve_provision.prepare }}"
  - "progress: {{ __pve_provision.url }}/api/status"
__pve_network_boot_lines: >-
  {{ ['to boot machines from the network with iPXE: chain ' ~ __pve_provision.url ~ '/boot/${net0/mac}']
  if pve_install_medium is defined else [] }}

# The remedy that is shown for a node that is not ready.
__pve_next_step: >-
  {{ 'Run sddc.pve.provision again to keep waiting for the node. This wipes nothing unless you set pve_reinstall_again=true to reinstall it'
  if __pve_provisioned.is_installed else 'To try again, run sddc.pve.provision with the node in pve_reinstall' }}

# The nodes to wait for. Nodes whose machines could not be started are excluded.
__pve_awaited: >-
  {{ (__pve_provision.armed + __pve_provision.running + __pve_provision.installed)
  | select('in', ansible_play_hosts | map('extract', __pve_name_of) | list) | list }}

# The installation status of this node.
__pve_provisioned: "{{ __pve_progress.nodes | default([]) | selectattr('name', 'equalto', __pve_name) | first | default({}) }}"

# The name under which ssh looks up this node's host keys. hostvars is used because, in a delegated task, the plain variables belong to the
# delegated host.
__pve_ssh_host: "{{ hostvars[inventory_hostname].ansible_host | default(inventory_hostname) }}"
__pve_ssh_port: "{{ hostvars[inventory_hostname].ansible_port | default(22) | int }}"
__pve_known_hosts_name: "{{ __pve_ssh_host if __pve_ssh_port == 22 else '[%s]:%s' | format(__pve_ssh_host, __pve_ssh_port) }}"

# ssh uses the first value that it gets for each option, so these options precede the user's options.
__pve_strict_ssh: >-
  -o {{ ('UserKnownHostsFile="' ~ pve_known_hosts ~ '"') | quote }} -o GlobalKnownHostsFile=/dev/null -o StrictHostKeyChecking=yes
  -o ControlMaster=no -o ControlPath=none
  {{ __pve_ssh_args_of }}

# The user that Ansible logs in as. If it is not set, the ssh configuration determines the user.
__pve_login: >-
  {{ ansible_user | default(ansible_ssh_user)
  | default(lookup('ansible.builtin.config', 'remote_user', plugin_type='connection', plugin_name='ssh')) }}
