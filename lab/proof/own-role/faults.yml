---
# Each fault is injected by one task and then verified with the nodes' own tools. Guest 100 is on pve1.
- name: Inject faults and clear them
  hosts: pve1
  gather_facts: false
  tasks:
    - name: Block migration of the guest
      sddc.pve.pve_lab_fault: {node: pve1, fault: guest_stuck, vmid: 100}
      delegate_to: localhost

    - name: Verify that the guest cannot migrate
      ansible.builtin.shell: "! qm migrate 100 pve2 && test -e /etc/pve/nodes/pve1/qemu-server/100.conf"

    - name: Unblock migration of the guest
      sddc.pve.pve_lab_fault: {node: pve1, fault: guest_stuck, vmid: 100, state: absent}
      delegate_to: localhost

    - name: Verify that the guest migrates
      ansible.builtin.shell: qm migrate 100 pve2 && pvesh get /nodes/pve2/qemu/100/config | grep -q test

    - name: Fill the disk twice
      sddc.pve.pve_lab_fault: {node: pve1, fault: disk_full}
      delegate_to: localhost
      loop: [1, 2]
      register: filled

    - name: Verify that the second call changed nothing
      ansible.builtin.assert:
        that: filled.results | map(attribute='changed') == [true, false]

    - name: Verify that writes fail and reads succeed
      ansible.builtin.shell: |
        set -e
        for file in /etc/hosts /var/lib/vz/new /root/new; do
            echo text | tee -a $file 2>&1 | grep 'No space left on device'
        done
        echo text | tee /etc/pve/new 2>&1 | grep 'Input/output error'
        grep pve1 /etc/hosts /etc/pve/corosync.conf

    - name: Free the disk space
      sddc.pve.pve_lab_fault: {node: pve1, fault: disk_full, state: absent}
      delegate_to: localhost

    - name: Verify that writes succeed again, but in /etc/pve only after pve-cluster is restarted
      ansible.builtin.shell: |
        set -e
        echo text >/var/lib/vz/new
        echo text | tee /etc/pve/new 2>&1 | grep 'Input/output error'
        systemctl restart pve-cluster
        timeout 900 sh -c 'until echo text | tee /etc/pve/new; do sleep 0.2; done'

    - name: Unplug a cable
      sddc.pve.pve_lab_fault: {node: pve2, fault: cable_out, link: 1}
      delegate_to: localhost

    - name: Power off a node
      sddc.pve.pve_lab_fault: {node: pve3, fault: power_off}
      delegate_to: localhost

    - name: Verify that only one of the four paths is connected
      ansible.builtin.command: corosync-cfgtool -n
      register: paths
      until: paths.stdout | regex_findall(' enabled connected ') | length == 1
      retries: 120
      delay: 1

    - name: Clear both faults
      sddc.pve.pve_lab_fault: {node: "{{ item.0 }}", fault: "{{ item.1 }}", state: absent}
      delegate_to: localhost
      loop: [[pve2, cable_out], [pve3, power_off]]

    - name: Verify that all four paths are connected again
      ansible.builtin.command: corosync-cfgtool -n
      register: paths
      until: paths.stdout | regex_findall(' enabled connected ') | length == 4
      retries: 120
      delay: 1
