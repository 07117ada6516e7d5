---
# Replaces the keys of the Ceph daemons. The first node must have Ceph.
- name: Replace old Ceph keys
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Replace the keys of the Ceph daemons
      sddc.pve.pve_ceph_keys:
        cluster_name: "{{ cluster_name }}"
        step: daemons
      run_once: true
