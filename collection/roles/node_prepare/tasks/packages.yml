---
# Debian's packages, named in __pve_packages, on any host. A new one has no package lists yet; and a source that can't be read, as that of
# a subscription that is missing, says nothing about the others.
- name: Install packages
  block:
    - name: Install them from the cached package lists
      ansible.builtin.apt: &packages
        name: "{{ __pve_packages }}"
        install_recommends: false
  rescue:
    - name: Refresh the package lists
      ansible.builtin.command:
        argv: [apt-get, update, --quiet]
      changed_when: false
      failed_when: false

    - name: Install them from fresh lists
      ansible.builtin.apt: *packages
      register: __pve_packages_late
      # A check run reads no lists.
      failed_when: __pve_packages_late.failed | default(false) and not ansible_check_mode
      any_errors_fatal: true
