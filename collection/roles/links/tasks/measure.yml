---
- name: Generate a key for the link probe
  ansible.builtin.set_fact:
    __pve_probe_key: "{{ lookup('ansible.builtin.password', '/dev/null', length=43, chars=['ascii_letters', 'digits']) }}"
  run_once: true
  no_log: true

- name: Run the link probe
  block:
    - name: Listen for probes on the new links
      sddc.pve.pve_link_probe:
        state: listening
        node: "{{ __pve_name }}"
        links: "{{ __pve_links_plan.new_links[__pve_name] }}"
        key: "{{ __pve_probe_key }}"
      register: __pve_listening
      changed_when: false
      any_errors_fatal: true

    - name: Measure each new link to every node
      sddc.pve.pve_link_probe_info:
        node: "{{ __pve_name }}"
        listeners: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_listening.listener')).values() | list }}"
        key: "{{ __pve_probe_key }}"
        count: "{{ pve_probe_count }}"
        latency_limit: "{{ pve_probe_latency_limit }}"
        loss_limit: "{{ pve_probe_loss_limit }}"
      register: __pve_probed
      any_errors_fatal: true
  always:
    - name: Stop listening for probes
      sddc.pve.pve_link_probe:
        state: absent
      register: __pve_probe_stopped
      changed_when: false

- name: Refuse links that are unsuitable for corosync
  sddc.pve.pve_link_findings_info:
    rows: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_probed.row')).values() | list }}"
    listeners: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_probe_stopped.listener')).values() | list }}"
    latency_limit: "{{ pve_probe_latency_limit }}"
    loss_limit: "{{ pve_probe_loss_limit }}"
    ignore: "{{ query('sddc.pve.ignored', 'links', pve_probe_ignore) }}"
  run_once: true
  any_errors_fatal: true
