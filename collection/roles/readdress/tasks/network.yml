---
- name: Change the addresses of {{ __pve_current_host }}
  sddc.pve.pve_network:
    cluster_name: "{{ cluster_name }}"
    interfaces: "{{ __pve_move.interfaces[__pve_stage] }}"
    undo_after: "{{ pve_network_undo_after }}"
    audit: "{{ pve_audit }}"
  when: inventory_hostname == __pve_current_host

- name: Make the VXLAN tunnels forget the old address of {{ __pve_current_host }}
  sddc.pve.pve_readdress:
    cluster_name: "{{ cluster_name }}"
    step: redirect
  when: __pve_stage == 'new_only' and __pve_move.has_tunnels
