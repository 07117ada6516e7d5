---
minor_changes:
  - pve_maintenance - knows all that keeps a guest from another node, also for guests of high availability - bridges, hook scripts, linked
    clones, snapshots, devices in lines of LXC, memory - and returns the node to service if a guest does not move.
  - pve_cluster_info - the new results ``interfaces``, ``hook_scripts``, ``processor``, ``cpus`` and ``id_ranges`` say what a node has for guests.
  - pve_update - waits for other programs that install packages and names them, refuses another release of Proxmox VE, Debian or Ceph, and
    knows services that run with replaced files without needrestart.
  - pve_update - names packages that apt keeps at an old version, and refuses a new kernel for which there is no room.
  - update.yml - shuts the guests of ``pve_maintenance_shutdown`` down only for a reboot, unless high availability manages them.
  - pve_update_plan - the new module decides the order of a rolling update.
  - pve_leave_plan, pve_reset_plan - the new modules decide who does what when nodes leave, and when a cluster is taken apart.
  - recover.yml - with ``pve_recover=apply`` restores the quorum that a join with a duplicate node id has cost.
bugfixes:
  - pve_maintenance - high availability no longer moves a container of ``shutdown`` to a node where it can't start.
  - update.yml - takes ``pve_maintenance_ignore`` as text, too.
  - pve_maintenance - a container that does not start on the other node comes back, and runs where it was.
  - all modules - nothing is written below /etc/pve while pve-cluster is down, as on a node that boots. What was written there kept it from
    starting. recover.yml removes what earlier releases have left.
  - pve_maintenance - disks on local storages of guests of high availability are copied with ``local_disks`` only.
  - update.yml - a node with molly-guard is rebooted.
