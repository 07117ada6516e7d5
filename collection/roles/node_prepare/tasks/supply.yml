---
# After the look.
# A node without a subscription refuses the enterprise repository: all or none.
- name: Check whether every node can have the package sources
  sddc.pve.pve_node_prepare: &wanted
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_nodes_with_keys }}"
    repository: "{{ pve_repository }}"
    packages: "{{ pve_packages }}"
    hosts: "{{ pve_hosts_manage }}"
    time_service: "{{ pve_time_service }}"
    time_wait: "{{ pve_time_wait }}"
    firewall: "{{ pve_firewall_manage }}"
    tcp_ports: "{{ pve_firewall_tcp_ports }}"
    udp_ports: "{{ pve_firewall_udp_ports }}"
    corosync_ports: "{{ pve_firewall_corosync_ports }}"
    networks: "{{ (pve_links | default({})).values() | list }}"
    host_keys: "{{ __pve_manages_host_keys }}"
    audit_rotate: "{{ pve_audit_rotate }}"
    audit_keep: "{{ pve_audit_keep }}"
    script_mark: "{{ __pve_post_install_done if pve_post_install_script is defined else omit }}"
    # On the node itself there is no connection that a play could open anew.
    trial: "{{ ansible_connection | default('ssh') != 'local' }}"
  check_mode: true
  diff: false
  changed_when: false
  when: pve_repository != 'keep'
  any_errors_fatal: true

- name: Set up what the nodes lack
  sddc.pve.pve_node_prepare: *wanted
  register: __pve_prepared
  # All or none.
  any_errors_fatal: true

- name: Test the new firewall rules with a new connection
  ansible.builtin.include_tasks: trial.yml
  when: __pve_prepared.on_trial | default('') | length > 0

# Where other nodes took longer than the trial, this one had gone back to its former rules, and tries the new ones again.
- name: Test again if the rules changed once more
  ansible.builtin.include_tasks: trial.yml
  when: (__pve_trial | default({})).on_trial | default('') | length > 0

- name: Fail if the new connection is blocked
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} lets no new connection in since its ports were changed, and loads its former rules again within two
      minutes: {{ __pve_trial.msg if __pve_trial.unreachable | default(false) else 'the connection is the old one' }}. Its other rules
      drop {{ __pve_prepared.on_trial }}: allow that there (see "iptables -S" or the datacenter firewall),
      and run this again
  when: >-
    (__pve_trial | default({})).unreachable | default(false) or (__pve_trial | default({})).on_trial | default('') | length > 0
  any_errors_fatal: true

- name: Run your script where this content has not run
  ansible.builtin.include_tasks: post_install.yml
  when: __pve_prepared.is_script_due
