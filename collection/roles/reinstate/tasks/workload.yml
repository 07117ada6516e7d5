---
# Runs after main.yml, once the nodes are members again.
- name: Resume the replication to the nodes
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: replicate
    names: "{{ __pve_reinstate_plan.pools | list }}"
    held: "{{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_guest_hold.is_held') | dict2items | selectattr('value') | map(attribute='key') }}"
  when: __pve_reinstate_plan.pools.values() | flatten | length > 0

- name: Restore the Ceph daemons
  sddc.pve.pve_ceph:
    cluster_name: "{{ cluster_name }}"
    reinstalled: true
    repository: "{{ pve_ceph_repository }}"
    version: "{{ __pve_reinstate_plan.ceph[__pve_name] }}"
    audit: "{{ pve_audit }}"
  when: __pve_name in __pve_reinstate_plan.ceph
  register: __pve_reinstate_ceph
  # The guests, HA and the scheduler do not depend on this node's daemons. The last task fails instead.
  ignore_errors: true # noqa: ignore-errors

- name: Start the requested guests from their replicas
  sddc.pve.pve_failover:
    nodes: "{{ __pve_reinstate_plan.pools | list }}"
    guests: "{{ pve_failover_guests }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_best_member }}"
  when: "[pve_failover_guests] | flatten | length > 0 and not __pve_reinstate_plan.is_restored"
  run_once: true
  register: __pve_reinstate_failover
  # The other guests, HA and the scheduler do not depend on this. The last task fails instead.
  ignore_errors: true # noqa: ignore-errors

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

- name: Stop if a Ceph daemon or a guest was not restored
  ansible.builtin.fail:
    # This string is double-quoted, because "\n" would not become a line break in a folded scalar.
    msg: "the nodes are members again, and their guests were handled as shown above, but this part has failed and needs another run:\n\
      {{ __pve_reinstate_failures | map(attribute='msg') | join('\n') }}"
  vars:
    __pve_reinstate_failures: >-
      {{ (ansible_play_hosts | map('extract', hostvars, '__pve_reinstate_ceph') | list + [__pve_reinstate_failover]) | select('failed') | list }}
  when: __pve_reinstate_failures | length > 0
  run_once: true
  any_errors_fatal: true
