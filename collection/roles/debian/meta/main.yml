---
galaxy_info:
  author: The sddc.pve contributors
  description: Installs Proxmox VE on hosts that run Debian
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
