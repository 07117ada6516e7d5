---
# Runs on one node, after a member has got a new address or name. __pve_target_changes lists the texts to replace in the configuration that
# this role has written. A monitoring host that is down must not stop that change halfway, and the playbook `monitoring` updates it later.
- name: Check that the new texts are only addresses and names
  ansible.builtin.assert:
    that: __pve_target_changes | map(attribute='new') | reject('match', __pve_pattern) | list | length == 0
    fail_msg: A node returned a Prometheus target that is neither an address nor a name.
    quiet: true
  vars:
    __pve_pattern: '[]["\w.: -]+\Z'

- name: Replace the old addresses and names in the configuration of Prometheus
  ansible.builtin.replace:
    path: /etc/prometheus/prometheus.yml
    after: "{{ __pve_marker | regex_escape }}"
    regexp: "{{ item.1.old | regex_escape }}"
    replace: "{{ item.1.new }}"
    validate: promtool check config %s
  delegate_to: "{{ groups.monitoring[item.0] }}"
  loop: "{{ range(groups.monitoring | length) | product(__pve_target_changes) | list }}"
  register: __pve_replaced_targets
  # The module returns 257 if the file does not exist.
  failed_when: __pve_replaced_targets.rc | default(0) not in [0, 257]
  ignore_unreachable: true

# An interrupted run may have changed the file without reloading it.
- name: Reload Prometheus
  ansible.builtin.command:
    cmd: systemctl try-reload-or-restart prometheus # noqa: command-instead-of-module
  delegate_to: "{{ groups.monitoring[item] }}"
  loop: "{{ __pve_replaced_targets.results | selectattr('rc', 'defined') | selectattr('rc', 'equalto', 0) | map(attribute='item.0') | unique | list }}"
  register: __pve_monitoring_reload
  changed_when: __pve_replaced_targets is changed
  ignore_unreachable: true
