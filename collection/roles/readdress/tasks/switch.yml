---
- name: Switch the files, pmxcfs and the certificate of {{ __pve_current_host }}
  sddc.pve.pve_readdress:
    cluster_name: "{{ cluster_name }}"
    step: switch
    audit: "{{ pve_audit }}"
  when: inventory_hostname == __pve_current_host
