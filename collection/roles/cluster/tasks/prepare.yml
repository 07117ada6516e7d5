---
# pvecm add has the member list its node and nothing else; with every other method pve_cluster_member does this as it admits.
- name: Remove quorum options that a larger cluster must not have
  sddc.pve.pve_cluster_member:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    state: prepared
    nodes:
      - name: "{{ __pve_joining.name }}"
        links: "{{ __pve_joining.links }}"
        votes: "{{ __pve_joining.votes | default(omit) }}"
    timeout: "{{ pve_join_timeout }}"
  vars:
    # These methods join one node at a time.
    __pve_joining: "{{ __pve_plan.nodes | selectattr('name', 'equalto', __pve_planned_wave | first) | first }}"
  delegate_to: "{{ __pve_primary_host }}"
  run_once: true
