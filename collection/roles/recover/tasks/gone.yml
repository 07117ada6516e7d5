---
- name: Check that the specified members, and no others, are lost
  sddc.pve.pve_cluster_quorum: &quorum
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_nodes_with_info }}"
    gone: "{{ __pve_gone | map('extract', __pve_found) }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_recover_timeout }}"
  check_mode: true
  diff: "{{ ansible_check_mode }}"
  changed_when: false
  when: __pve_info.info is defined
  register: __pve_quorum
  any_errors_fatal: true

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ hostvars[__pve_best_member].__pve_quorum.msg }}{{ '' if pve_recover == 'apply' else ': to apply this, use -e pve_recover=apply' }}"
  run_once: true

- name: Restore quorum on the remaining members
  when:
    - pve_recover == 'apply' and not ansible_check_mode
    - __pve_name in __pve_quorum.survivors | default([])
  any_errors_fatal: true
  block:
    - name: Start corosync without the lost members
      sddc.pve.pve_cluster_quorum: *quorum

    - name: Validate the remaining cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: "{{ cluster_name }}"
        headline: corosync now runs without {{ __pve_gone | join(', ') }}, but the following problems remain
        ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
        nodes: "{{ __pve_quorum.survivors }}"
        skip: [ceph, ha]
        timeout: "{{ pve_recover_timeout }}"
