---
argument_specs:
  main:
    short_description: Set up or remove the quorum device of a Proxmox VE cluster
    description:
      - Gives a cluster with an even number of nodes an additional vote from an external host, the QNetd host, so that one of two nodes, or
        two of four, keep quorum. The QNetd host can be any Debian host. It needs neither Proxmox VE nor SSH access to the nodes.
      - The role reaches the members and the QNetd host over your own connections. Each member generates its own key, and only the
        certificate request leaves the member.
      - All checks run before the first change. If the new device fails to provide a vote, it is removed again.
      - Runs on the whole group. The C(cluster) and C(leave) roles temporarily remove the device while nodes join or leave.
    options:
      pve_qdevice_state:
        type: str
        choices: [present, absent]
        default: present
        description: Whether the cluster should have a quorum device. V(absent) removes the device from the members.
      pve_qdevice_host:
        type: str
        description: Inventory name of the QNetd host. Defaults to the first host in O(pve_qdevice_group).
      pve_qdevice_group:
        type: str
        default: qnetd
        description: The inventory group that contains the QNetd host.
      pve_qdevice_address:
        type: str
        description: >-
          IP address at which every member reaches the QNetd host. Defaults to that host's C(pve_address), C(ansible_host) or inventory
          name.
      pve_qdevice_install:
        type: bool
        default: true
        description: Whether to install corosync-qdevice on the members and corosync-qnetd on the QNetd host, using apt.
      pve_qdevice_timeout:
        type: int
        default: 180
        description: Timeout in seconds for each step on a host.
      pve_audit: {declared_in: cluster}
      pve_validate_timeout: {declared_in: cluster}
