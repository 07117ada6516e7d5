---
galaxy_info:
  author: The sddc.pve contributors
  description: Dissolves a Proxmox VE cluster into standalone nodes that can form a cluster again
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
