---
# Hosts that answer; the first of them does the thinking.
__pve_recover_reached: >-
  {%- set reached = [] -%}
  {%- for host in ansible_play_hosts_all if hostvars[host].__pve_info.info is defined -%}
  {%-   set _ = reached.append(host) -%}
  {%- endfor -%}
  {{ reached }}

# Why a remedy was not carried out.
__pve_recover_refused: >-
  {%- set messages = [] -%}
  {%- for host in ansible_play_hosts_all -%}
  {%-   set of = hostvars[host] -%}
  {%-   set results = [of.__pve_remedy | default({}), of.__pve_withdrawal | default({}), of.__pve_repair | default({})] -%}
  {%-   for result in results if result.failed | default(false) -%}
  {%-     set _ = messages.append(result.msg) -%}
  {%-   endfor -%}
  {%- endfor -%}
  {{ messages | unique }}

# Commands are printed to be carried out as they stand: YAML would fold the lines of a list, and keeps those of a text.
__pve_recover_report: "{{ __pve_diagnosis.report | join('\n') if __pve_is_yaml else __pve_diagnosis.report }}"
__pve_recover_left: "{{ __pve_left_lines | join('\n') if __pve_is_yaml else __pve_left_lines }}"
__pve_left_lines: "{{ __pve_diagnosis.report + __pve_recover_refused }}"
