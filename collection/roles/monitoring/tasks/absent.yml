---
- name: Stop writing metrics
  sddc.pve.pve_metrics:
    state: absent

- name: Check for an existing access restriction
  ansible.builtin.include_tasks: read_restriction.yml

- name: Remove the access restriction, and the exporter if this role installed it
  when: __pve_has_restriction
  block:
    - name: Remove Debian's node exporter
      ansible.builtin.apt:
        name: prometheus-node-exporter
        state: absent
        purge: true
      when: not __pve_exporter_is_foreign
      register: __pve_monitoring_exporter_removed

    - name: Remove the access restriction
      ansible.builtin.file:
        path: "{{ __pve_restriction_file }}"
        state: absent
      register: __pve_monitoring_restriction_removed

    - name: Remove the drop-in directory if it is empty
      ansible.builtin.command:
        argv: [find, "{{ __pve_restriction_file | dirname }}", -maxdepth, "0", -empty, -print, -delete]
      register: __pve_directory_removal
      changed_when: __pve_directory_removal.stdout | length > 0

    - name: Restart the pre-existing exporter without the restriction
      ansible.builtin.systemd_service:
        name: prometheus-node-exporter
        daemon_reload: true
        state: restarted
      when: __pve_exporter_is_foreign
      register: __pve_monitoring_exporter_restarted
