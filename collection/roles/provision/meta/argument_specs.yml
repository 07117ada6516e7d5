---
argument_specs:
  main:
    short_description: Install Proxmox VE on bare-metal machines
    description:
      - Uses M(sddc.pve.pve_provision) to run a service on a host that the machines can reach. It sends each machine its answer file for the Proxmox VE
        automated installer, once. The service keeps running afterwards for machines that boot from the network.
      - Waits until all nodes are installed, connects to them using the SSH host keys that the machines reported, and configures them.
      - Stops before changing anything if a node is a cluster member or has guests or Ceph, or if an answer file would not work.
    options:
      pve_reinstall:
        type: raw
        description: >-
          Nodes to install, as a list or separated by commas. All data on their O(pve_install_disks) is lost. A node is installed only if it
          is listed here.
      pve_reinstall_again:
        type: bool
        default: false
        description: Whether to also reinstall running nodes that an earlier run installed.
      pve_provision_state:
        type: str
        choices: [present, absent]
        default: present
        description: >-
          V(absent) removes the service and does nothing else. This is refused while a node is being installed, unless the node is listed in
          O(pve_reinstall), in which case its installation is cancelled.
      pve_provision_group:
        type: str
        default: provisioner
        description: >-
          The inventory group whose first host runs the service. This can be any Debian host that the machines can reach. Its C(pve_address)
          is the IPv4 address or DNS name at which they reach it, and defaults to its address in their network. For IPv6, it must be a DNS
          name.
      pve_provision_http_port:
        type: int
        default: 8080
        description: Port on which the service provides C(/api/status) and C(/boot/MAC).
      pve_provision_https_port:
        type: int
        default: 8443
        description: Port on which the service accepts requests from the installer.
      pve_install_mac:
        type: str
        description: MAC address of the NIC that gets the node's IP address. It identifies the machine. This is a host variable.
      pve_install_serial:
        type: str
        description: >-
          Serial number or UUID of the machine, instead of or in addition to O(pve_install_mac). This is a host variable. Specify the serial
          number if other people can read the installation medium, for example with O(pve_install_medium), because a MAC address is visible
          to the whole network.
      pve_install_interface:
        type: str
        description: Name of the NIC, for example V(eno1). Used if O(pve_install_mac) is not set.
      pve_install_network:
        type: str
        description: >-
          Network of the nodes' addresses, for example V(10.10.1.0/24). If this variable, O(pve_install_gateway) and O(pve_install_dns) are
          not set, each node keeps the address that it gets from DHCP, which must match its address in the inventory.
      pve_install_gateway:
        type: str
        description: Default gateway of the nodes.
      pve_install_dns:
        type: str
        description: DNS server of the nodes.
      pve_install_domain:
        type: str
        description: DNS domain of the nodes. Defaults to the domain part of each node's inventory name.
      pve_install_disks:
        type: raw
        description: >-
          Disks to wipe and install the system on. Specify each disk by its serial number, for example V(ID_SERIAL_SHORT=S4XX01), by a path
          under C(/dev/disk), or by another udev property, whose value may contain V(*). Kernel names such as V([sda, sdb]) can refer to
          different disks after a reboot. If the node is running Proxmox VE, the play resolves these names to the actual disks. Otherwise it
          shows a warning.
      pve_install_answer:
        type: str
        no_log: true
        description: >-
          A complete or partial answer file for the Proxmox VE installer, given as text or as a path on the controller, relative to the
          current directory or the inventory. Each node receives it with its own name and address filled in. Variables that you set take
          precedence. Use it for installer settings that have no variable, such as LVM sizes, pinned NIC names, a first-boot script or a
          subscription key.
      pve_install_filesystem:
        type: str
        choices: [ext4, xfs, zfs, btrfs]
        description: File system to create on the disks. Defaults to V(ext4).
      pve_install_raid:
        type: str
        description: RAID level for V(zfs) or V(btrfs), for example V(raid1), V(raid10) or V(raidz-1). Two disks are mirrored by default.
      pve_install_password_hash:
        type: str
        no_log: true
        description: >-
          Hash of the root password, as printed by C(mkpasswd). If other people can read the installation medium, the hash is left out of
          the answer file and set over the first connection instead.
      pve_install_password:
        type: str
        no_log: true
        description: The root password. Keep it in a vault. Defaults to C(ansible_password), the password that Ansible logs in with.
      pve_install_ssh_keys:
        type: list
        elements: str
        no_log: false
        default: []
        description: Public keys that may log in as root. They must include your own key. Defaults to your key on the controller.
      pve_install_mail:
        type: str
        description: Address that receives root's mail. Defaults to C(pve_monitoring_mail).
      pve_install_keyboard:
        type: str
        no_log: false
        description: Keyboard layout, using the installer's name for it. Defaults to V(en-us).
      pve_install_country:
        type: str
        description: Two-letter country code. Defaults to V(us).
      pve_install_timezone:
        type: str
        description: Time zone, for example V(Europe/Vienna). Defaults to V(UTC).
      pve_install_trigger:
        type: str
        description: >-
          Command that starts a node's machine and boots it into the installer, for example with C(ipmitool). It runs once for each node on
          the host that runs the service, and can use the node's variables. If it is not set, the play asks you to start the machines.
      pve_install_medium:
        type: str
        description: >-
          URL of the ISO created by C(prepare-iso --pxe), for machines that boot from the network. C(vmlinuz) and C(initrd.img) must be in
          the same directory. Anyone who can read this ISO has the service's token, so a machine must also present its O(pve_install_serial)
          or send its request from the NIC given in O(pve_install_mac).
      pve_install_token:
        type: bool
        default: true
        description: >-
          Whether the installer must present the token that its installation medium was prepared with. Installers older than 9.2 do not
          support a token. Without a token, a machine must identify itself as described for O(pve_install_medium).
      pve_install_start_timeout:
        type: int
        default: 1800
        description: Timeout in seconds for a machine to request its answer file.
      pve_install_timeout:
        type: int
        default: 3600
        description: Timeout in seconds for a machine to report that it is installed, counted from its request for the answer file.
      pve_install_boot_timeout:
        type: int
        default: 900
        description: >-
          Timeout in seconds for a node's API to respond, counted from the end of the installation. For a Debian host, it is the timeout for
          coming back up after a reboot, and C(pve_debian_undo_after) is added to it.
      pve_known_hosts:
        type: path
        default: ~/.ssh/known_hosts
        description: File on the controller to which the host keys of the new nodes are added. Your SSH client should read the same file.
      pve_networks: {declared_in: network}
      pve_post_install_script: {declared_in: node_prepare}
      pve_audit: {declared_in: cluster}
