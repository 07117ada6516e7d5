---
# Set up whatever your role expects to find on the nodes.
- name: Prepare
  hosts: pve1
  gather_facts: false
  tasks:
    - name: Create a guest
      ansible.builtin.command:
        cmd: qm create 100 --name test --memory 64
        creates: /etc/pve/qemu-server/100.conf
