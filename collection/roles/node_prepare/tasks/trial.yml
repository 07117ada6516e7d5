---
# Ansible keeps connections open, and would not notice that nobody gets in any more.
- name: Close the connection
  ansible.builtin.meta: reset_connection

- name: Confirm the firewall rules over a new connection
  sddc.pve.pve_node_prepare:
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_nodes_with_keys }}"
    hosts: false
    time_service: none
    tcp_ports: "{{ pve_firewall_tcp_ports }}"
    udp_ports: "{{ pve_firewall_udp_ports }}"
    corosync_ports: "{{ pve_firewall_corosync_ports }}"
    networks: "{{ (pve_links | default({})).values() | list }}"
    host_keys: false
    audit_rotate: false
    trial: true
  register: __pve_trial
  ignore_unreachable: true
