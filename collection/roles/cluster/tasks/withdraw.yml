---
- name: Remember why the join failed
  ansible.builtin.set_fact:
    __pve_join_error: >-
      {{ __pve_admission_failure | default(ansible_failed_result.msg | default('no reason was given'), true) }}

# One whose process was killed may have left corosync running. Nothing else changes the cluster now, and high availability rests
# where that costs quorum.
- name: Finish or undo the join
  sddc.pve.pve_cluster_join:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    state: settled
    timeout: "{{ pve_join_timeout }}"
  register: __pve_settled
  # Why the join failed says more.
  failed_when: false

- name: Undo a join that was not finished
  when: not (__pve_settled.operation is defined and __pve_settled.cluster is defined)
  block:
    - name: Remember that the node did not join
      ansible.builtin.set_fact:
        __pve_join_failure: "{{ __pve_join_error }}"
        # What the node itself showed of its corosync: a cluster that lost quorum through the admission needs to know.
        __pve_proven_stopped: "{{ __pve_settled.stopped | default(false) }}"
        # Of a join that went over the member's API no journal of the member tells.
        __pve_nodes_before: "{{ __pve_settled.nodes_before | default(0) }}"

    - name: Take the nodes out of the cluster's configuration again
      sddc.pve.pve_cluster_member:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        state: absent
        only_pending: true
        nodes: "{{ __pve_failed_of_wave }}"
        timeout: "{{ pve_join_timeout }}"
      delegate_to: "{{ __pve_primary_host }}"
      register: __pve_withdrawal
      when:
        - __pve_name == __pve_failed_of_wave[0].name
        - __pve_is_admission_ours
      # A refusal is told together with the failure of the join.
      failed_when: false
