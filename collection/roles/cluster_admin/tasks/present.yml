---
- name: Check the additional keys
  ansible.builtin.assert:
    that: __pve_admin_invalid_keys | length == 0
    fail_msg: >-
      pve_admin_keys contains {{ __pve_admin_invalid_keys | first | default('') | truncate(40) }}, which is not a public key: use the line
      from a .pub file, without leading options or line breaks. To convert a PuTTY key, run ssh-keygen -i -f FILE
    quiet: true
  any_errors_fatal: true
  vars:
    __pve_admin_invalid_keys: "{{ __pve_admin_extra_keys | reject('match', __pve_admin_key_pattern) }}"

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Read the CPU architecture
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", "platform"]
    filter: ansible_architecture
  register: __pve_admin_platform

- name: Install sudo
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: packages
  vars:
    __pve_packages: [sudo]

- name: Create the directories that only root can modify
  ansible.builtin.file:
    path: "{{ item.path }}"
    state: directory
    owner: root
    group: root
    mode: "{{ item.mode }}"
  loop:
    - {path: /usr/local/lib/sddc-pve/admin, mode: "0755"}
    - {path: /etc/sddc-pve, mode: "0700"}
    - {path: "{{ __pve_admin_directory }}", mode: "0700"}
    - {path: "{{ __pve_admin_home }}", mode: "0755"}
    - {path: "{{ __pve_admin_home }}/.ssh", mode: "0755"}
  register: __pve_admin_directories

- name: Install the pve binary
  ansible.builtin.copy:
    src: "{{ role_path }}/../../plugins/plugin_utils/_bin/{{ __pve_admin_platform.ansible_facts.ansible_architecture }}/pve"
    dest: "{{ __pve_admin_program }}"
    owner: root
    group: root
    mode: "0755"
  diff: false
  register: __pve_admin_binary

- name: Create the user
  ansible.builtin.user:
    name: "{{ pve_admin_user }}"
    comment: Admits nodes to the cluster
    system: true
    # This disables the password without locking the account, so sshd still accepts key logins.
    password: "*"
    # sshd runs a forced command through the user's shell.
    shell: /bin/sh
    home: "{{ __pve_admin_home }}"
    create_home: false
  register: __pve_admin_created

- name: Install the sudo rule
  ansible.builtin.template:
    src: sudoers.j2
    dest: "{{ __pve_admin_rule }}"
    owner: root
    group: root
    mode: "0440"
    validate: /usr/sbin/visudo -cf %s
  register: __pve_admin_sudoers

- name: Generate a key for each node
  ansible.builtin.user:
    name: root
    generate_ssh_key: true
    ssh_key_type: ed25519
    ssh_key_file: "{{ __pve_admin_directory }}/key"
    ssh_key_comment: "{{ pve_admin_user }} from {{ __pve_name }}"
  register: __pve_admin_key

- name: Authorise the keys of all nodes
  ansible.builtin.template:
    src: authorized_keys.j2
    dest: "{{ __pve_admin_home }}/.ssh/authorized_keys"
    owner: root
    group: root
    # sshd reads this file with the user's permissions.
    mode: "0644"
  register: __pve_admin_authorised

- name: Pin the host keys of all nodes
  ansible.builtin.template:
    src: known_hosts.j2
    dest: "{{ __pve_admin_directory }}/known_hosts"
    owner: root
    group: root
    mode: "0600"
  register: __pve_admin_pinned
