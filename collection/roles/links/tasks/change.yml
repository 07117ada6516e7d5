---
- name: Check that HA can be disarmed
  sddc.pve.pve_ha_disarm:
    cluster_name: "{{ cluster_name }}"
  check_mode: true
  delegate_to: "{{ __pve_links_host }}"
  run_once: true
  register: __pve_links_disarming
  changed_when: ansible_check_mode and __pve_links_disarming.changed | default(false)
  any_errors_fatal: true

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

- name: Change the links while HA is disarmed
  when: not ansible_check_mode
  block:
    - name: Disarm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        # HA must stay disarmed until the change or its rollback has finished.
        lifetime: "{{ [pve_links_timeout | int + 60, 3600] | min }}"
        audit: "{{ pve_audit }}"
      when: inventory_hostname == __pve_links_host
      any_errors_fatal: true

    - name: Change one link at a time and verify each change on every member
      sddc.pve.pve_cluster_links:
        cluster_name: "{{ cluster_name }}"
        hosts: "{{ __pve_hosts }}"
        link_networks: "{{ pve_links | default(omit) }}"
        audit: "{{ pve_audit }}"
        timeout: "{{ pve_links_timeout }}"
      when: inventory_hostname == __pve_links_host
      any_errors_fatal: true
  always:
    - name: Re-arm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        state: absent
      when: inventory_hostname == __pve_links_host
      any_errors_fatal: true
