---
# Defaults for the test cases: a healthy node, an unreachable node, and the check results of a healthy cluster.
node:
  is_reached: true
  is_good: true
  reason: ""
  info:
    state: member
    version: {manager: 9.1.10, major: 9, pve_cluster: 9.1.6, corosync: 3.1.10-pve3}
  audit: {ok: true, entries: [], findings: []}
  checks: []
  preflight: []
  paths: []
silent:
  is_reached: false
  is_good: false
  reason: >-
    Task failed: Failed to connect to the host via ssh: ssh: connect to host 10.10.1.23 port 22: Connection timed out
  info: {}
  audit: {}
  checks: []
  preflight: []
  paths: []
checks:
  - {id: in-cluster, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: quorate, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: qdevice-votes, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: members-complete, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: config-current, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: links-connected, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: pmxcfs-writable, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: certificates, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: services-enabled, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: no-remnants, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: no-former-members, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: time-synchronised, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: clocks-agree, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: replicated, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: views-complete, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: views-agree, severity: error, status: passed, finding: as expected, hint: ""}
preflight:
  - {id: running-as-root, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: pve-installed, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: pve-version-supported, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: packages-installed, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: files-current, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: pmxcfs-running, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: disks-writable, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: disk-space, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: no-pending-upgrade, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: repositories, severity: info, status: passed, finding: as expected, hint: ""}
  - {id: subscription, severity: info, status: passed, finding: as expected, hint: ""}
  - {id: time-synchronised, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: time-source-reachable, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: clock-agrees, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: cluster-name-valid, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: inventory-consistent, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: node-name-matches, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: hostname-kept, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: local-directory-own, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: machine-id-unique, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: addresses-unique, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: own-name-resolves, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: names-resolve, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: known-hosts-agree, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: sshd-lets-root-in, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: bridge-up, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: links-local, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: link-interfaces, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: link-addresses, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: link-networks, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: link-mtu, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: bonds-suit, severity: warning, status: skipped, finding: does not apply, hint: ""}
  - {id: corosync-ports-free, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: firewall-open, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: packet-filter-open, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: pve-firewall-open, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: peer-ports-reachable, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: versions-match, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: package-versions-match, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: certificate-valid, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: authkey-fits, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: no-qdevice, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: ha-quiet, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: no-replication, severity: warning, status: passed, finding: as expected, hint: ""}
  - {id: root-without-second-factor, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: not-in-foreign-cluster, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: no-name-clash, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: no-guests, severity: error, status: skipped, finding: does not apply, hint: ""}
  - {id: no-remnants, severity: error, status: passed, finding: as expected, hint: ""}
  - {id: corosync-not-running, severity: error, status: skipped, finding: does not apply, hint: ""}
