---
# The version determines which chat services are supported. An installed version is not upgraded, so it takes precedence over the candidate.
# A newly created container has no package lists yet.
- name: Read the Alertmanager version and the host name
  ansible.builtin.command:
    argv:
      - sh
      - -c
      - |
        version() {
            LC_ALL=C apt-cache policy prometheus-alertmanager | sed -n 's/^  [IC][a-z]*: \([0-9].*\)/\1/p' | head -n 1
        }
        [ -n "$(version)" ] || apt-get -qq update >&2
        echo "version $(version)"
        echo "host $(hostname --fqdn || hostname)"
  register: __pve_monitoring_host
  changed_when: false
  check_mode: false

- name: Check that alerts can be sent
  ansible.builtin.assert:
    that: __pve_alerting.faults | length == 0
    fail_msg: "{{ __pve_alerting.faults | join('. ') }}"
    quiet: true
  any_errors_fatal: true

# Both values end up on a command line, where an empty address would mean all addresses.
- name: Check the listen address and the retention time
  ansible.builtin.assert:
    that:
      - pve_monitoring_listen is match('([A-Za-z0-9.-]+|[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*|\\[[0-9A-Fa-f:.]+\\])\\Z')
      - pve_monitoring_retention is match('(0|([0-9]+(ms|[smhdwy]))+)\\Z')
    fail_msg: >-
      pve_monitoring_listen is {{ pve_monitoring_listen | to_json }} and pve_monitoring_retention is {{ pve_monitoring_retention | to_json }}:
      set them to a single IP address of the monitoring host and a duration such as 30d
    quiet: true
  any_errors_fatal: true

- name: Read the existing configuration
  ansible.builtin.command:
    argv:
      - sh
      - -c
      # An unmodified file from the Debian package may be replaced.
      - |
        marker=$1 own_markers=$2; shift 2
        for file; do
            [ -s "$file" ] || continue
            head -n 1 "$file" | grep -qxF -e "$marker" -e "$own_markers" && continue
            sum=$(md5sum <"$file" | cut -c 1-32)
            dpkg-query --showformat '${Conffiles}' --show prometheus prometheus-alertmanager 2>/dev/null | grep -q "$sum" || echo "$file"
        done
      - sh
      - "{{ __pve_marker }}"
      - "{{ __pve_own_markers }}"
      - /etc/prometheus/prometheus.yml
      - /etc/prometheus/alertmanager.yml
      - /etc/default/prometheus
      - /etc/default/prometheus-alertmanager
  register: __pve_foreign
  changed_when: false
  check_mode: false

- name: Check that no unmanaged configuration would be overwritten
  ansible.builtin.assert:
    that: __pve_foreign.stdout_lines | length == 0
    fail_msg: >-
      {{ __pve_foreign.stdout_lines | join(' and ') }} on {{ inventory_hostname }} was written by hand or for another cluster.
      Nothing was changed. To keep that Prometheus, remove the host from the monitoring group and set pve_monitoring_from to its address
    quiet: true
  any_errors_fatal: true

- name: Check that the Prometheus and Alertmanager ports are free
  ansible.builtin.include_tasks: ports.yml
  vars:
    __pve_bind_address: "{{ __pve_listen }}"
    __pve_ports: {prometheus: 9090, prometheus-alertmanager: 9093}
    __pve_ports_remedy: >-
      Use another host. To keep an existing Prometheus, remove this host from the monitoring group and set pve_monitoring_from to its address
