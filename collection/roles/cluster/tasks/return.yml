---
# A member that was off while nodes joined or left has an older corosync.conf, with which corosync keeps it out.
- name: Give the cluster's corosync.conf to members that were offline
  sddc.pve.pve_cluster_recover:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    nodes: "{{ __pve_nodes_with_info }}"
    apply: true
    timeout: "{{ pve_join_timeout }}"
  when: __pve_name in __pve_plan.behind
  any_errors_fatal: true

- name: Allow the cluster time to settle during validation
  ansible.builtin.set_fact:
    __pve_has_returned: true

- name: Gather facts and plan again
  when: not ansible_check_mode
  block:
    - name: Gather the facts of the nodes once more
      sddc.pve.pve_cluster_info:
      register: __pve_info

    - name: Plan once more
      ansible.builtin.include_tasks: plan.yml
