---
- name: Remove the old address and change the gateway of {{ __pve_current_host }}
  sddc.pve.pve_network:
    cluster_name: "{{ cluster_name }}"
    interfaces: "{{ __pve_move.interfaces.new_only }}"
    undo_after: "{{ pve_network_undo_after }}"
    audit: "{{ pve_audit }}"
  when: inventory_hostname == __pve_current_host
