---
# Renders a report for each test case in this directory. The node data comes from the case's file and is treated as untrusted text.
- name: Render reports for fictitious clusters
  hosts: localhost
  gather_facts: false
  vars:
    # Default values for the node fields and checks that a case does not specify.
    defaults: "{{ lookup('ansible.builtin.file', 'defaults.yml') | from_yaml }}"
    cluster: "{{ lookup('ansible.builtin.template', item ~ '.yml.j2') | from_yaml }}"
    __pve_report: >-
      {%- set nodes = [] -%}
      {%- for node in cluster.nodes -%}
      {%-   set is_reached = node.is_reached | default(true) -%}
      {%-   set results = {} -%}
      {%-   for key in ['checks', 'preflight'] if is_reached -%}
      {%-     set overrides = node[key] | default([]) -%}
      {%-     set candidates = overrides + defaults[key] -%}
      {%-     set merged = [] -%}
      {%-     for id in (defaults[key] + overrides) | map(attribute='id') | unique -%}
      {%-       set _ = merged.append(candidates | selectattr('id', 'equalto', id) | first) -%}
      {%-     endfor -%}
      {%-     set _ = results.update({key: merged}) -%}
      {%-   endfor -%}
      {%-   set _ = nodes.append(defaults.node if is_reached else defaults.silent) -%}
      {%-   set _ = nodes.append(nodes.pop() | combine(node, results, recursive=true)) -%}
      {%- endfor -%}
      {%- set findings = [] -%}
      {%- for node in nodes if not node.is_reached and nodes | selectattr('is_reached') -%}
      {%-   set _ = findings.append({'id': 'node-off', 'severity': 'error',
              'finding': node.name ~ ' is powered off or disconnected from the network: ' ~ node.reason,
              'hint': 'x', 'seen_by': [], 'follows': []}) -%}
      {%- endfor -%}
      {%- for node in nodes if node.is_reached -%}
      {%-   for check in node.checks if check.status in ['failed', 'could_not_check'] -%}
      {%-     set _ = findings.append(check | combine({'seen_by': [node.name], 'follows': []})) -%}
      {%-   endfor -%}
      {%- endfor -%}
      {{ cluster | combine({'nodes': nodes, 'findings': findings}) }}
  tasks:
    - name: Write the reports
      ansible.builtin.template:
        src: "{{ templates }}/report.html.j2"
        dest: "{{ into }}/{{ item }}.html"
        mode: "0644"
      loop: "{{ cases }}"
