---
- name: Validate the cluster from each node
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    nodes: "{{ __pve_members }}"
    # After a reload, the API server can take up to 20 seconds to present its certificate.
    timeout: "{{ pve_validate_timeout if __pve_waits_until_stable else [pve_validate_timeout | int, 20] | min }}"
    stable_for: "{{ [pve_validate_stable_for | int, pve_validate_timeout | int - 1] | min if __pve_waits_until_stable else 0 }}"
  register: __pve_update_validation
  any_errors_fatal: true

- name: Compare the nodes' views of the cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    nodes: "{{ __pve_members }}"
    views: "{{ ansible_play_hosts | map('extract', hostvars, ['__pve_update_validation', 'view']) | list }}"
    timeout: "{{ pve_validate_timeout }}"
  any_errors_fatal: true

- name: Wait until HA and Ceph are idle
  sddc.pve.pve_update:
    cluster_name: "{{ cluster_name }}"
    state: idle
    timeout: "{{ pve_update_settle_timeout if __pve_waits_until_stable else 30 }}"
  run_once: true
  any_errors_fatal: true
