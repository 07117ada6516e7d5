---
# Tests the role in this project directory on Proxmox VE nodes in containers. See docs/lab.md in sddc.pve.
prerun: false
dependency:
  enabled: false
ansible:
  cfg:
    connection:
      pipelining: true
scenario:
  test_sequence:
    - destroy
    - create
    - prepare
    - converge
    - idempotence
    - verify
    - destroy
