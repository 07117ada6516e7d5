---
# This file exists only in a copy that ansible-galaxy installed from a git URL, which has no binary. In a regular build, `cargo xtask stage`
# replaces it with the project's playbooks.
- name: Explain how to install the collection with its binary
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Show the installation command
      ansible.builtin.fail:
        msg: >-
          this copy of the collection has no modules, because ansible-galaxy does not compile what it installs from a git URL: run
          `rm -r {{ playbook_dir | dirname }} && {{ ansible_playbook_python }} -m pip install git+URL` with the same URL (requires Rust)
