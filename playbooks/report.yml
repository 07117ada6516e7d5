---
# Writes a cluster report as a single, self-contained HTML file that you can open, mail or archive.
#   ansible-playbook -i hosts.ini sddc.pve.report [-e pve_report_file=/srv/reports/today.html]
# By default, latencies come from corosync's continuous measurements between members. With -e pve_report_probe=true, each link is also
# probed (round-trip time, loss, MTU), including the links of nodes that are not members yet.
# The report is always written. Unlike check.yml, this playbook does not fail if nodes are unhealthy or unreachable. The only change it
# makes on the nodes is that each member writes under /etc/pve/priv/sddc-pve-seen, for the other members to read.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: report

- name: Write a cluster report
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  roles:
    - role: sddc.pve.inventory
  vars_files:
    - vars/group.yml
    - vars/validation.yml
    - vars/report.yml
  tasks:
    - name: Check the cluster from every node
      ansible.builtin.import_tasks: tasks/validate.yml

    - name: Determine the name of the cluster
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: name
      vars:
        __pve_reports_other_clusters: true

    - name: Evaluate the check results
      sddc.pve.pve_cluster_findings_info:
        cluster_name: "{{ cluster_name }}"
        hosts: "{{ __pve_hosts }}"
        seen: "{{ __pve_validations }}"
        ignore: "{{ __pve_accepted }}"
        report_only: true
        timeout: "{{ pve_check_timeout | default(5) }}"
      delegate_to: "{{ __pve_evaluating_host | default(inventory_hostname, true) }}"
      run_once: true
      register: __pve_inventory
      when: __pve_evaluating_host | length > 0

    - name: Measure the links between the nodes
      ansible.builtin.include_tasks: tasks/probe.yml
      when: pve_report_probe | default(false) | bool

    - name: Run the preflight checks on each node
      sddc.pve.pve_preflight:
        cluster_name: "{{ cluster_name }}"
        nodes: "{{ __pve_report_peers }}"
        node: "{{ __pve_name }}"
        bridges: "{{ pve_bridges | default(omit) }}"
        ports: "{{ pve_ports | default(omit) }}"
        ignore: "{{ query('sddc.pve.ignored', 'preflight', pve_preflight_ignore | default([])) }}"
        skip: "{{ pve_preflight_skip | default(omit) }}"
        report_only: true
      register: __pve_preflight
      when: __pve_info.info is defined
      ignore_unreachable: true
      failed_when: false

    - name: Read and verify the audit log of each node
      sddc.pve.pve_audit_info:
        count: "{{ pve_report_audit_count | default(20) }}"
      register: __pve_audit
      when: __pve_info.info is defined
      ignore_unreachable: true
      failed_when: false

    # The report contains addresses and audit log entries, so only the user who ran the play may read it.
    - name: Write the report on the controller
      ansible.builtin.template:
        src: report.html.j2
        dest: "{{ __pve_report_file }}"
        mode: "0600"
      delegate_to: localhost
      run_once: true
      vars:
        # The become keyword would not be enough, because the nodes' inventory variables take precedence over it.
        ansible_become: false

    - name: Show the path of the report
      ansible.builtin.debug:
        msg: "{{ lookup('sddc.pve.copyable', __pve_report_file) }}"
      run_once: true
