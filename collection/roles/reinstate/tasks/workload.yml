---
# Runs after main.yml, once the nodes are members again.
- name: Restore the Ceph daemons
  sddc.pve.pve_ceph:
    cluster_name: "{{ cluster_name }}"
    reinstalled: true
    repository: "{{ pve_ceph_repository }}"
    version: "{{ __pve_reinstate_plan.ceph[__pve_name] }}"
    audit: "{{ pve_audit }}"
  when: __pve_name in __pve_reinstate_plan.ceph
  any_errors_fatal: true

- name: Start the requested guests from their replicas
  sddc.pve.pve_failover:
    nodes: "{{ __pve_reinstate_plan.pools | list }}"
    guests: "{{ pve_failover_guests }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_best_member }}"
  when: "[pve_failover_guests] | flatten | length > 0 and not __pve_reinstate_plan.is_restored"
  run_once: true
  any_errors_fatal: true

- name: Start the guests whose disks are available
  sddc.pve.pve_start:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
  when: __pve_guest_hold.root_keys is defined and not __pve_reinstate_plan.is_restored
  register: __pve_started

- name: Show which guests were started
  ansible.builtin.debug:
    msg: "{{ __pve_started.msg | default('guests in a restored cluster stay stopped until you run sddc.pve.start') }}"
  when: __pve_guest_hold.root_keys is defined

- name: Resume the replication to the nodes
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: replicate
    names: "{{ __pve_reinstate_plan.joins | list }}"
  when: __pve_reinstate_plan.joins | length > 0 and __pve_reinstate_plan.pools.values() | flatten | length > 0
