---
galaxy_info:
  author: The sddc.pve contributors
  description: Sets up Ceph on the nodes of a Proxmox VE cluster, from empty disks to a healthy pool
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies:
  - role: sddc.pve.inventory
