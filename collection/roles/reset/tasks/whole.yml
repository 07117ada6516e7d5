---
- name: Check whether every node can leave the cluster
  sddc.pve.pve_cluster_reset:
    confirm: "{{ pve_reset_confirm }}"
    scope: cluster
    guests: "{{ pve_reset_guests }}"
    ignore: "{{ __pve_reset_ignore }}"
  check_mode: true
  changed_when: false
  register: __pve_reset_check
  # Nothing has been changed yet, so a failure on one node stops all nodes.
  any_errors_fatal: true

- name: Check that no member is left behind
  sddc.pve.pve_reset_plan_info:
    cluster_name: "{{ pve_reset_confirm }}"
    looks: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_reset_check', only=['node', 'members'])).values() | list }}"
    forks: "{{ ansible_forks }}"
    timeout: "{{ pve_reset_timeout }}"
  register: __pve_reset_plan
  run_once: true
  any_errors_fatal: true

- name: Separate the nodes while HA is disarmed
  block:
    # This runs on every node, because once a node is separated, no other node can re-arm HA for it.
    - name: Disarm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ pve_reset_confirm }}"
        lifetime: "{{ __pve_reset_plan.lifetime }}"
        audit: "{{ pve_audit }}"
      when: pve_ha_disarm | bool
      any_errors_fatal: true

    - name: Separate the nodes
      sddc.pve.pve_cluster_reset:
        confirm: "{{ pve_reset_confirm }}"
        scope: cluster
        guests: "{{ pve_reset_guests }}"
        ignore: "{{ __pve_reset_ignore }}"
        timeout: "{{ pve_reset_timeout }}"
  always:
    - name: Re-arm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ pve_reset_confirm }}"
        state: absent
      when: pve_ha_disarm | bool
