---
- name: Compute the plan
  ansible.builtin.import_tasks: plan.yml

- name: Check whether the OSDs and daemons can be removed
  sddc.pve.pve_ceph_leave:
    cluster_name: "{{ cluster_name }}"
    osds: "{{ __pve_ceph_leaving.osds }}"
    services: "{{ __pve_ceph_leaving.services }}"
    successor: "{{ __pve_ceph_leaving.successor }}"
  check_mode: true
  changed_when: false
  when: __pve_name in __pve_ceph_plan.leaving
  any_errors_fatal: true

# A run that only adds to Ceph cannot bring a monitor or an OSD back. More disks or a different pool size may resolve the other findings.
- name: Check that the existing monitors and OSDs are running
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "the change was not started: fix the following problems, or add their IDs to pve_ignore_checks"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ha, api-reachable, migration-login, no-remnants, ceph-data, ceph-copies, ceph-space, ceph-keys, ceph-health]
    timeout: 60
  check_mode: true
  when:
    - inventory_hostname == __pve_ceph_key_host and __pve_ceph.ceph.status is mapping
    - not (__pve_ceph_plan.leaving or __pve_ceph_plan.lost or __pve_ceph_plan.waiting)
  any_errors_fatal: true

- name: Check the names of the pools and the file system before Ceph is first set up
  sddc.pve.pve_ceph: &pools
    cluster_name: "{{ cluster_name }}"
    pools: "{{ __pve_ceph_plan.pools }}"
    filesystem: "{{ pve_ceph_filesystem | default(omit) }}"
    audit: "{{ pve_audit }}"
  check_mode: true
  changed_when: false
  run_once: true
  when: not ansible_check_mode and __pve_ceph_plan.first is not none
  any_errors_fatal: true

- name: Predict which failures the cluster survives afterwards
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: predict
  vars:
    __pve_change:
      ceph:
        pools: "{{ __pve_ceph_plan.pools }}"
        services: "{{ __pve_ceph_plan.services }}"
        osd_hosts: "{{ __pve_ceph_plan.osd_hosts }}"
        leaving: "{{ __pve_ceph_plan.leaving }}"
        lost: "{{ __pve_ceph_plan.lost }}"
    __pve_staying_member: "{{ __pve_host_of[__pve_ceph_plan.with_monitor | first] }}"
  when: __pve_ceph_plan.with_monitor | length > 0

- name: Remove lost nodes from Ceph
  sddc.pve.pve_ceph_leave:
    cluster_name: "{{ cluster_name }}"
    lost: "{{ item }}"
    audit: "{{ pve_audit }}"
  loop: "{{ __pve_ceph_plan.lost }}"
  delegate_to: "{{ __pve_host_of[__pve_ceph_plan.with_monitor | first] }}"
  run_once: true
  any_errors_fatal: true

- name: Remove the OSDs whose disks are being replaced
  ansible.builtin.include_tasks: leave.yml
  loop: "{{ __pve_ceph_plan.replaced }}"
  loop_control:
    loop_var: __pve_ceph_leaving_node
  when: not ansible_check_mode

- name: Set up missing packages, daemons and OSDs
  ansible.builtin.import_tasks: set_up.yml
  when: not ansible_check_mode and __pve_ceph_plan.steps | length > 0

- name: Create the pools and the file system
  sddc.pve.pve_ceph: *pools
  run_once: true
  # In check mode, a node that has yet to get its packages cannot query an existing Ceph cluster.
  when: >-
    not ansible_check_mode or __pve_ceph_plan.steps | length == 0
    or __pve_ceph_plan.first is not none or __pve_ceph.ceph.status is mapping
  register: __pve_ceph_pool_changes
  any_errors_fatal: true

- name: Show the planned changes to the pools and the file system
  ansible.builtin.debug:
    msg: "{{ __pve_ceph_pool_changes.msg }}"
  run_once: true
  when: ansible_check_mode and __pve_ceph_pool_changes is changed

# Draining comes last, so that the remaining nodes already run their monitors and managers.
- name: Drain nodes and OSDs
  ansible.builtin.include_tasks: leave.yml
  loop: "{{ __pve_ceph_plan.drained }}"
  loop_control:
    loop_var: __pve_ceph_leaving_node
  when: not ansible_check_mode

- name: Wait until every node reports Ceph as healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: Ceph is configured as requested, but the following problems remain
    skip: "{{ ['ceph', 'ha'] if __pve_ceph_plan.waiting else ['ha'] }}"
    undersized_pools: "{{ __pve_ceph_plan.undersized_pools }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    timeout: 300
  register: __pve_ceph_validation
  failed_when: __pve_ceph_validation.failed | default(false) and not __pve_ceph_is_backfilling
  # While data is being moved, some of it is briefly unreadable. Retry in case the last poll hit such a moment.
  until: __pve_ceph_unmet != ['ceph-copies', 'ceph-data']
  retries: 1
  delay: 1
  when: not ansible_check_mode
  any_errors_fatal: true

- name: Report that Ceph is still copying data
  ansible.builtin.debug:
    msg: Ceph is still copying data, but is ready for use. Run "ceph -s" to see the progress
  run_once: true
  when: not ansible_check_mode and __pve_ceph_is_backfilling

- name: Show the next step
  ansible.builtin.debug:
    msg: >-
      The CRUSH position of {{ __pve_ceph_plan.waiting | join(', ') }} is reserved. Install the new disk, list it in pve_ceph_osds instead
      of the old disk, and run the playbook again without pve_ceph_replace. To remove the OSD without replacing its disk, use
      -e pve_ceph_drain={{ __pve_ceph_plan.waiting | first }}
  run_once: true
  when: __pve_ceph_plan.waiting | length > 0 and not ansible_check_mode
