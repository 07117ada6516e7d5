---
# The script as it was saved. A Windows editor may have added a byte order mark and carriage returns, which would break the interpreter
# line.
__pve_post_install_saved: "{{ lookup('ansible.builtin.file', __pve_post_install_path) }}"
# By default, Ansible would search for the file only inside the collection.
__pve_post_install_path: >-
  {{ lookup('ansible.builtin.first_found', [pve_post_install_script | expanduser], skip=true,
  paths=[lookup('ansible.builtin.env', 'PWD'), inventory_dir] | select | list) | default(pve_post_install_script, true) }}
__pve_post_install_text: >-
  {{ __pve_post_install_saved | regex_replace('^\ufeff', '') | regex_replace('\r\n', '\n')
  if __pve_post_install_saved is match('\ufeff?#!') else __pve_post_install_saved }}
__pve_post_install_marker: /var/lib/sddc-pve/post-install/{{ __pve_post_install_text | hash('sha256') }}
