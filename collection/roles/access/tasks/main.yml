---
# It must be possible to revoke a token while a node is offline.
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true

- name: Create the directory for the secrets on the controller
  ansible.builtin.file:
    path: "{{ __pve_access_path }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  vars: &controller
    ansible_become: false
  run_once: true
  any_errors_fatal: true
  register: __pve_access_created

- name: Find encrypted secrets
  ansible.builtin.find:
    paths: "{{ __pve_access_path }}"
    patterns: "{{ __pve_access_names | difference(__pve_access_revoked) | map('regex_replace', '$', '.token') | list or ['.'] }}"
    contains: '\$ANSIBLE_VAULT;'
  delegate_to: localhost
  vars: *controller
  register: __pve_access_vaulted
  when: pve_access_vault_password | string | length == 0
  run_once: true
  any_errors_fatal: true

- name: Refuse to overwrite encrypted secrets without the vault password
  ansible.builtin.fail:
    msg: >-
      nothing was changed: {{ __pve_access_vaulted.files | map(attribute='path') | join(', ') }} would be overwritten with plain text. Set
      pve_access_vault_password, or remove the file if the secret may be stored unencrypted
  when: __pve_access_vaulted.matched | default(0) > 0
  run_once: true
  any_errors_fatal: true

- name: Create, rotate and revoke API tokens
  sddc.pve.pve_access:
    cluster_name: "{{ cluster_name }}"
    logins: "{{ pve_access_logins }}"
    rotate: "{{ pve_access_rotate }}"
    revoke: "{{ pve_access_revoke }}"
    api_host: "{{ pve_access_host | default(omit) }}"
    directory: "{{ __pve_access_path }}"
    vault: "{{ pve_access_vault_password | string | length > 0 }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_best_member }}"
  register: __pve_access
  run_once: true
  any_errors_fatal: true

- name: Store the files on the controller
  # Check mode does not create tokens, so there may be no secret to read.
  when: not (ansible_check_mode and __pve_access is changed)
  run_once: true
  any_errors_fatal: true
  block:
    - name: Read the secrets and the cluster's CA certificate
      sddc.pve.pve_access_info:
        cluster_name: "{{ cluster_name }}"
        secrets_of: "{{ __pve_access.names }}"
      delegate_to: "{{ __pve_best_member }}"
      register: __pve_access_info
      no_log: true

    - name: Write the cluster's CA certificate
      ansible.builtin.copy:
        content: "{{ __pve_access_info.authority }}"
        dest: "{{ __pve_access_path }}/authority.pem"
        mode: "0644"
      delegate_to: localhost
      vars: *controller
      diff: false
      register: __pve_access_authority

    - name: Write the secrets
      ansible.builtin.copy:
        # The salt is derived from the secret, so that the file changes only when the secret does.
        content: >-
          {{ __pve_access_info.secrets[item] | ansible.builtin.vault(pve_access_vault_password | string,
          salt=__pve_access_info.secrets[item] | hash('sha256')) if pve_access_vault_password else __pve_access_info.secrets[item] }}
        decrypt: false
        dest: "{{ __pve_access_path }}/{{ item }}.token"
        mode: "0600"
      # File names on the controller must come from the user's variables, never from a node.
      loop: "{{ __pve_access.names | select('in', __pve_access_names) | list }}"
      delegate_to: localhost
      vars: *controller
      diff: false
      no_log: true
      register: __pve_access_written

    - name: Remove the secrets of revoked tokens
      ansible.builtin.file:
        path: "{{ __pve_access_path }}/{{ item }}.token"
        state: absent
      loop: "{{ __pve_access.revoked | select('in', __pve_access_revoked) | list }}"
      delegate_to: localhost
      vars: *controller
      register: __pve_access_removed

    - name: Show the settings to paste into each tool
      ansible.builtin.debug:
        msg: "{{ lookup('sddc.pve.copyable', __pve_access.usage if __pve_is_yaml else __pve_access.usage.splitlines()) }}"
      when: __pve_access.names | length > 0
