---
- name: Verify that check mode changed nothing
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: List files, units and timers again
      ansible.builtin.script: state.sh
      register: state
      changed_when: false

    - name: Read the saved list
      ansible.builtin.slurp:
        src: /root/before/state
      register: before

    - name: Check that the node is unchanged
      ansible.builtin.assert:
        that:
          - then | length > 100
          - then == state.stdout_lines
        fail_msg: "{{ ['removed:'] + then | difference(state.stdout_lines) + ['added:'] + state.stdout_lines | difference(then) }}"
        quiet: true
      vars:
        then: "{{ (before.content | b64decode).splitlines() }}"
