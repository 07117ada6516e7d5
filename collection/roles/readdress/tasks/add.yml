---
- name: Record the change, and copy the firewall rules for the new addresses
  sddc.pve.pve_readdress:
    cluster_name: "{{ cluster_name }}"
    step: begin
    hosts: "{{ __pve_hosts }}"
    addresses: "{{ __pve_new_addresses }}"
    audit: "{{ pve_audit }}"
  when: inventory_hostname == __pve_readdress_host

- name: Open the ports for the old and new addresses
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: ports
  vars:
    __pve_nodes: "{{ __pve_move.nodes }}"
    __pve_extra_sources: "{{ __pve_move.old_addresses + __pve_link_networks }}"

- name: Add the new address on one member at a time
  ansible.builtin.include_tasks: network.yml
  loop: "{{ __pve_moving_hosts }}"
  loop_control:
    loop_var: __pve_current_host
  vars:
    __pve_stage: both

- name: Use the new address if the controller is connected to the old one
  ansible.builtin.import_tasks: use_new_address.yml
  when: __pve_move.is_connected_to_old_address

# cancel.yml reports a failure, after it has removed the new addresses.
- name: Verify that the controller and the members can log in at the new addresses
  sddc.pve.pve_readdress:
    cluster_name: "{{ cluster_name }}"
    step: verify
    gateway: "{{ __pve_own_gateway }}"
  register: __pve_verification
  failed_when: false
  vars:
    __pve_skips_unreachable: true
