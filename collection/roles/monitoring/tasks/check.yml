---
# Most inventories say it once, to the group of the nodes.
- name: Inherit unset variables from the first node
  ansible.builtin.set_fact:
    "{{ item }}": "{{ hostvars[__pve_first][item] }}"
  loop: "{{ __pve_shared | select('in', hostvars[__pve_first]) | reject('in', hostvars[inventory_hostname]) }}"
  # A password may be among them.
  no_log: true

- name: Run the checks before anything changes
  ansible.builtin.include_tasks: check_present.yml
  when: pve_monitoring_state == 'present'
