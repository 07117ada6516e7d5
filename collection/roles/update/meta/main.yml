---
galaxy_info:
  author: The sddc.pve contributors
  description: Updates the nodes of a Proxmox VE cluster one at a time
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
