---
galaxy_info:
  author: The sddc.pve contributors
  description: Upgrades a Proxmox VE cluster to the next major release, one node at a time
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
