---
# Validates the cluster from every host in the group and registers the result as __pve_info, for check.yml and report.yml. No host fails or
# leaves the play, whatever the result, because an unhealthy cluster must be checked too.
- name: Check the cluster from every node
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ __pve_accepted }}"
    check_backups: true
    check_storages: true
    report_only: true
    timeout: "{{ pve_check_timeout | default(5 + pve_check_stable_for | default(0) | int) }}"
    stable_for: "{{ pve_check_stable_for | default(0) }}"
  register: __pve_info
  failed_when: false
  vars:
    __pve_skips_unreachable: true
    # Unless cluster_name is set, each node validates the cluster that it is in.
    __pve_new_cluster_name: "{{ omit }}"
