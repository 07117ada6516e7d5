---
- name: Check that the monitoring addresses are known
  ansible.builtin.assert:
    that: __pve_scrapers | length > 0 and __pve_scrapers | reject('match', '^[0-9a-fA-F.:]+(/[0-9]+)?$') | length == 0
    fail_msg: >-
      {{ 'put a host outside of the cluster into the group monitoring; or, where there is a Prometheus already, name its address with
      pve_monitoring_from' if not __pve_scrapers else
      'give the IP address of ' ~ (__pve_scrapers | reject('match', '^[0-9a-fA-F.:]+(/[0-9]+)?$') | join(', ')) ~
      ' in the inventory (pve_address): the nodes answer to nobody else' }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check that the port of the node exporter is free
  ansible.builtin.include_tasks: ports.yml
  vars:
    __pve_at: 0.0.0.0
    __pve_ports: {prometheus-node-exporter: 9100}
    __pve_ports_remedy: >-
      Disable that exporter ("systemctl disable --now node_exporter") and run this again: Debian's replaces it. List
      the hosts that scrape it in pve_monitoring_from

- name: Look for an existing exporter
  ansible.builtin.stat:
    path: /usr/bin/prometheus-node-exporter
  register: __pve_exporter

- name: Look for the exporter's access restriction
  ansible.builtin.include_tasks: limit.yml

# Debian starts the exporter as soon as it is installed, for everybody: the limit is there first. Somebody may ask an exporter that was
# there before, and is not to be locked out.
- name: Let the exporter answer only the monitoring hosts
  when: not __pve_exporter.stat.exists or __pve_has_limit or pve_monitoring_from is defined
  block:
    - name: Create the directory for the access restriction
      ansible.builtin.file:
        path: "{{ __pve_exporter_limit | dirname }}"
        state: directory
        mode: "0755"

    - name: Write the access restriction
      ansible.builtin.template:
        src: exporter.conf.j2
        dest: "{{ __pve_exporter_limit }}"
        mode: "0644"
      register: __pve_limit_written

- name: Install Debian's node exporter
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: packages
  vars:
    __pve_packages: [prometheus-node-exporter]

- name: Start the exporter
  ansible.builtin.systemd_service:
    name: prometheus-node-exporter
    daemon_reload: "{{ __pve_limit_written.changed | default(false) }}"
    state: "{{ 'restarted' if __pve_limit_written.changed | default(false) else 'started' }}"
    enabled: true
  when: not (ansible_check_mode and not __pve_exporter.stat.exists)

- name: Write the node's metrics of the cluster
  sddc.pve.pve_metrics:
    interval: "{{ pve_monitoring_interval }}"
    clients: "{{ __pve_scrapers }}"
  register: __pve_metrics
  any_errors_fatal: true
