---
# Confirms that the cluster is healthy and says which failures it survives, or lists the problems: root causes first, each one once and with
# its remedy. Fails on any finding more severe than a warning. The only change it makes is that each member writes under
# /etc/pve/priv/sddc-pve-seen, for the other members to read.
#   ansible-playbook -i hosts.ini sddc.pve.check [-e pve_ignore_checks=no-former-members,node-off:node4]
# An unhealthy node is rechecked for pve_check_timeout seconds (default: 5). With -e pve_check_stable_for=30, every node must stay healthy
# for 30 seconds. For the result of every check on every node, use report.yml.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: check

- name: Check the cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: [vars/group.yml, vars/validation.yml]
  tasks:
    # The modules validate their own arguments, so a separate validation task would only clutter the output.
    - name: Read the inventory
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        rolespec_validate: false

    - name: Check the cluster from every node
      ansible.builtin.import_tasks: tasks/validate.yml

    - name: Report the findings
      sddc.pve.pve_cluster_findings_info:
        cluster_name: "{{ cluster_name }}"
        default_cluster_name: "{{ __pve_default_cluster_name }}"
        hosts: "{{ __pve_hosts }}"
        seen: "{{ __pve_validations }}"
        ignore: "{{ __pve_accepted }}"
        timeout: "{{ pve_check_timeout | default(5) }}"
      # Ansible evaluates delegate_to even if a condition in deploy.yml skips the whole play.
      delegate_to: >-
        {{ inventory_hostname if __pve_info.false_condition is defined else
        __pve_evaluating_host or undef(hint='no node in the group ' ~ pve_group ~ ' responds: ' ~ __pve_info.msg | default('')) }}
      run_once: true
      vars:
        # Unless cluster_name is set, the module uses the name of the cluster that the nodes are in.
        __pve_new_cluster_name: "{{ omit }}"
