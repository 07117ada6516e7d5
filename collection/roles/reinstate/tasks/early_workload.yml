---
# The workload normally waits until the cluster role has verified the cluster. A problem elsewhere in the cluster would end the run at that
# point, and must not keep the Ceph daemons and the guests of the reinstated nodes stopped.
- name: Look for problems that would fail the verification
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    # The cluster role does not fail because of these checks.
    skip: [ceph, ha, quorum-majority, address-told, guest-services, sdn-loaded, api-reachable, migration-login]
    report_only: true
    timeout: 20
  register: __pve_reinstate_validation

- name: Restore the Ceph daemons and the guests before the verification
  ansible.builtin.include_tasks: workload.yml
  when: ansible_play_hosts | map('extract', hostvars, ['__pve_reinstate_validation', 'ok']) | reject | list | length > 0
