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

    - name: Create the target directory
      ansible.builtin.file:
        path: "{{ __pve_directory }}"
        state: directory
        mode: u+rwx
      register: __pve_created

    - name: Create a temporary directory
      ansible.builtin.tempfile:
        state: directory
      register: __pve_parts
      changed_when: false

    - name: Assemble the modules
      when: not ansible_check_mode
      block:
        # The binary cannot run at all on another CPU architecture, so a shell script has to report that error. The binary selects the
        # module by the name it is called with, which only bash can set. Without bash, it uses the module name that Ansible passes.
        - name: Write the launcher script
          ansible.builtin.copy:
            dest: "{{ __pve_parts.path }}/head"
            mode: "0600"
            content: |
              #!/bin/sh
              says() { printf '{"failed": true, "msg": "this module %s"}\n' "$1"; exit 1; }
              [ "$(uname -sm)" = "Linux x86_64" ] || says "needs Linux x86_64, and this host is $(uname -sm)"
              copy=$(mktemp "$0.XXXXXX" 2>/dev/null || mktemp) && tail -n +8 "$0" >"$copy" || says "finds no room to unpack itself"
              chmod 700 "$copy"; exec 9<"$copy"; rm "$copy"
              command -v bash >/dev/null && exec bash --norc -pc 'exec -a "$0" /proc/self/fd/9 "$@"' "$0" "$@"
              exec /proc/self/fd/9 "$@"
          changed_when: false

        - name: Link the binaries
          ansible.builtin.file:
            src: "{{ __pve_plugins }}/plugin_utils/_bin/x86_64/{{ item }}"
            dest: "{{ __pve_parts.path }}/{{ item }}"
            state: link
            follow: false
          loop: [pve, pve-provision, pve-lab-host]
          changed_when: false

        - name: Write the modules
          ansible.builtin.assemble:
            src: "{{ __pve_parts.path }}"
            regexp: "^(head|{{ 'pve-provision' if item is match('pve_provision') else 'pve-lab-host' if item is match('pve_lab') else 'pve' }})$"
            dest: "{{ __pve_directory }}/{{ item }}"
            mode: "0755"
          loop: "{{ __pve_modules }}"
          register: __pve_assembled
      always:
        - name: Remove the temporary directory
          ansible.builtin.file:
            path: "{{ __pve_parts.path }}"
            state: absent
          changed_when: false

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          changes:
            - "{{ 'the directory ' ~ __pve_directory if __pve_created is changed else '' }}"
            - "{{ ('would write ' if ansible_check_mode else 'wrote ') ~ __pve_written | join(', ') if __pve_written else '' }}"
          state: "{{ '' if ansible_check_mode else __pve_directory ~ ' contains ' ~ __pve_modules | join(', ') }}"
      vars:
        # Check mode does not compare the files.
        __pve_written: "{{ __pve_modules if ansible_check_mode else __pve_assembled.results | select('changed') | map(attribute='item') | list }}"
      run_once: true
