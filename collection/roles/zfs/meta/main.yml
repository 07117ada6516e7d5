---
galaxy_info:
  author: The sddc.pve contributors
  description: Sets up a local ZFS pool and its storage on the nodes of a Proxmox VE cluster
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies:
  - role: sddc.pve.inventory
