---
argument_specs:
  main:
    short_description: Install Proxmox VE on hosts that run Debian
    description:
      - Checks all hosts, then uses M(sddc.pve.pve_debian) to install Proxmox VE on those that do not have it. This takes two reboots. A
        host that cannot be reached after a reboot automatically rolls back to its previous kernel or network configuration.
      - Finally runs the C(sddc.pve.network) role on every node that is not in a cluster.
      - Skips hosts that have C(pve_install_mac) or C(pve_install_serial), because they are set up by the Proxmox VE installer.
    options:
      pve_mirror:
        type: str
        default: http://download.proxmox.com/debian
        description: URL of the Proxmox package mirror, without the trailing C(pve/dists). A host that already has a Proxmox package source keeps it.
      pve_mirror_key:
        type: str
        no_log: false
        description: URL of the key that signs the packages. Defaults to the Proxmox key, under its usual file name at O(pve_mirror).
      pve_mirror_key_checksum:
        type: str
        no_log: false
        description: SHA-256 checksum of the signing key. Set it if you sign the mirror yourself.
      pve_install_domain:
        type: str
        description: DNS domain of the nodes. Defaults to the domain part of each node's inventory name.
      pve_convert:
        type: list
        elements: str
        default: []
        description: >-
          Hosts on which Proxmox VE is installed even though they run services or hold data. Other hosts do not need to be listed.
      pve_debian_ignore:
        type: list
        elements: str
        default: []
        description: IDs of the M(sddc.pve.pve_debian) checks that are allowed to fail.
      pve_debian_timeout:
        type: int
        default: 3600
        description: Timeout in seconds for installing the packages before each reboot.
      pve_debian_undo_after:
        type: int
        default: 300
        description: >-
          Number of seconds within which Ansible must reconnect after the packages are installed and after each boot. Otherwise the host
          rolls back.
      pve_install_boot_timeout:
        type: int
        default: 900
        description: Timeout in seconds for a host to come back up after a reboot. O(pve_debian_undo_after) is added to it.
      pve_networks:
        type: list
        elements: dict
        default: []
        description: Network interfaces of the nodes. See the C(sddc.pve.network) role.
      pve_bridges:
        type: list
        elements: str
        default: [vmbr0]
        description: If a host would otherwise have no bridge, the first bridge in this list is created on the interface that leads to its gateway.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required), a host is not changed if its audit log cannot be written, for example because the disk is full. With
          V(best_effort), the change is made anyway and a warning is shown.
