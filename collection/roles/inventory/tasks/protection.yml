---
# Finds out what the run has left unprotected, for the playbook's summary. Without HA, that is needed only if predict.yml has run, and in
# check mode its prediction stands. A node that does not respond must not prevent the summary.
- name: Find out which failures the cluster survives now
  when: not ansible_check_mode if __pve_predicted.risks_before is defined else __pve_may_use_ha
  ignore_unreachable: true
  block:
    - name: Gather each node's capacity for guests
      sddc.pve.pve_cluster_info:
        storages: "{{ __pve_may_use_ha }}"
      register: __pve_capacity
      when: __pve_info.info is defined

    - name: Compare the failures that the cluster survives with those before the run
      sddc.pve.pve_protection_info:
        nodes: "{{ __pve_capacities }}"
        risks_before: "{{ __pve_predicted.risks_before | default(omit) }}"
      # run_once is not used, because it would end the play if the node became unreachable.
      when: inventory_hostname == __pve_current_members | first | default('')
