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
      pve_install_domain: {declared_in: provision}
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
      pve_install_boot_timeout: {declared_in: provision}
      pve_networks: {declared_in: network}
      pve_bridges: {declared_in: cluster}
      pve_audit: {declared_in: cluster}
