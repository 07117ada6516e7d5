---
- name: Resume or roll back operations, distribute corosync.conf and start services
  sddc.pve.pve_cluster_recover:
    <<: &diagnose
      cluster_name: "{{ cluster_name }}"
      audit: "{{ pve_audit }}"
      nodes: "{{ __pve_nodes_with_info }}"
      timeout: "{{ pve_recover_timeout }}"
    apply: true
  register: __pve_remedy
  when: __pve_info.info.node | default(none) in __pve_first_diagnosis.apply_on and not __pve_recover_is_rolling
  # Problems that a remedy did not fix are reported at the end.
  ignore_errors: true

- name: Repair one member at a time, and stop at the first failure
  sddc.pve.pve_cluster_recover:
    <<: *diagnose
    apply: true
  delegate_to: "{{ __pve_host_of[item] | default(inventory_hostname) }}"
  loop: "{{ __pve_first_diagnosis.apply_on if __pve_recover_is_rolling else [] }}"
  loop_control:
    break_when: __pve_rolling_remedy is failed
  register: __pve_rolling_remedy
  run_once: true
  ignore_errors: true

- name: Gather node facts again
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Diagnose the cluster again
  sddc.pve.pve_cluster_recover: *diagnose
  delegate_to: "{{ __pve_reachable | first }}"
  run_once: true
  register: __pve_diagnosis

- name: Clean up unfinished joins
  block:
    - name: Remove partially joined nodes from the cluster
      sddc.pve.pve_cluster_member:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        state: absent
        only_pending: true
        # The facts gathered from these nodes show that corosync is stopped and not configured.
        nodes: "{{ __pve_nodes | selectattr('name', 'in', __pve_diagnosis.withdraw) | map('combine', {'proven_stopped': true}) }}"
        timeout: "{{ pve_recover_timeout }}"
      register: __pve_withdrawal
      when: __pve_diagnosis.withdraw | length > 0
      delegate_to: "{{ __pve_host_of[__pve_diagnosis.member] | default(inventory_hostname) }}"
      run_once: true
  rescue:
    - name: Show the error and continue to the final diagnosis
      ansible.builtin.debug:
        msg: "{{ ansible_failed_result.msg | default('no reason given') }}"

- name: Repair certificates and keys
  block:
    - name: Repair the members' certificates and keys
      sddc.pve.pve_cluster_trust:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        nodes: "{{ __pve_nodes_with_keys }}"
      register: __pve_repair
      when:
        - __pve_name in __pve_diagnosis.mend
        - __pve_info.info is defined
  rescue:
    - name: Show the error and continue to the final diagnosis
      ansible.builtin.debug:
        msg: "{{ ansible_failed_result.msg | default('no reason given') }}"

- name: Gather node facts after the repairs
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Diagnose the cluster after the repairs
  sddc.pve.pve_cluster_recover:
    <<: *diagnose
    show: "{{ not ansible_check_mode }}"
    playbook_command: "{{ __pve_recover_command }}"
    attempted: "{{ __pve_first_diagnosis.report }}"
  delegate_to: "{{ __pve_reachable | first }}"
  run_once: true
  register: __pve_diagnosis

- name: Report problems that remain
  ansible.builtin.fail:
    msg: "{{ (['the cluster still has problems: see the next step above'] + __pve_recover_applied + __pve_recover_refused) | join('\n') }}"
  run_once: true
  when: not ansible_check_mode and __pve_diagnosis.diagnoses | length > 0
