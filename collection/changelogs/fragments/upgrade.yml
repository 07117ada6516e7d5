---
bugfixes:
  - playbooks/remove.yml, role leave and module pve_cluster_reset - a node leaves a cluster with shared storages in one run. It loses these
    storages before it could write to them; the cluster's own list stays as it is. It is refused only if a guest would lose its disk.
  - pve_cluster_reset - refuses to separate a node that was renamed while it was a member, whose guests lie below its old name.
  - playbooks/remove.yml - removes what is left of a node that neither the inventory nor the cluster has any more, as after C(pvecm delnode).
  - node_prepare - ``pve_packages`` takes what apt-get takes again - names that other packages provide, versions, releases and
    architectures.
  - playbooks/site.yml - on fresh nodes, ``pve_post_install_script`` may supply what checks ask for, such as bridges.
  - pve_join_credential - new tokens have the form that every released program reads, also one in an image.
  - module_defaults - a default for the group C(sddc.pve.pve) passes where a module has no use for it, such as ``timeout``.
  - playbooks - with several clusters in the inventory, the hosts of C(--limit) say which one is meant.
  - pve_cluster_join, pve_cluster_validate - a member's API may have a certificate with a P-521 key.
