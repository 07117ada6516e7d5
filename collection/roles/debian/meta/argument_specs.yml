---
argument_specs:
  main:
    short_description: Install Proxmox VE on machines that run Debian
    description:
      - Checks all hosts, then installs Proxmox VE on those that lack it, with M(sddc.pve.pve_debian) and two reboots. A machine that
        nobody reaches after a reboot goes back to its former kernel or network by itself.
      - Ends with the role C(sddc.pve.network), on every node that is in no cluster.
      - Passes over hosts that are meant for the installer, which have C(pve_install_mac) or C(pve_install_serial).
    options:
      pve_mirror:
        type: str
        default: http://download.proxmox.com/debian
        description: Where Proxmox's packages come from, the URL above C(pve/dists). A machine that has such a source keeps it.
      pve_mirror_key:
        type: str
        no_log: false
        description: URL of the key that signs them. Default is Proxmox's, under its own name in O(pve_mirror).
      pve_mirror_key_checksum:
        type: str
        no_log: false
        description: SHA-256 of that key, if you sign the mirror yourself.
      pve_install_domain:
        type: str
        description: Domain of the nodes. Default is that of a node's name in the inventory.
      pve_convert:
        type: list
        elements: str
        default: []
        description: Hosts that get Proxmox VE although they have services or data. One without either gets it unnamed.
      pve_debian_ignore:
        type: list
        elements: str
        default: []
        description: Checks of M(sddc.pve.pve_debian) that may fail, by id.
      pve_debian_timeout:
        type: int
        default: 3600
        description: Seconds for the packages before each reboot.
      pve_debian_undo_after:
        type: int
        default: 300
        description: Seconds after the packages, and after a boot, in which Ansible must get in, or the machine goes back.
      pve_install_boot_timeout:
        type: int
        default: 900
        description: Seconds that a machine may take to come back from a reboot, beside O(pve_debian_undo_after).
      pve_networks:
        type: list
        elements: dict
        default: []
        description: Interfaces of the nodes, see the role C(sddc.pve.network).
      pve_bridges:
        type: list
        elements: str
        default: [vmbr0]
        description: A machine that would have no bridge gets the first of these, over the interface with its gateway.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a host whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
