---
- name: Check whether this role wrote the configuration
  ansible.builtin.command:
    argv: [grep, -qsxF, -e, "{{ __pve_marker }}", -e, "{{ __pve_own_markers }}", /etc/prometheus/prometheus.yml]
  register: __pve_marker_search
  changed_when: false
  check_mode: false
  failed_when: __pve_marker_search.rc > 2

- name: Purge Prometheus and Alertmanager, including their data
  ansible.builtin.apt:
    name: [prometheus, prometheus-alertmanager, ceph-prometheus-alerts]
    state: absent
    purge: true
  when: __pve_marker_search.rc == 0
  register: __pve_monitoring_purged

# The files are listed individually because other exporters may keep files in the same directories.
- name: Remove the configuration and data files
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - /etc/prometheus/prometheus.yml
    - /etc/prometheus/alertmanager.yml
    - /etc/prometheus/sddc_pve.rules.yml
    - /etc/prometheus/sddc_pve_ceph.rules.yml
    - /var/lib/prometheus/metrics2
    - /var/lib/prometheus/alertmanager
    - /etc/default/prometheus
    - /etc/default/prometheus-alertmanager
  when: __pve_marker_search.rc == 0
  register: __pve_monitoring_files_removed

- name: Remove the Prometheus directories if they are empty
  ansible.builtin.command:
    argv: [find, /etc, /var/lib, -maxdepth, "1", -type, d, -name, prometheus, -empty, -print, -delete]
  register: __pve_directory_removal
  changed_when: __pve_directory_removal.stdout | length > 0
  when: __pve_marker_search.rc == 0
