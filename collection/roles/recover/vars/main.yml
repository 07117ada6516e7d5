---
# corosync is restarted on one member at a time, so that a large cluster keeps its quorum.
__pve_recover_is_rolling: "{{ 'restart_corosync' in __pve_first_diagnosis.diagnoses | map(attribute='action') }}"

# The results of the attempted remedies, and the error messages of those that failed.
__pve_recover_attempts: "{{ ansible_play_hosts_all | sddc.pve.collect(hostvars, only=['__pve_remedy', '__pve_withdrawal', '__pve_repair']) }}"
__pve_recover_results: >-
  {{ __pve_recover_attempts.values() | map('dict2items') | flatten | map(attribute='value') | list + __pve_rolling_remedy.results | default([]) }}
__pve_recover_refused: "{{ __pve_recover_results | select('failed') | map(attribute='msg') | unique }}"
# The remedies that were applied. A run that fails must list them itself, because it does not reach the summary.
__pve_recover_applied: >-
  {{ (__pve_recover_results | map(attribute='applied', default=[]) | flatten +
  __pve_recover_results | selectattr('applied', 'undefined') | select('changed') | map(attribute='msg') | list)
  | unique | map('regex_replace', '^', 'done: ') }}

# How the printed commands start a playbook: with this run's inventories, relative to the current directory where possible.
__pve_recover_command: >-
  {{ (['ansible-playbook'] + ansible_inventory_sources | map('regex_replace', '^' ~ __pve_start_dir | regex_escape ~ '/', '') | map('quote') | list)
  | join(' -i ') }}
