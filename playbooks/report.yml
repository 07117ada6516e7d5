---
# Writes a report of the cluster, one HTML file without anything from elsewhere, to be opened, mailed or kept:
#   ansible-playbook -i hosts.ini sddc.pve.report [-e pve_report_file=/srv/reports/today.html]
# Latencies are what corosync measures between members all the time. With -e pve_report_probe=true each link is measured for the
# report too, of nodes that are no members yet as well (round trip, loss, MTU).
# It is written whatever the nodes answer, and whether they answer or not, and does not fail for that: check.yml does. Changes
# nothing on the nodes but what each member writes below /etc/pve/priv/sddc-pve-seen for the others to read.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Write a report of the cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  roles:
    - role: sddc.pve.inventory
  vars_files:
    - vars/group.yml
    - vars/look.yml
    - vars/report.yml
  tasks:
    - name: Check the cluster from every node
      ansible.builtin.import_tasks: tasks/look.yml

    - name: Find what is wrong with the cluster
      sddc.pve.pve_cluster_findings_info:
        cluster_name: "{{ cluster_name }}"
        hosts: "{{ __pve_hosts }}"
        seen: "{{ __pve_looks }}"
        ignore: "{{ __pve_accepted }}"
        report_only: true
        timeout: "{{ pve_check_timeout | default(5) }}"
      delegate_to: "{{ __pve_witness | default(inventory_hostname, true) }}"
      run_once: true
      register: __pve_inventory
      when: __pve_witness | length > 0

    - name: Measure the links of the nodes
      ansible.builtin.include_tasks: tasks/probe.yml
      when: pve_report_probe | default(false) | bool

    - name: Check each node by itself
      sddc.pve.pve_preflight:
        cluster_name: "{{ cluster_name }}"
        nodes: "{{ __pve_report_peers }}"
        node: "{{ __pve_name }}"
        bridges: "{{ pve_bridges | default(omit) }}"
        ports: "{{ pve_ports | default(omit) }}"
        ignore: "{{ pve_preflight_ignore | default(omit) }}"
        skip: "{{ pve_preflight_skip | default(omit) }}"
        report_only: true
      register: __pve_preflight
      when: __pve_info.info is defined
      ignore_unreachable: true
      failed_when: false

    - name: Read and verify the audit trail of each node
      sddc.pve.pve_audit_info:
        count: "{{ pve_report_audit_count | default(20) }}"
      register: __pve_audit
      when: __pve_info.info is defined
      ignore_unreachable: true
      failed_when: false

    # It names addresses and who did what: for the eyes of who ran the play.
    - name: Write the report on the controller
      ansible.builtin.template:
        src: report.html.j2
        dest: "{{ __pve_report_file }}"
        mode: "0600"
      delegate_to: localhost
      run_once: true
      vars:
        # What the inventory says of the nodes goes before a keyword.
        ansible_become: false

    - name: Show where the report is
      ansible.builtin.debug:
        msg: "{{ __pve_report_file }}"
      run_once: true
