---
- name: Admit the nodes to the cluster
  sddc.pve.pve_site:
    step: admit
    plan: "{{ __pve_plan.document }}"
    wave: "{{ __pve_part_of_wave | default(__pve_wave) }}"
    after: "{{ '__pve_step' if __pve_part_of_wave is defined else omit }}"
  delegate_to: "{{ __pve_plan.primary }}"
  run_once: true
  register: __pve_admitted
  any_errors_fatal: true

- name: Join the cluster
  sddc.pve.pve_cluster_join:
    cluster_name: "{{ cluster_name }}"
    method: "{{ __pve_entry.method }}"
    links: "{{ __pve_entry.links }}"
    nodeid: "{{ __pve_entry.nodeid | default(omit) }}"
    votes: "{{ __pve_entry.votes | default(omit) }}"
    with_guests: "{{ inventory_hostname in __pve_plan.with_guests }}"
    # The join data and the credential that the member has encrypted for this node.
    material: "{{ __pve_entry.material | default(omit) }}"
    credential: "{{ __pve_entry.credential | default(omit) }}"
    # These options are for the methods in which the node contacts the member directly.
    peer: "{{ __pve_entry.peer | default(omit) }}"
    fingerprint: "{{ __pve_entry.fingerprint | default(omit) }}"
    host_keys: "{{ __pve_entry.host_keys | default(omit) }}"
    ssh_user: "{{ pve_join_ssh_user }}"
    ssh_key: "{{ __pve_entry.ssh_key | default(omit) }}"
    password: "{{ pve_join_password if inventory_hostname in __pve_plan.needs_password else omit }}"
    # The next batch only requires these nodes to be members. The validation later waits for all their APIs concurrently.
    wait_for_api: "{{ __pve_entry.method != 'brokered' }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_join_timeout }}"
  vars:
    __pve_entry: "{{ __pve_admitted.joins[inventory_hostname] }}"
    __pve_is_in_wave: true
  when: inventory_hostname in __pve_admitted.joins
  no_log: "{{ inventory_hostname in __pve_plan.needs_password }}"
  register: __pve_step
  # The following tasks roll back a failed join, and the node fails when it is unlocked.
  ignore_errors: true

- name: Stop anything left running by a failed join
  sddc.pve.pve_site:
    step: stop
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
    only_own: true
    admissions: "{{ __pve_admitted.share }}"
    after: __pve_step
  when: __pve_step is failed or inventory_hostname in __pve_admitted.unadmitted
  register: __pve_step
  ignore_errors: true

- name: Roll back failed joins and revoke credentials
  sddc.pve.pve_site:
    step: close
    plan: "{{ __pve_plan.document }}"
    wave: "{{ __pve_part_of_wave | default(__pve_wave) }}"
    admissions: "{{ __pve_admitted.share }}"
    after: __pve_step
  delegate_to: "{{ __pve_plan.primary }}"
  run_once: true
  register: __pve_plan
  any_errors_fatal: true
