---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: All members must have the same links

- name: Plan the changes
  ansible.builtin.import_tasks: plan.yml
  vars:
    __pve_links_may_reconnect: true

- name: Predict which failures the cluster survives afterwards
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: predict
  vars:
    __pve_change:
      link_numbers: "{{ __pve_links_plan.expected_links }}"
      new_links: "{{ __pve_links_plan.new_links }}"
    __pve_staying_member: "{{ __pve_links_host }}"
  when: __pve_links_plan.is_due and not __pve_links_plan.reconnects

- name: Reconnect the members
  ansible.builtin.include_tasks: reconnect.yml
  when: __pve_links_plan.reconnects

- name: Change the links
  ansible.builtin.include_tasks: change.yml
  when: __pve_links_plan.is_due and not __pve_links_plan.reconnects

- name: Validate the cluster and its links
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    link_numbers: "{{ __pve_links_plan.expected_links }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    timeout: "{{ pve_validate_timeout }}"
  when: not ansible_check_mode and inventory_hostname in __pve_links_members
