---
galaxy_info:
  author: The sddc.pve contributors
  description: Takes a Proxmox VE node out of service or returns it to service, and migrates its guests
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
