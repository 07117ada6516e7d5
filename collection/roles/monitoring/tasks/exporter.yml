---
- name: Check that the monitoring addresses are known
  ansible.builtin.assert:
    that: __pve_scrapers | length > 0 and __pve_scrapers | reject('match', '^[0-9a-fA-F.:]+(/[0-9]+)?$') | length == 0
    fail_msg: >-
      {{ 'no monitoring host is defined: add a host outside the cluster to the monitoring group, or set pve_monitoring_from to the
      address of your existing Prometheus' if not __pve_scrapers else
      'set the IP address of ' ~ (__pve_scrapers | reject('match', '^[0-9a-fA-F.:]+(/[0-9]+)?$') | join(', ')) ~
      ' in the inventory (pve_address), because the nodes restrict access to their metrics by IP address' }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check that the node exporter port is free
  ansible.builtin.include_tasks: ports.yml
  vars:
    __pve_bind_address: 0.0.0.0
    __pve_ports: {prometheus-node-exporter: 9100}
    __pve_ports_remedy: >-
      Disable that exporter ("systemctl disable --now node_exporter") and rerun the playbook to replace it with Debian's exporter.
      List the hosts that scrape it in pve_monitoring_from

- name: Check for an existing exporter
  ansible.builtin.stat:
    path: /usr/bin/prometheus-node-exporter
  register: __pve_exporter

- name: Check for an existing access restriction
  ansible.builtin.include_tasks: read_restriction.yml

# Debian starts the exporter, open to everyone, as soon as it is installed, so the restriction must be in place first. A pre-existing
# exporter is restricted only on request, because it may have other clients that must not be locked out.
- name: Restrict the exporter to the monitoring hosts
  when: not __pve_exporter.stat.exists or __pve_has_restriction or pve_monitoring_from is defined
  block:
    - name: Create the directory for the access restriction
      ansible.builtin.file:
        path: "{{ __pve_restriction_file | dirname }}"
        state: directory
        mode: "0755"
      register: __pve_monitoring_directory

    - name: Write the access restriction
      ansible.builtin.template:
        src: exporter.conf.j2
        dest: "{{ __pve_restriction_file }}"
        mode: "0644"
      register: __pve_restriction_written

- name: Install Debian's node exporter
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: packages
  vars:
    __pve_packages: [prometheus-node-exporter]

- name: Start the exporter
  ansible.builtin.systemd_service:
    name: prometheus-node-exporter
    daemon_reload: "{{ __pve_restriction_written.changed | default(false) }}"
    state: "{{ 'restarted' if __pve_restriction_written.changed | default(false) else 'started' }}"
    enabled: true
  when: not (ansible_check_mode and not __pve_exporter.stat.exists)
  register: __pve_monitoring_exporter_started

- name: Write the node's cluster metrics
  sddc.pve.pve_metrics:
    interval: "{{ pve_monitoring_interval }}"
    clients: "{{ __pve_scrapers }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
  register: __pve_metrics
  any_errors_fatal: true
