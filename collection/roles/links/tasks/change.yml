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

# Any other problem would make the validation fail after the change.
- name: Check that the cluster is healthy apart from its links
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha, links-connected, config-current, no-remnants]
    timeout: 15
  when: inventory_hostname in __pve_links_members
  any_errors_fatal: true

- name: Prepare the new links
  ansible.builtin.import_tasks: prepare.yml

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
