---
galaxy_info:
  author: The sddc.pve contributors
  description: Rejoins reinstalled members to a Proxmox VE cluster under their previous node IDs and revokes their old keys
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
