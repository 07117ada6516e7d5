---
# Writes standalone modules, which work without the collection, to a directory such as a role's library/.
#   ansible-playbook sddc.pve.library -e pve_modules=pve_cluster_info -e pve_library=roles/mine/library
- name: Write modules that work without the collection
  hosts: localhost
  strategy: ansible.builtin.linear
  connection: local
  gather_facts: false
  vars:
    # The become keyword would not be enough, because inventory variables take precedence over it.
    ansible_become: false
    __pve_plugins: "{{ playbook_dir }}/../plugins"
    __pve_directory: >-
      {{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), pve_library | default('library') | expanduser] | ansible.builtin.path_join }}
    __pve_requested: "{{ pve_modules | default([]) }}"
    __pve_modules: "{{ (__pve_requested.split(',') if __pve_requested is string else __pve_requested) | map('trim') | map('replace', 'sddc.pve.', '') }}"
    __pve_module_names: "{{ query('ansible.builtin.fileglob', __pve_plugins ~ '/modules/*.py') | map('basename') | map('splitext') | map('first') }}"
    # The binaries also accept the former names of modules.
    __pve_former_module_names: "{{ (lookup('ansible.builtin.file', __pve_plugins ~ '/../meta/runtime.yml') | from_yaml).plugin_routing.modules | list }}"
    __pve_unknown: "{{ __pve_modules | reject('in', __pve_module_names + __pve_former_module_names) | list }}"
  tasks:
    - name: Check for misspelt variables
      sddc.pve.pve_site:
        step: check_inventory

    - name: Check the module names
      ansible.builtin.assert:
        that: __pve_modules | length > 0 and __pve_unknown | length == 0
        fail_msg: >-
          Nothing was changed: {{ 'unknown module ' ~ __pve_unknown | join(', ') if __pve_unknown else 'no module was specified' }}.
          Set pve_modules to one or more of {{ __pve_module_names | sort | join(', ') }}
        quiet: true

    - name: Write the modules
      sddc.pve.pve_site:
        step: write_library
        library:
          directory: "{{ __pve_directory }}"
          modules: "{{ __pve_modules }}"
          available: "{{ __pve_module_names + __pve_former_module_names }}"
      register: __pve_library

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          changes:
            - "{{ ('would write ' if ansible_check_mode else 'wrote ') ~ __pve_library.written | join(', ') if __pve_library.written else '' }}"
          state: "{{ '' if ansible_check_mode else __pve_directory ~ ' contains ' ~ __pve_library.modules | join(', ') }}"
      run_once: true
