---
galaxy_info:
  author: The sddc.pve contributors
  description: Changes the management addresses of members of a running Proxmox VE cluster
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
