---
- name: Remove leftover nodes from earlier runs
  ansible.builtin.import_playbook: destroy.yml

- name: Create three freshly installed nodes
  ansible.builtin.import_playbook: sddc.pve.lab
  vars:
    pve_lab_cluster: false
    pve_lab_directory: "{{ lookup('ansible.builtin.env', 'MOLECULE_PROJECT_DIRECTORY') }}/target/lab{{ lookup('ansible.builtin.env', 'SDDC_PVE_LAB') }}"
    pve_lab_inventory: "{{ pve_lab_directory }}/inventory.ini"
