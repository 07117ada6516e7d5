---
- name: Connect to the old address again
  ansible.builtin.set_fact:
    ansible_host: "{{ __pve_old_host }}"
    ansible_ssh_common_args: "{{ __pve_old_ssh_args }}"
  when: __pve_move.is_connected_to_old_address

- name: Restore the previous addresses and firewall rules
  when: __pve_move.is_cancellable
  block:
    - name: Remove the new address of one member at a time
      ansible.builtin.include_tasks: network.yml
      loop: "{{ __pve_moving_hosts }}"
      loop_control:
        loop_var: __pve_current_host
      vars:
        __pve_stage: old_only

    - name: Close the ports for the new addresses
      ansible.builtin.include_role:
        name: sddc.pve.node_prepare
        tasks_from: ports
      vars:
        __pve_nodes: "{{ __pve_move.current_nodes }}"
        __pve_extra_sources: "{{ __pve_link_networks }}"

    - name: Remove the new addresses from the firewall rules
      sddc.pve.pve_readdress:
        cluster_name: "{{ cluster_name }}"
        step: cancel
        audit: "{{ pve_audit }}"
      when: inventory_hostname == __pve_readdress_host

- name: Report why the new addresses do not work
  ansible.builtin.fail:
    msg: >-
      the new addresses do not work, {{ 'and were removed again' if __pve_move.is_cancellable else 'so the change is unfinished' }}:
      {{ 'the controller cannot log in at ' ~ pve_new_address | default(inventory_hostname) ~ ': ' if __pve_verification.skipped | default(false) else ''
      }}{{ __pve_verification.msg }}
  when: __pve_verification.is_verified is not defined
