---
galaxy_info:
  author: The sddc.pve contributors
  description: Waits for the nodes of a Proxmox VE cluster and starts the guests that were held back by a shutdown or a restore
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
