---
# The output is hidden, because the command may contain a password.
- name: Start the machines
  ansible.builtin.command:
    cmd: "{{ pve_install_trigger }}"
  delegate_to: "{{ __pve_provisioner }}"
  register: __pve_started
  changed_when: true
  failed_when: false
  no_log: true
  when:
    - pve_install_trigger is defined
    - __pve_name in __pve_provision.armed

- name: Check that the machines were started
  ansible.builtin.assert:
    that: __pve_started.rc | default(0) == 0
    fail_msg: >-
      the command in pve_install_trigger exited with {{ __pve_started.rc | default('no exit status') }}:
      {{ __pve_started.stderr | default(__pve_started.msg | default(''), true) }}. {{ __pve_name }} will still be installed if you start its
      machine within {{ (pve_install_start_timeout | int / 60) | round(0, 'ceil') | int }} min
    quiet: true
  when: __pve_started is not skipped

- name: Show which machines to start
  ansible.builtin.debug:
    msg: "start these machines now and boot them into the installer: {{ __pve_provision.armed | join(', ') }}"
  run_once: true
  when:
    - pve_install_trigger is not defined
    - __pve_provision.armed | length > 0

- name: Wait until the nodes are installed
  ansible.builtin.include_tasks: watch.yml
  when: __pve_awaited | length > 0

- name: Check that the node is installed
  ansible.builtin.assert:
    that: __pve_provisioned.status == 'ready'
    fail_msg: >-
      {{ __pve_name }} is not {{ 'ready' if __pve_provisioned.is_installed else 'installed' }}: {{ __pve_provisioned.detail }}.
      {{ __pve_next_step }}
    quiet: true
  when: __pve_is_reinstalled | bool

- name: Record the host keys that the machines reported
  ansible.builtin.known_hosts:
    path: "{{ pve_known_hosts }}"
    name: "{{ __pve_known_hosts_name }}"
    key: "{{ __pve_known_hosts_name }} {{ item.split()[:2] | join(' ') }}"
  loop: "{{ __pve_provisioned.host_keys | default([]) }}"
  loop_control:
    label: "{{ item.split() | first }}"
  when: __pve_provisioned.status == 'ready'
  delegate_to: localhost
  connection: local
  # All hosts write to the same file.
  throttle: 1
  vars:
    # These are variables rather than keywords, because the nodes' inventory variables would override a keyword.
    ansible_become: false
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
  register: __pve_provision_host_keys

- name: Log in with the new root password
  ansible.builtin.set_fact:
    ansible_password: "{{ pve_install_password }}"
  no_log: true
  when:
    - __pve_is_reinstalled | bool
    - pve_install_password is defined
    - ansible_password is defined or (pve_install_ssh_keys or __pve_own_keys) | length == 0

- name: Connect to the new nodes with their reported host keys
  sddc.pve.pve_cluster_info:
  register: __pve_info
  vars:
    ansible_ssh_args: "{{ __pve_strict_ssh }}"
  when: __pve_is_reinstalled | bool

- name: Check that the new nodes run Proxmox VE
  ansible.builtin.assert:
    that: __pve_info.info.version is not none
    fail_msg: "{{ __pve_name }} is reachable, but Proxmox VE is not installed on it"
    quiet: true
  when: __pve_is_reinstalled | bool

# If other people could read the installation medium, the answer file contained a placeholder hash with no known password.
- name: Check whether root has a password
  ansible.builtin.command:
    argv: [grep, -q, '^root:[$]6[$]sddc[.]pve[$]', /etc/shadow]
  register: __pve_has_no_password
  changed_when: false
  failed_when: __pve_has_no_password.rc > 1
  when: __pve_is_reinstalled | bool

- name: Set the root password
  ansible.builtin.command:
    argv: "{{ ['chpasswd'] + (['--encrypted'] if pve_install_password_hash is defined else []) }}"
    stdin: "root:{{ pve_install_password_hash | default(__pve_root_password) }}"
  changed_when: true
  no_log: true
  vars:
    ansible_ssh_args: "{{ __pve_strict_ssh }}"
  when:
    - __pve_is_reinstalled | bool
    - __pve_has_no_password.rc == 0
  register: __pve_provision_password

- name: Configure the network on the new nodes
  ansible.builtin.include_role:
    name: sddc.pve.network
  when:
    - __pve_is_reinstalled | bool
    - pve_networks | length > 0

- name: Run the post-install script unless this version has already run
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: post_install
  when:
    - __pve_is_reinstalled | bool
    - pve_post_install_script is defined
