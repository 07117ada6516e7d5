---
- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ __pve_plan.report }}"
  run_once: true

# Nothing of it has changed in check mode. Where another controller was waited for, or your script has run, all may be new.
- name: Verify that the nodes are prepared
  ansible.builtin.include_tasks: preflight.yml
  vars:
    __pve_unproven: >-
      {{ __pve_left_to_prove if __pve_claimed.attempts | default(1) == 1 and not (__pve_prepared | default({})).is_script_due | default(false)
      else omit }}
  when: not ansible_check_mode

- name: Measure corosync's links
  ansible.builtin.include_tasks: probe.yml
  when:
    - pve_probe | bool
    # Another controller has just measured them.
    - __pve_claimed.attempts | default(1) == 1
    # A responder would be a change, if one for a moment.
    - not ansible_check_mode
    - ansible_play_hosts | length > 1

- name: Renew the claim
  ansible.builtin.include_tasks: renew.yml
  when: not ansible_check_mode

- name: Create the cluster
  sddc.pve.pve_cluster_create:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    claim: "{{ __pve_claim | default(omit) }}"
    links: "{{ __pve_self.links }}"
    nodeid: "{{ __pve_self.nodeid | default(omit) }}"
    votes: "{{ __pve_self.votes | default(omit) }}"
    token_coefficient: "{{ pve_token_coefficient | default(omit) }}"
    timeout: "{{ pve_create_timeout }}"
  when: __pve_plan.plan[__pve_name].action == 'create'
  any_errors_fatal: true
