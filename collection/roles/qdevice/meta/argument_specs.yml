---
argument_specs:
  main:
    short_description: Set up or remove the quorum device of a Proxmox VE cluster
    description:
      - Gives a cluster with an even number of nodes an additional vote by a host outside of it, the QNetd host, so that one of two
        nodes, or half of four, keeps quorum. Any Debian will do as QNetd host; it needs neither Proxmox VE nor ssh to the nodes.
      - Members and QNetd host are reached over your own connections to them. Each member makes a key of its own, of which only
        the request for a certificate leaves it.
      - Everything is checked before the first change. A device that gives no vote in the end is removed again.
      - Runs on the whole group. The roles C(cluster) and C(leave) take the device out while nodes join or leave.
    options:
      pve_qdevice_state:
        type: str
        choices: [present, absent]
        default: present
        description: Whether the cluster should have the device. With V(absent) it is removed from the members.
      pve_qdevice_host:
        type: str
        description: Inventory name of the QNetd host. Default is the first host of O(pve_qdevice_group).
      pve_qdevice_group:
        type: str
        default: qnetd
        description: The inventory group of the QNetd host.
      pve_qdevice_address:
        type: str
        description: >-
          IP address at which every member reaches the QNetd host. Default is C(pve_address) or C(ansible_host) of that host, or its
          inventory name.
      pve_qdevice_install:
        type: bool
        default: true
        description: Whether corosync-qdevice is installed on the members, and corosync-qnetd on the QNetd host, with apt.
      pve_qdevice_timeout:
        type: int
        default: 180
        description: Seconds for each part on a host.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
      pve_validate_timeout:
        type: int
        default: 60
        description: Seconds that the cluster may take to become healthy.
