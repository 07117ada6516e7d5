---
minor_changes:
  - pve_network - add networks and bridges to a node.
  - role provision - take an answer file of Proxmox VE's installer as it is (``pve_install_answer``), a password from a vault, and addresses by
    DHCP. Disks are named by serial number or path; a kernel name such as sda causes a warning.
  - role provision - report a machine that boots the installer's medium again, and do not reinstall it unless asked.
