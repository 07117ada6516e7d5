---
- name: Create the directory that records which scripts have run
  ansible.builtin.file:
    path: "{{ __pve_post_install_marker | dirname }}"
    state: directory
    mode: "0700"

- name: Run the script unless this version has already run
  ansible.builtin.script:
    cmd: "{{ __pve_post_install_path | quote }}"
    creates: "{{ __pve_post_install_marker }}"
  when: __pve_post_install_text == __pve_post_install_saved

- name: Copy the script without Windows line endings or a byte order mark
  ansible.builtin.copy:
    content: "{{ __pve_post_install_text }}\n"
    dest: "{{ __pve_post_install_marker }}.script"
    mode: "0700"
  when: __pve_post_install_text != __pve_post_install_saved

- name: Run the copied script unless this version has already run
  ansible.builtin.command:
    cmd: "{{ __pve_post_install_marker }}.script"
    creates: "{{ __pve_post_install_marker }}"
  when: __pve_post_install_text != __pve_post_install_saved

- name: Record that this version of the script has run
  ansible.builtin.copy:
    content: "{{ pve_post_install_script | basename }} has run\n"
    dest: "{{ __pve_post_install_marker }}"
    mode: "0644"
  register: __pve_script_recorded
