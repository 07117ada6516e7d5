---
# Unless cluster_name is set, takes the name of the cluster that the nodes are in. Requires __pve_info on each host, and connects to no
# host. The name is kept for the rest of the run, because the facts are gathered again and nodes may leave the cluster.
- name: Determine the name of the cluster
  when: cluster_name is undefined
  vars:
    __pve_new_cluster_name: "{{ undef() }}"
  run_once: true
  any_errors_fatal: true
  block:
    - name: Stop if the nodes are in different clusters
      ansible.builtin.fail:
        msg: >-
          nothing was changed: the nodes of the group {{ pve_group }} are in different clusters
          ({{ __pve_clusters.items() | map('join', ' in ') | join(', ') }}). Keep the nodes of only one cluster in the group
      when: not __pve_reports_other_clusters and __pve_clusters.values() | unique | length > 1

    - name: Use the name of the cluster that the nodes are in
      ansible.builtin.set_fact:
        __pve_cluster_name: "{{ __pve_reported_name }}"
      when: __pve_reported_name | length > 0
