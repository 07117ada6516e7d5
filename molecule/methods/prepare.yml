---
- name: Check that the nodes are not in a cluster
  ansible.builtin.import_playbook: ../default/prepare.yml

- name: Record the initial state of the nodes
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Create a directory for the initial state
      ansible.builtin.file:
        path: /root/before
        state: directory
        mode: "0700"

    - name: Save the password entries
      ansible.builtin.copy:
        src: /etc/shadow
        dest: /root/before/shadow
        remote_src: true
        mode: "0600"

    - name: List files, units and timers
      ansible.builtin.script: state.sh
      register: state
      changed_when: false

    - name: Save the list
      ansible.builtin.copy:
        content: "{{ state.stdout_lines | join('\n') }}\n"
        dest: /root/before/state
        mode: "0600"
