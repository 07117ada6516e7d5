---
# Unless cluster_name is set, takes the name of the cluster that the nodes are in. Requires __pve_info on each host. The name is kept for
# the rest of the run, because the facts are gathered again and nodes may leave the cluster.
- name: Determine the name of the cluster
  when: cluster_name is undefined and __pve_reachable | length > 0
  vars:
    __pve_new_cluster_name: "{{ undef() }}"
  run_once: true
  any_errors_fatal: true
  block:
    - name: Find the cluster that the nodes are in
      sddc.pve.pve_inventory_info:
        hosts: "{{ __pve_hosts }}"
        may_be_in_different_clusters: "{{ __pve_reports_other_clusters }}"
      delegate_to: "{{ __pve_reachable | first | default(inventory_hostname) }}"
      register: __pve_existing

    # The name comes from a node, and becomes part of file names on the controller.
    - name: Use the name of that cluster
      ansible.builtin.set_fact:
        __pve_cluster_name: "{{ __pve_existing.cluster_name }}"
      when: __pve_existing.cluster_name is match('[A-Za-z0-9][A-Za-z0-9_.-]*\\Z')
