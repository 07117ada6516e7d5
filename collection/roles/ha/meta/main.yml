---
galaxy_info:
  author: The sddc.pve contributors
  description: Configures high availability for the guests of a Proxmox VE cluster, after checking that it will work
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies:
  - role: sddc.pve.inventory
