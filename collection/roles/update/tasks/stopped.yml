---
# Describes the state of the cluster after the playbook __pve_playbook has failed on __pve_updating, which is one of __pve_order.
- name: Summarise the stopped run
  sddc.pve.pve_site:
    step: show_summary
    summary:
      stopped: true
      changes: ["{{ 'finished nodes: ' ~ __pve_before | join(', ') if __pve_before else '' }}"]
      state: >-
        {{ __pve_updating }} is not finished, and may be out of service{{ '; not started: ' ~ __pve_after | join(', ') if __pve_after else '' }}
      next: Correct the error above, and run sddc.pve.{{ __pve_playbook }} again with the same options. It finishes {{ __pve_updating }} first.
  vars:
    __pve_before: "{{ __pve_order[: __pve_order.index(__pve_updating)] }}"
    __pve_after: "{{ __pve_order[__pve_order.index(__pve_updating) + 1 :] }}"
  run_once: true
