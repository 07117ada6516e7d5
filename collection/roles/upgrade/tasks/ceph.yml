---
- name: Announce the point of no return for Ceph
  ansible.builtin.debug:
    msg: Ceph is being upgraded to release {{ __pve_turn.to }}. Once the first monitor has restarted, the upgrade cannot be rolled back
  run_once: true
  when:
    - __pve_turn.part == 'packages'
    - __pve_turn == __pve_upgrade_plan.ceph | selectattr('to', 'equalto', __pve_turn.to) | first

- name: Upgrade Ceph, step {{ __pve_turn.part ~ ' on ' ~ __pve_turn.node }}
  sddc.pve.pve_upgrade_ceph:
    cluster_name: "{{ cluster_name }}"
    to: "{{ __pve_turn.to }}"
    part: "{{ __pve_turn.part }}"
    may_pause: >-
      {{ 'ceph-forecast' in __pve_upgrade_forecasts
      or ('ceph-min-size' if __pve_turn.part == 'osd' else 'ceph-pauses') in __pve_upgrade_accepted }}
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_upgrade_timeout if __pve_turn.part == 'packages' else pve_update_settle_timeout }}"
  register: __pve_ceph_turn
  when: __pve_name == __pve_turn.node
  any_errors_fatal: true

- name: Show the remaining manual steps after the Ceph upgrade
  ansible.builtin.debug:
    msg: "{{ __pve_ceph_turn.left | join('\n') if __pve_is_yaml else __pve_ceph_turn.left }}"
  when:
    - __pve_upgrade_only_ceph != ''
    - __pve_ceph_turn.left | default([]) | length > 0
