---
galaxy_info:
  author: The sddc.pve contributors
  description: Shuts down an entire Proxmox VE cluster, including its guests, HA and Ceph
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies:
  - role: sddc.pve.inventory
