---
# Measures every link between the reachable nodes and registers the result as __pve_probed, for report.yml. No host fails, whatever the
# result. The responders run alongside corosync without using its ports, and are stopped at the end.
- name: Generate a key for the link probe
  ansible.builtin.set_fact:
    # The key is kept in memory only and is never logged.
    __pve_probe_key: "{{ lookup('ansible.builtin.password', '/dev/null', length=43, chars=['ascii_letters', 'digits']) }}"
  run_once: true
  no_log: true

- name: Start a probe responder on every link
  sddc.pve.pve_link_probe:
    state: listening
    node: "{{ __pve_name }}"
    links: "{{ __pve_self.links }}"
    key: "{{ __pve_probe_key }}"
    # For a node that another run is probing, the report shows corosync's measurements.
    replace: false
  register: __pve_listening
  when: __pve_info.info is defined
  changed_when: false
  failed_when: false
  ignore_unreachable: true

- name: Measure every link to every node
  sddc.pve.pve_link_probe_info:
    node: "{{ __pve_name }}"
    listeners: "{{ ansible_play_hosts_all | map('extract', hostvars, '__pve_listening') | selectattr('listener', 'defined') | map(attribute='listener') }}"
    key: "{{ __pve_probe_key }}"
    count: "{{ pve_probe_count | default(omit) }}"
  register: __pve_probed
  when: __pve_listening.listener is defined
  failed_when: false
  ignore_unreachable: true

- name: Stop the probe responders
  sddc.pve.pve_link_probe:
    state: absent
  when: __pve_listening.listener is defined
  changed_when: false
  failed_when: false
  ignore_unreachable: true
