---
# What check.yml and report.yml know of a cluster: __pve_info from every host of the group. Nobody fails and nobody leaves the play,
# whatever is found: a cluster is checked when it is sick, too.
- name: Check the cluster from every node
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ __pve_accepted }}"
    backups: true
    report_only: true
    timeout: "{{ pve_check_timeout | default(5 + pve_check_stable_for | default(0) | int) }}"
    stable_for: "{{ pve_check_stable_for | default(0) }}"
  register: __pve_info
  failed_when: false
  vars:
    __pve_skips_unreachable: true
