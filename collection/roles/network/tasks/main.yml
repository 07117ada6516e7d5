---
- name: Configure the network
  module_defaults:
    sddc.pve.pve_network:
      cluster_name: "{{ cluster_name }}"
      interfaces: "{{ pve_networks }}"
      first_bridge: "{{ __pve_first_bridge or omit }}"
      undo_after: "{{ pve_network_undo_after }}"
      audit: "{{ pve_audit }}"
  vars:
    __pve_new_cluster_name: "{{ omit }}"
  any_errors_fatal: true
  block:
    - name: Check the network configuration of all nodes
      sddc.pve.pve_network:
      check_mode: true
      diff: "{{ ansible_check_mode and ansible_diff_mode }}"
      changed_when: ansible_check_mode and __pve_network is changed
      register: __pve_network

    - name: Apply the change, and stop at the first failure
      when: not ansible_check_mode
      block:
        - name: Apply the change to one node at a time
          ansible.builtin.include_tasks: node.yml
          loop: "{{ __pve_networks_due | dict2items | selectattr('value') | map(attribute='key') | list }}"
          loop_control:
            loop_var: __pve_network_host
          vars:
            __pve_networks_due: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_network.is_due') }}"

        - name: Record that all nodes have been changed
          ansible.builtin.set_fact:
            __pve_network_is_applied: true
      always:
        - name: Summarise the unfinished run
          sddc.pve.pve_site:
            step: show_summary
            summary:
              stopped: true
              modules: [sddc.pve.pve_network]
              state: A node keeps its previous configuration unless it is listed under Changes, or the message above says otherwise.
          when: __pve_network_is_applied is not defined
          run_once: true
