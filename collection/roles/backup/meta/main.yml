---
galaxy_info:
  author: The sddc.pve contributors
  description: Writes an encrypted archive of a Proxmox VE cluster's configuration to the controller
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
