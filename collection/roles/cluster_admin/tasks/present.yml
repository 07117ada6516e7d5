---
- name: Check the additional keys
  ansible.builtin.assert:
    that: __pve_admin_strange | length == 0
    fail_msg: >-
      pve_admin_keys has {{ __pve_admin_strange | first | default('') | truncate(40) }}, which is not a public key: give the line of a .pub
      file, without options before it and without a line break in it. Convert a PuTTY key with ssh-keygen -i -f FILE
    quiet: true
  any_errors_fatal: true
  vars:
    __pve_admin_strange: "{{ __pve_admin_further_keys | reject('match', __pve_admin_key_form) }}"

- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Read the machine architecture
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

- name: Create the directories that only root may change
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

- name: Install the program
  ansible.builtin.copy:
    src: "{{ role_path }}/../../plugins/plugin_utils/_bin/{{ __pve_admin_platform.ansible_facts.ansible_architecture }}/pve"
    dest: "{{ __pve_admin_program }}"
    owner: root
    group: root
    mode: "0755"
  diff: false

- name: Create the user
  ansible.builtin.user:
    name: "{{ pve_admin_user }}"
    comment: Admits nodes to the cluster
    system: true
    # No password, and yet an account that sshd lets in.
    password: "*"
    # A forced command is run by the shell.
    shell: /bin/sh
    home: "{{ __pve_admin_home }}"
    create_home: false

- name: Install the sudo rule
  ansible.builtin.template:
    src: sudoers.j2
    dest: "{{ __pve_admin_rule }}"
    owner: root
    group: root
    mode: "0440"
    validate: /usr/sbin/visudo -cf %s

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
    # sshd reads it as the user.
    mode: "0644"

- name: Pin the host keys of all nodes
  ansible.builtin.template:
    src: known_hosts.j2
    dest: "{{ __pve_admin_directory }}/known_hosts"
    owner: root
    group: root
    mode: "0600"
