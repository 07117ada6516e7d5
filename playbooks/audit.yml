---
# Shows the audit logs of all nodes in one table, and fails if a log has been altered.
#   ansible-playbook -i hosts.ini sddc.pve.audit [-e pve_audit_count=200]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: audit

- name: Show the audit logs of the nodes
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  vars:
    __pve_row_format: "%-20s  %-8s  %-13s  %-9s  %-11s  %-10s  %-20s  %s"
    __pve_audit_logs: "{{ ansible_play_hosts | map('extract', hostvars, '__pve_audit') | selectattr('entries', 'defined') | list }}"
    __pve_table: >-
      {%- set lines = [__pve_row_format | format('time', 'node', 'operation', 'method', 'result', 'credential', 'user', 'subjects')] -%}
      {%- for entry in __pve_audit_logs | map(attribute='entries') | flatten | selectattr('time', 'defined') | sort(attribute='time') -%}
      {%-   set actor = entry.who | default({}) -%}
      {%-   set user = [actor.sudo_user | default(actor.user | default('-'), true), actor.controller | default('local', true)] | join('@') -%}
      {%-   set _ = lines.append(__pve_row_format | format(entry.time, entry.node | default('?'), entry.operation | default('?'),
                                 entry.method | default('-', true), entry.result | default('?'),
                                 entry.credential | default('-', true), user, entry.subjects | default([]) | join(','))) -%}
      {%- endfor -%}
      {{ lines }}
  tasks:
    - name: Read and verify the audit log of each node
      sddc.pve.pve_audit_info:
        count: "{{ pve_audit_count | default(50) }}"
      register: __pve_audit

    - name: Show the audit log entries
      ansible.builtin.debug:
        msg: "{{ __pve_table }}"
      run_once: true

    - name: Report whether the audit log is intact
      ansible.builtin.assert:
        that: __pve_audit.ok
        success_msg: "{{ __pve_audit.msg }}"
        fail_msg: "{{ [__pve_audit.msg] + __pve_audit.findings }}"
