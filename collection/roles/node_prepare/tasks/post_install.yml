---
- name: Create the directory that remembers which scripts have run
  ansible.builtin.file:
    path: "{{ __pve_post_install_done | dirname }}"
    state: directory
    mode: "0755"

- name: Run your script unless this content has run
  ansible.builtin.script:
    cmd: "{{ __pve_post_install_path | quote }}"
    creates: "{{ __pve_post_install_done }}"
  when: __pve_post_install_text == __pve_post_install_saved

- name: Copy your script without Windows line endings and byte order mark
  ansible.builtin.copy:
    content: "{{ __pve_post_install_text }}\n"
    dest: "{{ __pve_post_install_done }}.script"
    mode: "0700"
  when: __pve_post_install_text != __pve_post_install_saved

- name: Run it unless this content has run
  ansible.builtin.command:
    cmd: "{{ __pve_post_install_done }}.script"
    creates: "{{ __pve_post_install_done }}"
  when: __pve_post_install_text != __pve_post_install_saved

- name: Remember that this content has run
  ansible.builtin.copy:
    content: "{{ pve_post_install_script | basename }} has run\n"
    dest: "{{ __pve_post_install_done }}"
    mode: "0644"
