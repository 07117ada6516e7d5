---
- name: Create a join request
  sddc.pve.pve_cluster_join:
    cluster_name: "{{ cluster_name }}"
    state: requested
    audit: "{{ pve_audit }}"
  when: __pve_name in __pve_reinstate_plan.joins
  register: __pve_request
  any_errors_fatal: true

- name: Encrypt the cluster's key for each node
  sddc.pve.pve_cluster_member:
    # The members get their former links back, and the validation reports any that are crossed.
    ignore: [link-networks]
    cluster_name: "{{ cluster_name }}"
    nodes: >-
      {{ (__pve_host_of | sddc.pve.collect(hostvars, '__pve_request.join_request.public_key', into=__pve_reinstate_plan.joins)).values() | list }}
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_best_member }}"
  register: __pve_sealed
  run_once: true
  any_errors_fatal: true

- name: Join the cluster under the previous node ID
  sddc.pve.pve_cluster_join:
    cluster_name: "{{ cluster_name }}"
    links: "{{ __pve_reinstate_plan.joins[__pve_name].links }}"
    join_data: "{{ __pve_sealed.join_data[__pve_name] }}"
    timeout: "{{ pve_join_timeout }}"
    audit: "{{ pve_audit }}"
  when: __pve_name in __pve_reinstate_plan.joins
  any_errors_fatal: true
