---
- name: Rename {{ __pve_current_host }}
  sddc.pve.pve_rename:
    cluster_name: "{{ cluster_name }}"
    step: rename
    name: "{{ __pve_renaming.new_name }}"
    audit: "{{ pve_audit }}"
  when: inventory_hostname == __pve_current_host
