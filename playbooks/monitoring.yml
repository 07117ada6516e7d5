---
# Has every node tell how it is, and sets up Prometheus and Alertmanager on the hosts of the group monitoring, any Debian outside of the
# cluster, which tell a person before it hurts. Ends when all is asked and an alert has arrived.
#   ansible-playbook -i hosts.ini sddc.pve.monitoring -e pve_monitoring_mail=admin@example.org [--check]
#   ansible-playbook -i hosts.ini sddc.pve.monitoring -e pve_monitoring_state=absent
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Check the monitoring hosts
  hosts: "{{ groups.monitoring | default([]) }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  # Where the nodes' own group says it, these hosts don't know it.
  vars:
    pve_group: "{{ __pve_group }}"
  any_errors_fatal: true
  tasks:
    - name: Check that they can be set up, and can send alerts
      ansible.builtin.include_role:
        name: sddc.pve.monitoring
        tasks_from: check

- name: Export the metrics of the nodes
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.monitoring

- name: Set up alerts
  hosts: "{{ groups.monitoring | default([]) }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  vars:
    pve_group: "{{ __pve_group }}"
  tasks:
    - name: Set up Prometheus and Alertmanager, or remove them
      ansible.builtin.include_role:
        name: sddc.pve.monitoring
        tasks_from: server
