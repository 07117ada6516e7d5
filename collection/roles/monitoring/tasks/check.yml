---
# Most inventories set these variables only for the node group.
- name: Inherit unset variables from the first node
  ansible.builtin.set_fact:
    "{{ item }}": "{{ hostvars[__pve_first_node][item] }}"
  loop: "{{ __pve_inherited_variables | select('in', hostvars[__pve_first_node]) | reject('in', hostvars[inventory_hostname]) }}"
  # The variables may include a password.
  no_log: true

- name: Use the name of the cluster that the nodes are in
  ansible.builtin.set_fact:
    __pve_cluster_name: "{{ __pve_reported_names | first }}"
  vars:
    __pve_reported_names: "{{ (groups[pve_group] | sddc.pve.collect(hostvars, ['__pve_cluster_name', '__pve_plan.cluster_name'])).values() | list }}"
    __pve_new_cluster_name: "{{ undef() }}"
  when: cluster_name is undefined and __pve_reported_names | length > 0

- name: Run the checks before making changes
  ansible.builtin.include_tasks: check_present.yml
  when: pve_monitoring_state == 'present'
