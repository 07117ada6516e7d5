---
minor_changes:
  - pve_cluster_info - returns how much memory a node has left for guests.
  - node_prepare - ``pve_repository`` gives a node without a subscription the public package repository of Proxmox VE, or one with
    a subscription the enterprise repository.
  - pve_preflight - the checks ``apt-usable`` and ``subscription`` warn when apt can't read its package sources, and say what helps.
  - playbooks/check.yml and module pve_cluster_findings - ``pve_validate_ignore`` accepts findings by id.
  - pve_cluster_plan - refuses a node where corosync would need longer to go on without a lost one than high availability waits.
bugfixes:
  - pve_cluster_validate - a status file that high availability is just replacing is not a difference between members any more.
