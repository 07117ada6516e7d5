---
- name: "Verify with {{ fault.what }}"
  block:
    - name: Inject the fault
      ansible.builtin.command:
        argv: "{{ ['cargo', 'xtask', 'lab'] + fault.break }}"
        chdir: "{{ project }}"
      changed_when: true

    - name: Wait until corosync detects the fault
      ansible.builtin.command:
        argv: [cargo, xtask, lab, exec, "{{ neighbour }}", corosync-cfgtool, -n]
        chdir: "{{ project }}"
      register: paths
      until: paths.stdout | regex_findall(' enabled connected ') | length < all_links | int
      retries: 30
      delay: 1
      changed_when: false

    - name: Verify
      ansible.builtin.command:
        argv: [ansible-playbook, --inventory, "target/lab{{ number }}/inventory.ini", molecule/default/verify.yml]
        chdir: "{{ project }}"
      vars:
        number: "{{ lookup('ansible.builtin.env', 'SDDC_PVE_LAB') }}"
      register: verdict
      changed_when: false
      failed_when: false

    - name: Check that the verification failed for the expected reason
      ansible.builtin.assert:
        that:
          - verdict.rc != 0
          - verdict.stdout.split('TASK [') | select('search', 'FAILED!|failed:.[[]') | select('search', '^' ~ fault.failing_task) | length == 1
        fail_msg: "{{ verdict.stdout_lines }}"
        quiet: true
  always:
    - name: Repair the fault
      ansible.builtin.command:
        argv: "{{ ['cargo', 'xtask', 'lab'] + fault.repair }}"
        chdir: "{{ project }}"
      changed_when: true

    - name: Wait until all corosync links are connected again
      ansible.builtin.command:
        argv: [cargo, xtask, lab, exec, "{{ neighbour }}", corosync-cfgtool, -n]
        chdir: "{{ project }}"
      register: paths
      until: paths.stdout | regex_findall(' enabled connected ') | length == all_links | int
      retries: 60
      delay: 1
      changed_when: false
