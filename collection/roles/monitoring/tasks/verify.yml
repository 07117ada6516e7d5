---
- name: Read the state of Prometheus and Alertmanager
  ansible.builtin.command:
    argv: [systemctl, is-active, prometheus, prometheus-alertmanager]
  register: __pve_units
  changed_when: false
  failed_when: false

- name: Check that Prometheus and Alertmanager are running
  ansible.builtin.assert:
    that: __pve_units.rc == 0
    fail_msg: >-
      Prometheus is {{ __pve_units.stdout_lines | join(', Alertmanager ') }} on {{ inventory_hostname }}: check
      "journalctl -u prometheus -u prometheus-alertmanager" on that host. If it shows "status=226/NAMESPACE", the container needs nesting:
      run "pct set ID --features nesting=1" on its node, and restart it
    quiet: true

# The query relies on this role's own rules, because another Prometheus could be listening on the same port.
- name: Wait until Prometheus has metrics from every node
  ansible.builtin.uri:
    url: http://{{ __pve_api }}:9090/api/v1/query?query={{ __pve_monitored_query | urlencode }}
  register: __pve_monitored
  until: __pve_unmonitored | length == 0
  retries: "{{ 20 + pve_monitoring_interval | int }}"
  delay: 2
  ignore_errors: true

- name: Read the scrape errors from Prometheus
  ansible.builtin.uri:
    url: http://{{ __pve_api }}:9090/api/v1/targets?state=active
  register: __pve_active_targets
  when: __pve_unmonitored | length > 0

- name: Check that every node is monitored
  ansible.builtin.assert:
    that: __pve_unmonitored | length == 0
    fail_msg: >-
      {{ inventory_hostname }} receives no metrics from {{ __pve_unmonitored | join(', ') }}
      ({{ __pve_scrape_errors or 'the responding exporter has no cluster metrics' }}). Allow this host to reach TCP port 9100
      (9283 for Ceph) in all firewalls, set its pve_address to the address that the nodes see, and
      check "systemctl status prometheus-node-exporter sddc-pve-metrics.timer" on the nodes
    quiet: true

- name: Count the alerts sent so far
  ansible.builtin.uri:
    url: http://{{ __pve_api }}:9093/metrics
    return_content: true
  register: __pve_sent_before
  retries: 20
  delay: 1
  until: __pve_sent_before is success

- name: Send a test alert
  ansible.builtin.uri:
    url: http://{{ __pve_api }}:9093/api/v2/alerts
    method: POST
    body_format: json
    body:
      - labels:
          alertname: PveTest
          severity: info
          cluster: "{{ cluster_name }}"
          run: "{{ lookup('ansible.builtin.password', '/dev/null', length=8, chars=['digits']) }}"
        annotations:
          summary: Monitoring of {{ cluster_name }} is set up, and alert delivery works
          description: No action is needed.

- name: Wait until the test alert has been delivered
  ansible.builtin.uri:
    url: http://{{ __pve_api }}:9093/metrics
    return_content: true
  register: __pve_sent
  until: __pve_delivery.missing | length == 0 or __pve_delivery.given_up | length > 0
  retries: 45
  delay: 2
  ignore_errors: true

- name: Check that the test alert has been delivered
  ansible.builtin.assert:
    that: __pve_delivery.missing | length == 0
    fail_msg: >-
      Alertmanager on {{ inventory_hostname }} could not send an alert via {{ __pve_delivery.missing | join(', ') }}: check
      "journalctl -u prometheus-alertmanager" on that host, and correct pve_monitoring_smarthost (mail) or pve_monitoring_webhook.
      The role's documentation lists the supported chat services
    quiet: true
