---
minor_changes:
  - check.yml, report.yml - where the cluster has backup jobs, the check ``backups-recent`` warns of guests whose last backup is missing.
  - deploy.yml - runs ``access.yml`` and ``datacenter.yml`` where their variables are set.
  - pve_cluster_validate - the option ``backups``.
