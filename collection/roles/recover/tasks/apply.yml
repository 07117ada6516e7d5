---
- name: Finish or undo operations, distribute corosync.conf, start services
  sddc.pve.pve_cluster_recover:
    <<: &diagnose
      cluster_name: "{{ cluster_name }}"
      audit: "{{ pve_audit }}"
      nodes: "{{ __pve_nodes_with_info }}"
      timeout: "{{ pve_recover_timeout }}"
    apply: true
  register: __pve_remedy
  when: __pve_info.info.node | default(none) in __pve_diagnosis.apply_on
  # What a remedy did not mend is told in the end.
  ignore_errors: true

- name: Show what was done
  ansible.builtin.debug:
    var: __pve_remedy.applied
  when: __pve_remedy.applied | default([]) | length > 0

- name: Gather the facts of the nodes again
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Diagnose the cluster again
  sddc.pve.pve_cluster_recover: *diagnose
  delegate_to: "{{ __pve_answering | first }}"
  run_once: true
  register: __pve_diagnosis

- name: Clean up unfinished joins
  block:
    - name: Remove half members from the cluster
      sddc.pve.pve_cluster_member:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        state: absent
        only_pending: true
        # Their own connections have shown that corosync is stopped and nothing configured.
        nodes: "{{ __pve_nodes | selectattr('name', 'in', __pve_diagnosis.withdraw) | map('combine', {'proven_stopped': true}) }}"
        timeout: "{{ pve_recover_timeout }}"
      register: __pve_withdrawal
      when: __pve_diagnosis.withdraw | length > 0
      delegate_to: "{{ __pve_host_of[__pve_diagnosis.member] | default(inventory_hostname) }}"
      run_once: true
  rescue:
    - name: Continue, since what is left is reported at the end
      ansible.builtin.debug:
        msg: "{{ ansible_failed_result.msg | default('no reason given') }}"

- name: Repair certificates and keys
  block:
    - name: Repair certificates and keys of members
      sddc.pve.pve_cluster_trust:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        nodes: "{{ __pve_nodes_with_keys }}"
      register: __pve_repair
      when:
        - __pve_name in __pve_diagnosis.mend
        - __pve_info.info is defined
  rescue:
    - name: Continue, since what is left is reported at the end
      ansible.builtin.debug:
        msg: "{{ ansible_failed_result.msg | default('no reason given') }}"

- name: Gather the facts after the repairs
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Diagnose the cluster after the repairs
  sddc.pve.pve_cluster_recover: *diagnose
  delegate_to: "{{ __pve_answering | first }}"
  run_once: true
  register: __pve_diagnosis

- name: Report what must be repaired by hand
  ansible.builtin.assert:
    that: __pve_diagnosis.diagnoses | length == 0
    success_msg: "{{ __pve_recover_report }}"
    fail_msg: "{{ __pve_recover_left }}"
  run_once: true
  when: not ansible_check_mode
