---
- name: Install Debian's Prometheus and Alertmanager
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: packages
  vars:
    __pve_packages: [prometheus, prometheus-alertmanager]

- name: Write the alert rules
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /etc/prometheus/{{ item }}
    mode: "0644"
    validate: promtool check rules %s
  loop: [sddc_pve.rules.yml, sddc_pve_ceph.rules.yml]
  when: __pve_has_servers
  register: __pve_rules

# The configuration is written after the rules, because older versions of promtool cannot validate it without them.
- name: Write the configuration
  ansible.builtin.template:
    src: "{{ item.src }}"
    dest: "{{ item.dest }}"
    owner: root
    group: prometheus
    mode: "{{ item.mode | default('0644') }}"
    validate: "{{ item.validate | default(omit) }}"
  loop:
    - {src: prometheus.yml.j2, dest: /etc/prometheus/prometheus.yml, validate: promtool check config %s}
    - {src: alertmanager.yml.j2, dest: /etc/prometheus/alertmanager.yml, validate: amtool check-config %s, mode: "0640"}
    - {src: prometheus.default.j2, dest: /etc/default/prometheus}
    - {src: alertmanager.default.j2, dest: /etc/default/prometheus-alertmanager}
  loop_control:
    label: "{{ item.dest }}"
  # The Alertmanager configuration may contain a password.
  diff: false
  when: __pve_has_servers
  register: __pve_written

- name: Start Prometheus and Alertmanager
  ansible.builtin.systemd_service:
    name: "{{ item }}"
    state: "{{ 'restarted' if __pve_written.changed or __pve_rules.changed else 'started' }}"
    enabled: true
  loop: [prometheus-alertmanager, prometheus]
  when: __pve_has_servers
  register: __pve_monitoring_servers_started

- name: Verify that monitoring works
  ansible.builtin.include_tasks: verify.yml
  when: not ansible_check_mode
