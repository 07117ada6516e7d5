---
# A machine without an operating system is unreachable. A reachable machine is inspected, because it may be in use.
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true
    __pve_fallback_host: "{{ __pve_provisioner }}"
    # The cluster role decides which cluster the new nodes join.
    __pve_finds_cluster_name: false

- name: Check whether the nodes to install have Ceph
  sddc.pve.pve_ceph_info:
  register: __pve_ceph
  when:
    - __pve_is_reinstalled | bool
    - __pve_info.info.version | default(none) is not none

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_may_be_offline: true
    __pve_reason: >-
      Only the other members can confirm whether an offline node is a member. Run the playbook without --limit, and select the nodes with
      pve_reinstall
  when: __pve_reinstall | length > 0

- name: Check that Ansible can log in after the installation
  ansible.builtin.assert:
    that: __pve_login in ['root', '', none]
    fail_msg: >-
      nothing was changed: Ansible logs in to {{ inventory_hostname }} as {{ __pve_login }}, but a freshly installed node has only the root
      account. Run the playbook with -e ansible_user=root, or set ansible_user=root for the nodes' group
    quiet: true
  when: __pve_is_reinstalled | bool
  any_errors_fatal: true

- name: Read the installation settings of each node
  ansible.builtin.set_fact:
    __pve_install_of: "{{ __pve_install }}"
    __pve_ssh_args_of: >-
      {{ ansible_ssh_args | default(lookup('ansible.builtin.config', 'ssh_args', plugin_type='connection', plugin_name='ssh')) }}
  no_log: true
  any_errors_fatal: true

- name: Start the answer service for the specified nodes
  sddc.pve.pve_provision:
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_machines }}"
    reinstall: "{{ __pve_reinstall }}"
    again: "{{ pve_reinstall_again }}"
    address: "{{ hostvars[__pve_provisioner].pve_address | default(omit) }}"
    http_port: "{{ pve_provision_http_port }}"
    https_port: "{{ pve_provision_https_port }}"
    medium: "{{ pve_install_medium | default(omit) }}"
    installer_token: "{{ pve_install_token }}"
    start_timeout: "{{ pve_install_start_timeout }}"
    install_timeout: "{{ pve_install_timeout }}"
    boot_timeout: "{{ pve_install_boot_timeout }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_provisioner }}"
  run_once: true
  register: __pve_provision
  any_errors_fatal: true

- name: Show how to prepare the installation medium
  ansible.builtin.debug:
    msg: "{{ __pve_lines | join('\n') if __pve_is_yaml else __pve_lines }}"
  run_once: true
  # In check mode the service may not exist yet, and then there is no certificate to prepare the medium with.
  when: __pve_provision.prepare is defined
  vars:
    __pve_lines: "{{ lookup('sddc.pve.copyable', __pve_medium_lines + __pve_network_boot_lines) }}"

- name: Show the cancelled installations
  ansible.builtin.debug:
    msg: "these nodes will not be installed, because they are no longer listed in pve_reinstall: {{ __pve_provision.disarmed | join(', ') }}"
  run_once: true
  when: __pve_provision.disarmed | length > 0

- name: Report that no nodes are specified
  ansible.builtin.debug:
    msg: no nodes are specified, so no machine is installed and no disk is wiped. Specify the nodes, for example with -e pve_reinstall=node1,node2
  run_once: true
  when: __pve_reinstall | length == 0

- name: Install and configure the nodes
  ansible.builtin.include_tasks: await.yml
  when:
    - __pve_reinstall | length > 0
    - not ansible_check_mode
