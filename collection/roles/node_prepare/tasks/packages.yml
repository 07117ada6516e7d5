---
# Installs the Debian packages in __pve_packages on any host. A new host has no package lists yet, so they are refreshed if the first
# attempt fails. Errors during the refresh are ignored, because one unreadable source, such as a repository that requires a missing
# subscription, does not affect the others.
- name: Install the packages using the cached package lists
  ansible.builtin.apt: &packages
    name: "{{ __pve_packages }}"
    install_recommends: false
  register: __pve_packages_installed
  # Only the second attempt is reported as a failure.
  failed_when: false

- name: Try again with new package lists
  # The module returns a message only if it fails.
  when: __pve_packages_installed.msg is defined
  block:
    - name: Refresh the package lists
      ansible.builtin.command:
        argv: [apt-get, update, --quiet]
      changed_when: false
      failed_when: false

    - name: Install the packages using the refreshed package lists
      ansible.builtin.apt: *packages
      register: __pve_packages_retry
      # Check mode does not refresh the package lists.
      changed_when: __pve_packages_retry.changed | default(false) or ansible_check_mode
      failed_when: __pve_packages_retry.failed | default(false) and not ansible_check_mode
      any_errors_fatal: true
