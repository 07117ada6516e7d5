---
- name: Load the inventory role's variables
  ansible.builtin.import_role:
    name: sddc.pve.inventory
    public: true

- name: Complete the inventory with the node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: read
  when: __pve_inventory.nodes is not defined

- name: Repair host keys and certificates
  sddc.pve.pve_cluster_trust:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    nodes: "{{ __pve_nodes_with_keys }}"
    renew_days: "{{ pve_trust_renew_days }}"
    timeout: "{{ pve_trust_timeout }}"
