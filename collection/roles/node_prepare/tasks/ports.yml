---
# Opens the firewall ports to the nodes in the inventory and the addresses in __pve_extra_sources. Makes no other changes.
- name: Open the cluster's ports
  sddc.pve.pve_node_prepare:
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_nodes }}"
    networks: "{{ __pve_extra_sources }}"
    firewall: "{{ pve_firewall_manage }}"
    tcp_ports: "{{ pve_firewall_tcp_ports }}"
    udp_ports: "{{ pve_firewall_udp_ports }}"
    corosync_ports: "{{ pve_firewall_corosync_ports }}"
    hosts: false
    time_service: none
    host_keys: false
    audit_rotate: false
  any_errors_fatal: true
