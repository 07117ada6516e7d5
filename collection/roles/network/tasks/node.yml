---
- name: Change the network configuration of {{ __pve_network_host }}
  sddc.pve.pve_network:
  when: inventory_hostname == __pve_network_host
