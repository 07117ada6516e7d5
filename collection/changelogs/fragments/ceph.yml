---
minor_changes:
  - playbooks/ceph.yml, module pve_ceph_leave - an OSD is destroyed only when its data is elsewhere.
  - playbooks/maintenance.yml and update.yml - Ceph leaves the data of a node where it is until the node is back, and a node that Ceph
    can't do without stays in service.
  - pve_cluster_validate, check.yml - where Ceph is in use, six more checks show its state.
  - playbooks/remove.yml, pve_cluster_reset - a node without any part of Ceph loses its access to the cluster's Ceph as it leaves, and is
    not refused for the storages there any more.
  - playbooks/ceph.yml - pve_ceph_drain also takes a single OSD out for good, as in osd.3. A disk that was swapped in its slot takes the
    place of the dead one without being asked for.
  - playbooks/remove.yml - removes the OSDs and daemons of a dead node, if Ceph has all data without it.
bugfixes:
  - playbooks/ceph.yml - a node that is added gets the release of Ceph that the others have, in place of the default of its Proxmox VE.
  - playbooks/ceph.yml - nodes that replace disks in the same run no longer take each other's OSD numbers, and a run with
    pve_ceph_replace can be repeated before the new disk is there.
  - playbooks/ceph.yml - an OSD that works is destroyed only when the disk that replaces it has its data, where both are in the node.
  - playbooks/ceph.yml - removing all of Ceph unmounts its file systems on every node first, and copes with OSDs whose disks have died.
  - playbooks/ceph.yml - Proxmox VE's firewall, where it is on, lets Ceph in from Ceph's networks.
  - playbooks/ceph.yml - networks are compared as networks, however ceph.conf writes them, and each node needs addresses only for the part of
    Ceph that it has.
  - playbooks/ceph.yml - the command that wipes a disk works on a node that has no packages of Ceph yet.
  - playbooks/ceph.yml - a CephFS whose storage is missing gets it.
  - playbooks/ceph.yml - nodes that lack one of Ceph's packages keep their release when they get it.
  - playbooks/ceph.yml - no command to wipe a disk is printed where the disk is in use. For one that was moved here with an OSD of this
    Ceph, the refusal says how the OSD is started.
  - playbooks/ceph.yml - a disk that several nodes see gets no second OSD, and an OSD on multipath or iSCSI is never taken for one whose
    disk is gone.
  - playbooks/ceph.yml - pve_ceph_destroy refuses a Ceph that is also on hosts outside of the cluster, and nothing is set up beside one
    that is elsewhere and does not answer.
  - playbooks/ceph.yml - an OSD that replaces another keeps its device class where a pool needs that, and one that runs but is out is
    destroyed only when its successor has the data.
  - playbooks/ceph.yml - a name in pve_ceph_drain that Ceph does not know is refused, and pve_ceph_monitors takes inventory names.
  - playbooks/ceph.yml, remove.yml - monitors whose ids are not the names of their nodes, as in clusters of early versions, are
    recognised.
breaking_changes:
  - playbooks/reset.yml, pve_cluster_reset - refuse a node that has daemons of Ceph also with scope=cluster, which was a warning. Ignore
    ceph-services (pve_reset_ignore) where Ceph is to stay.
