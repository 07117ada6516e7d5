---
# The results of the attempted remedies, and the error messages of those that failed.
__pve_recover_attempts: "{{ ansible_play_hosts_all | sddc.pve.collect(hostvars, only=['__pve_remedy', '__pve_withdrawal', '__pve_repair']) }}"
__pve_recover_refused: >-
  {{ __pve_recover_attempts.values() | map('dict2items') | flatten | map(attribute='value') | select('failed') | map(attribute='msg') | unique }}

# Commands in the report must be printed so that they can be copied and run. YAML output wraps long list items, but preserves the lines of a
# string.
__pve_recover_report: "{{ __pve_diagnosis.report | join('\n') if __pve_is_yaml else __pve_diagnosis.report }}"
__pve_recover_unresolved: "{{ __pve_recover_unresolved_lines | join('\n') if __pve_is_yaml else __pve_recover_unresolved_lines }}"
__pve_recover_unresolved_lines: "{{ __pve_diagnosis.report + __pve_recover_refused }}"
