---
- name: Open the ports for the old and new addresses
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: ports
  vars:
    __pve_extra_sources: "{{ __pve_links_plan.addresses + pve_links | default({}) | dict2items | map(attribute='value') }}"
  when: __pve_name in __pve_links_plan.new_links

- name: Measure the new links
  ansible.builtin.include_tasks: measure.yml
  when:
    - pve_probe | bool and not ansible_check_mode
    - __pve_name in __pve_links_plan.new_links and __pve_links_plan.new_links | length > 1
