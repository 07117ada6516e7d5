---
# Most inventories set these variables only for the node group.
- name: Inherit unset variables from the first node
  ansible.builtin.set_fact:
    "{{ item }}": "{{ hostvars[__pve_first_node][item] }}"
  loop: "{{ __pve_inherited_variables | select('in', hostvars[__pve_first_node]) | reject('in', hostvars[inventory_hostname]) }}"
  # The variables may include a password.
  no_log: true

- name: Run the checks before making changes
  ansible.builtin.include_tasks: check_present.yml
  when: pve_monitoring_state == 'present'
