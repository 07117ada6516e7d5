---
- name: Verify
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    # A call that the lab does not model fails. A role that ignores that failure would behave differently on a real node.
    - name: Check that the lab models every call that the role made
      ansible.builtin.command:
        cmd: sort --unique /var/lib/pve-lab/not-modelled
      register: calls
      changed_when: false
      failed_when: calls.rc != 0 or calls.stdout != ""

    - name: Check that the node is a quorate member or standalone
      sddc.pve.pve_cluster_info:
      register: node
      failed_when: node.info.state not in ["member", "standalone"]

    # Add the checks for your role here.
