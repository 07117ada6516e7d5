---
- name: Stop writing metrics
  sddc.pve.pve_metrics:
    state: absent

- name: Look for the exporter's access restriction
  ansible.builtin.include_tasks: limit.yml

- name: Remove the exporter, or only its access restriction if it was installed before
  when: __pve_has_limit
  block:
    - name: Remove Debian's node exporter
      ansible.builtin.apt:
        name: prometheus-node-exporter
        state: absent
        purge: true
      when: not __pve_exporter_is_foreign

    - name: Remove the access restriction
      ansible.builtin.file:
        path: "{{ __pve_exporter_limit }}"
        state: absent

    - name: Remove its directory if it is empty
      ansible.builtin.command:
        argv: [find, "{{ __pve_exporter_limit | dirname }}", -maxdepth, "0", -empty, -print, -delete]
      register: __pve_emptied
      changed_when: __pve_emptied.stdout | length > 0

    - name: Let the exporter answer its former clients again
      ansible.builtin.systemd_service:
        name: prometheus-node-exporter
        daemon_reload: true
        state: restarted
      when: __pve_exporter_is_foreign
