---
# Each fault is one task, and is seen by the nodes' own tools. pve1 has the guest 100.
- name: Break the nodes and repair them
  hosts: pve1
  gather_facts: false
  tasks:
    - name: Have the guest stick
      sddc.pve.pve_lab_fault: {node: pve1, fault: guest_stuck, vmid: 100}
      delegate_to: localhost

    - name: See it stay
      ansible.builtin.shell: "! qm migrate 100 pve2 && test -e /etc/pve/nodes/pve1/qemu-server/100.conf"

    - name: Let it go
      sddc.pve.pve_lab_fault: {node: pve1, fault: guest_stuck, vmid: 100, state: absent}
      delegate_to: localhost

    - name: See it move
      ansible.builtin.shell: qm migrate 100 pve2 && pvesh get /nodes/pve2/qemu/100/config | grep -q test

    - name: Fill the disk, twice
      sddc.pve.pve_lab_fault: {node: pve1, fault: disk_full}
      delegate_to: localhost
      loop: [1, 2]
      register: filled

    - name: See that the second time has changed nothing
      ansible.builtin.assert:
        that: filled.results | map(attribute='changed') == [true, false]

    - name: See writes fail, and reads work
      ansible.builtin.shell: |
        set -e
        for file in /etc/hosts /var/lib/vz/new /root/new; do
            echo text | tee -a $file 2>&1 | grep 'No space left on device'
        done
        echo text | tee /etc/pve/new 2>&1 | grep 'Input/output error'
        grep pve1 /etc/hosts /etc/pve/corosync.conf

    - name: Make room
      sddc.pve.pve_lab_fault: {node: pve1, fault: disk_full, state: absent}
      delegate_to: localhost

    - name: See writes work, in /etc/pve after a restart
      ansible.builtin.shell: |
        set -e
        echo text >/var/lib/vz/new
        echo text | tee /etc/pve/new 2>&1 | grep 'Input/output error'
        systemctl restart pve-cluster
        timeout 900 sh -c 'until echo text | tee /etc/pve/new; do sleep 0.2; done'

    - name: Unplug a cable
      sddc.pve.pve_lab_fault: {node: pve2, fault: cable_out, link: 1}
      delegate_to: localhost

    - name: Take the power away
      sddc.pve.pve_lab_fault: {node: pve3, fault: power_off}
      delegate_to: localhost

    - name: See that one of four paths is left
      ansible.builtin.command: corosync-cfgtool -n
      register: paths
      until: paths.stdout | regex_findall(' enabled connected ') | length == 1
      retries: 120
      delay: 1

    - name: Repair both
      sddc.pve.pve_lab_fault: {node: "{{ item.0 }}", fault: "{{ item.1 }}", state: absent}
      delegate_to: localhost
      loop: [[pve2, cable_out], [pve3, power_off]]

    - name: See all four again
      ansible.builtin.command: corosync-cfgtool -n
      register: paths
      until: paths.stdout | regex_findall(' enabled connected ') | length == 4
      retries: 120
      delay: 1
