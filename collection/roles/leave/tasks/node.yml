---
- name: Separate the node
  ansible.builtin.import_tasks: separate.yml

# A node that keeps its Ceph daemons would also switch off the exporter of the cluster's Ceph.
- name: Stop writing the cluster's metrics on the node
  sddc.pve.pve_metrics:
    state: absent
  when:
    - inventory_hostname == __pve_removal.host
    - not __pve_leave_returns | default(false) and 'ceph-services' not in __pve_leave_plan.separation_ignores
  any_errors_fatal: true

- name: Remove the node and its leftovers from the cluster
  sddc.pve.pve_cluster_member: &absent
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    state: absent
    nodes: ["{{ __pve_removal.node | combine({'proven_stopped': __pve_separation.node is defined}) }}"]
    stopped_nodes: "{{ __pve_leave_plan.separated_first }}"
    guests: "{{ pve_leave_guests }}"
    ignore: "{{ __pve_leave_plan.removal_ignores }}"
    member_keys: "{{ __pve_leave_plan.member_keys }}"
    timeout: "{{ pve_leave_timeout }}"
  when: not __pve_leave_is_simulated
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  any_errors_fatal: true

- name: Remove the node's leftovers on the other members
  sddc.pve.pve_cluster_member: *absent
  when:
    - inventory_hostname in __pve_leave_plan.members[1:]
    - not __pve_leave_is_simulated
  any_errors_fatal: true

- name: Remove the node's leftovers on members excluded by --limit
  sddc.pve.pve_cluster_member: *absent
  delegate_to: "{{ item }}"
  loop: "{{ __pve_leave_outside | difference([__pve_leave_member_host]) }}"
  when: not __pve_leave_is_simulated
  run_once: true
  any_errors_fatal: true

- name: Record that the node has been removed
  ansible.builtin.set_fact:
    __pve_leave_remaining: "{{ __pve_leave_remaining[1:] }}"
