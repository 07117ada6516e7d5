---
- name: Announce the point of no return for Ceph
  ansible.builtin.debug:
    msg: Ceph is being upgraded to release {{ __pve_ceph_step.to }}. Once the first monitor has restarted, the upgrade cannot be rolled back
  run_once: true
  when:
    - __pve_ceph_step.part == 'packages'
    - __pve_ceph_step == __pve_upgrade_plan.ceph | selectattr('to', 'equalto', __pve_ceph_step.to) | first

- name: Perform one step of the Ceph upgrade
  block:
    - name: Upgrade Ceph, step {{ __pve_ceph_step.part ~ ' on ' ~ __pve_ceph_step.node }}
      sddc.pve.pve_upgrade_ceph:
        cluster_name: "{{ cluster_name }}"
        to: "{{ __pve_ceph_step.to }}"
        part: "{{ __pve_ceph_step.part }}"
        may_pause: >-
          {{ 'ceph-forecast' in __pve_upgrade_user_ignored
          or ('ceph-min-size' if __pve_ceph_step.part == 'osd' else 'ceph-pauses') in __pve_upgrade_accepted }}
        audit: "{{ pve_audit }}"
        timeout: "{{ pve_upgrade_timeout if __pve_ceph_step.part == 'packages' else pve_update_settle_timeout }}"
      register: __pve_ceph_step_result
      when: __pve_name == __pve_ceph_step.node
      any_errors_fatal: true
  always:
    - name: Describe the state of the cluster after a failure
      sddc.pve.pve_site:
        step: show_summary
        summary:
          stopped: true
          state: >-
            the Ceph upgrade stopped at the step {{ __pve_ceph_step.part }} on {{ __pve_ceph_step.node }}; Ceph may be running two releases,
            with noout or noautoscale set
      vars:
        __pve_result: "{{ hostvars[__pve_host_of[__pve_ceph_step.node]].__pve_ceph_step_result }}"
      run_once: true
      when: __pve_result is failed or __pve_result is unreachable

- name: Show the remaining manual steps after the Ceph upgrade
  ansible.builtin.debug:
    msg: "{{ __pve_ceph_step_result.left | join('\n') if __pve_is_yaml else __pve_ceph_step_result.left }}"
  when:
    - __pve_upgrade_only_ceph != ''
    - __pve_ceph_step_result.left | default([]) | length > 0
