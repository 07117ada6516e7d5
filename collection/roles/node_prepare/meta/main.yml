---
galaxy_info:
  author: The sddc.pve contributors
  description: Prepares Proxmox VE nodes for a cluster (packages, host names, time, firewall ports, host keys and a post-install script)
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies: []
