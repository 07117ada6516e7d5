---
# One path for all versions, so that the sudo rule stays right when the program is replaced.
__pve_admin_program: /usr/local/lib/sddc-pve/admin/pve
__pve_admin_command: "{{ __pve_admin_program }} admit"
# Its own, whatever the user is called: removing it takes nobody else's files.
__pve_admin_home: /var/lib/sddc-pve-admin
__pve_admin_rule: /etc/sudoers.d/sddc-pve-cluster-admin
__pve_admin_directory: /etc/sddc-pve/admin
# One key each, whatever file they were read from: of two in one text the second would have no command of its own.
__pve_admin_further_keys: >-
  {{ [pve_admin_keys] | flatten | map('regex_replace', '[\u00ad\u200b-\u200f\u2060\ufeff]', '') | map('regex_findall', '[^\r\n]+')
  | flatten | map('regex_replace', '\s+', ' ') | map('trim') | reject('match', '#|$') | unique }}
__pve_admin_key_form: '(ssh|ecdsa|sk)-[a-z0-9@.-]+ AAAA[A-Za-z0-9+/]{40,}={0,2}( .*)?$'
