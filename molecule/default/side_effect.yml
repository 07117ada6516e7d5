---
# Shows that the verification can fail, first with one link unplugged and then with corosync stopped on one node.
- name: Check that the verification detects a broken cluster
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    project: "{{ lookup('ansible.builtin.env', 'MOLECULE_PROJECT_DIRECTORY') }}"
    node: "{{ groups['proxmox_nodes'] | last }}"
    neighbour: "{{ groups['proxmox_nodes'] | first }}"
    # The number of connected links that the neighbour reports in a healthy cluster: two to every other node. An offline node is not listed
    # at all.
    all_links: "{{ 2 * ((groups['proxmox_nodes'] | length) - 1) }}"
  tasks:
    - name: Inject each fault, verify and repair
      ansible.builtin.include_tasks: tasks/fault.yml
      loop:
        - what: one link unplugged
          break: [cut, "{{ node }}", --link, "1"]
          repair: [heal, "{{ node }}", --link, "1"]
          failing_task: Check that every link to every other node is connected
        - what: corosync stopped on a node
          break: [exec, "{{ node }}", systemctl, stop, corosync]
          repair: [exec, "{{ node }}", systemctl, start, corosync]
          failing_task: Check that every node is a member and the cluster is quorate
      loop_control:
        loop_var: fault
        label: "{{ fault.what }}"
