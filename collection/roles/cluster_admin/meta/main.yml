---
galaxy_info:
  author: The sddc.pve contributors
  description: Creates a user that can only admit nodes to a Proxmox VE cluster over SSH
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
