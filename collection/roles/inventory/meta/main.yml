---
galaxy_info:
  author: The sddc.pve contributors
  description: Reads the inventory for the other roles and runs no tasks by default
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bullseye, bookworm, trixie]
dependencies: []
