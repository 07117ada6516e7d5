---
minor_changes:
  - pve_cluster_info - returns the host and the votes of a quorum device.
  - pve_cluster_validate - the check ``qdevice-votes`` fails when a quorum device that is configured does not vote.
  - pve_qdevice - ``members`` refuses a set-up that leaves a member out; with ``will_install``, check mode counts a missing package as a change.
bugfixes:
  - pve_cluster_reset - stops and disables corosync-qdevice, and leaves the authority of a QNetd host where it is.
