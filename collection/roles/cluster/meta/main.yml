---
galaxy_info:
  author: The sddc.pve contributors
  description: Forms a Proxmox VE cluster from the nodes in the inventory and verifies that it is healthy
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies: []
