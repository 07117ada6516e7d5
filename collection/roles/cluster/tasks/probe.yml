---
# The responders are gone again when this ends, so nothing here counts as a change.
- name: Generate a key for the link probe
  ansible.builtin.set_fact:
    # Kept in memory only, and not in any log.
    __pve_probe_key: "{{ lookup('ansible.builtin.password', '/dev/null', length=43, chars=['ascii_letters', 'digits']) }}"
  run_once: true
  no_log: true

- name: Measure the links between all nodes
  block:
    - name: Answer the other nodes on every link
      sddc.pve.pve_link_probe:
        state: listening
        node: "{{ __pve_name }}"
        links: "{{ __pve_self.links }}"
        key: "{{ __pve_probe_key }}"
        lifetime: "{{ pve_probe_lifetime }}"
      register: __pve_listening
      changed_when: false
      any_errors_fatal: true

    - name: Measure every link to every node
      sddc.pve.pve_link_probe:
        state: probed
        node: "{{ __pve_name }}"
        listeners: "{{ __pve_listeners }}"
        key: "{{ __pve_probe_key }}"
        count: "{{ pve_probe_count }}"
        latency_limit: "{{ pve_probe_latency_limit }}"
        loss_limit: "{{ pve_probe_loss_limit }}"
      register: __pve_probed
      any_errors_fatal: true
  always:
    # What it heard is half of the proof; and corosync needs its ports.
    - name: Stop answering
      sddc.pve.pve_link_probe:
        state: absent
      register: __pve_heard
      changed_when: false

- name: Refuse links that are not fit for corosync
  sddc.pve.pve_link_probe:
    state: compared
    rows: "{{ ansible_play_hosts | map('extract', hostvars, ['__pve_probed', 'row']) | list }}"
    listeners: "{{ ansible_play_hosts | map('extract', hostvars, ['__pve_heard', 'listener']) | list }}"
    latency_limit: "{{ pve_probe_latency_limit }}"
    loss_limit: "{{ pve_probe_loss_limit }}"
    ignore: "{{ pve_probe_ignore }}"
  run_once: true
  register: __pve_mesh

- name: Show the links
  ansible.builtin.debug:
    msg: "{{ __pve_mesh.report }}"
  run_once: true
