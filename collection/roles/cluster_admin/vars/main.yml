---
# The path is the same for all versions, so that the sudo rule stays valid when the binary is replaced.
__pve_admin_program: /usr/local/lib/sddc-pve/admin/pve
__pve_admin_command: "{{ __pve_admin_program }} admit"
# The home directory does not depend on the user name, so removing it never deletes another user's files.
__pve_admin_home: /var/lib/sddc-pve-admin
__pve_admin_rule: /etc/sudoers.d/sddc-pve-cluster-admin
__pve_admin_directory: /etc/sddc-pve/admin
# The additional keys, split into one key per element. If an element held two keys, the second would be written without the forced command.
__pve_admin_extra_keys: >-
  {{ [pve_admin_keys] | flatten | map('regex_replace', '[\u00ad\u200b-\u200f\u2060\ufeff]', '') | map('regex_findall', '[^\r\n]+')
  | flatten | map('regex_replace', '\s+', ' ') | map('trim') | reject('match', '#|$') | unique }}
__pve_admin_key_pattern: '(ssh|ecdsa|sk)-[a-z0-9@.-]+ AAAA[A-Za-z0-9+/]{40,}={0,2}( .*)?$'
