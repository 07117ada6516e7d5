---
minor_changes:
  - pve_cluster_validate, check.yml - where high availability has resources, nine more checks show whether it works.
  - site.yml, remove.yml, rejoin.yml, reset.yml - the variable ``pve_ha_disarm``.
bugfixes:
  - pve_maintenance - a rule of high availability that is disabled keeps no guest from a node any more, and a strict one holds for guests
    that another rule keeps on the same node.
