---
# Exports metrics from every node, and sets up Prometheus and Alertmanager to give early warning of problems. They run on the hosts in the
# monitoring group, which can be any Debian hosts outside the cluster. Finishes once every node is being scraped and a test alert has been
# delivered.
#   ansible-playbook -i hosts.ini sddc.pve.monitoring -e pve_monitoring_mail=admin@example.org [--check]
#   ansible-playbook -i hosts.ini sddc.pve.monitoring -e pve_monitoring_state=absent
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: monitoring

# The checks of the monitoring hosts need the name of the cluster.
- name: Inspect the nodes
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Gather node facts
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: gather

- name: Check the monitoring hosts
  hosts: "{{ groups.monitoring | default([]) }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  # The monitoring hosts do not see pve_group if it is set in the group variables of the nodes.
  vars:
    pve_group: "{{ __pve_group }}"
  any_errors_fatal: true
  tasks:
    - name: Check that the hosts can be set up and can send alerts
      ansible.builtin.include_role:
        name: sddc.pve.monitoring
        tasks_from: check

- name: Export the node metrics
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  vars:
    __pve_is_gathered: true
  roles:
    - role: sddc.pve.monitoring

- name: Set up alerting
  hosts: "{{ groups.monitoring | default([]) }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  vars:
    pve_group: "{{ __pve_group }}"
  tasks:
    - name: Set up or remove Prometheus and Alertmanager
      ansible.builtin.include_role:
        name: sddc.pve.monitoring
        tasks_from: server

- name: Summarise the monitoring setup
  hosts: "{{ [__pve_group] + groups.monitoring | default([]) }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_metrics]
          results_from: [__pve_monitoring_*, __pve_packages_*, __pve_restriction_written, __pve_directory_removal, __pve_rules, __pve_written]
          state: >-
            {{ 'Prometheus on ' ~ __pve_verified | join(', ') ~ ' has metrics from every node, and a test alert was delivered' if __pve_verified
            else '' }}
      vars:
        __pve_verified: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_sent.status') | list }}"
      run_once: true
