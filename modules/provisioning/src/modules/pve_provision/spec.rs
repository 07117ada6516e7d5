//! Options and documentation of `pve_provision`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Kind, Opt, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, PORTS, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::provision::desired::DesiredNode;

/// Validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) runs the service. V(absent) removes the service and its data. Removal is refused while a node is
    /// being installed, unless that node is listed in O(reinstall).
    #[option(default = "present")]
    pub state: State,
    /// All nodes in the inventory. Installation settings are only required for the nodes in O(reinstall).
    #[option(kind = Dict, options = NODE, default = [], max_items = limits::HOSTS)]
    pub nodes: Vec<DesiredNode>,
    /// Nodes to reinstall, by node name or inventory host name. Their disks are wiped.
    #[option(default = [])]
    pub reinstall: Vec<String>,
    /// Whether to also reinstall nodes that an earlier run installed and that still have that installation.
    #[option(default = false)]
    pub again: bool,
    /// IPv4 address or DNS name at which the machines reach this host. Defaults to the host's address in the network of
    /// O(nodes). If the address is configured on this host, the service listens only on that address.
    pub address: Option<String>,
    /// Port that serves C(/api/status) and C(/boot/MAC).
    #[option(default = 8080, range = PORTS)]
    pub http_port: u16,
    /// Port on which the installer requests its answer file and sends its report.
    #[option(default = 8443, range = PORTS)]
    pub https_port: u16,
    /// For machines that boot from the network: the URL of the ISO created by C(prepare-iso --pxe), with C(vmlinuz) and
    /// C(initrd.img) in the same directory. Anyone who can read these files has the token. A machine must therefore
    /// also present its serial number or send its request from the NIC given in O(nodes[].mac), and the answer file
    /// contains no password.
    pub medium: Option<String>,
    /// Whether the installer must present the token that its medium was prepared with. Installers before 9.2 do not
    /// support tokens. Without a token, the same restrictions apply as with O(medium).
    #[option(default = true, not_secret)]
    pub installer_token: bool,
    /// Seconds within which a machine must request its answer file.
    #[option(default = 1800, range = TIMEOUT_RANGE)]
    pub start_timeout: u64,
    /// Seconds within which a machine must report a finished installation, counted from when it fetched its answer
    /// file.
    #[option(default = 3600, range = TIMEOUT_RANGE)]
    pub install_timeout: u64,
    /// Seconds within which the node's API must respond, counted from the installation report.
    #[option(default = 900, range = TIMEOUT_RANGE)]
    pub boot_timeout: u64,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
}

#[derive(Clone, Copy, Deserialize, Choices)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Present,
    Absent,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// Nodes that were armed, so that their machines receive an answer file. Start these machines.
    #[result(returned = "with O(state=present)", sample = ["node1"])]
    pub armed: Vec<String>,
    /// Nodes whose installation is in progress. Do not interrupt them.
    #[result(returned = "with O(state=present)", sample = [])]
    pub running: Vec<String>,
    /// Nodes that an earlier run installed.
    #[result(returned = "with O(state=present)", sample = [])]
    pub installed: Vec<String>,
    /// Nodes that an earlier run armed and that were still waiting for the installer. They are no longer listed for
    /// reinstallation, so they will not be installed.
    #[result(returned = "with O(state=present)", sample = [])]
    pub disarmed: Vec<String>,
    /// The command that prepares the installation medium. Run it on this host with your ISO.
    #[result(
        returned = "except in check mode before the service exists, because the command contains its certificate \
                 fingerprint"
    )]
    pub prepare: Option<String>,
    /// Base URL of C(/api/status) and C(/boot/MAC).
    #[result(returned = "with O(state=present)", sample = "http://10.10.1.10:8080")]
    pub url: String,
}

const NODE: &[Opt] = &[
    Opt::new("name", Kind::Str, &["Name of the node."]).required(),
    Opt::new(
        "host",
        Kind::Str,
        &["Inventory host name. If it includes a domain, the node is installed with that domain."],
    ),
    Opt::new("address", Kind::Str, &["IP address that the node has or will receive."]).required(),
    Opt::new(
        "info",
        Kind::Dict,
        &[
            "The RV(sddc.pve.pve_cluster_info#module:info) that M(sddc.pve.pve_cluster_info) returned for the node. \
             Omit it for a node that could not be reached, which must then be powered off.",
        ],
    ),
    Opt::new(
        "ceph",
        Kind::Dict,
        &["The RV(sddc.pve.pve_ceph_info#module:ceph) that M(sddc.pve.pve_ceph_info) returned for the node."],
    ),
    Opt::new(
        "mac",
        Kind::Str,
        &["MAC address of the NIC that receives the address. It identifies the machine."],
    ),
    Opt::new(
        "serial",
        Kind::Str,
        &[
            "Serial number or UUID of the machine, as shown by C(dmidecode -t system). If O(nodes[].mac) is also \
             set, both must match. If others can read the installation medium, the serial number authenticates the \
             machine, because it is not known to them.",
        ],
    ),
    Opt::new(
        "interface",
        Kind::Str,
        &["Name of the NIC, such as V(eno1). Used if O(nodes[].mac) is not set."],
    ),
    Opt::new(
        "network",
        Kind::Str,
        &[
            "Network that contains the address, such as V(10.10.1.0/24). If this option, O(nodes[].gateway) and \
             O(nodes[].dns) are all omitted, the node keeps the address that it gets from DHCP, which must equal \
             O(nodes[].address).",
        ],
    ),
    Opt::new("gateway", Kind::Str, &["Default gateway of the node."]),
    Opt::new("dns", Kind::Str, &["DNS server of the node."]),
    Opt::new("domain", Kind::Str, &["Domain of the node."]),
    Opt::new(
        "disks",
        Kind::Raw,
        &[
            "Disks to wipe and install the system on. Specify them by serial number, such as \
             V(ID_SERIAL_SHORT=S4XX01), by a path under C(/dev/disk), or by another udev property with a pattern. For \
             two disks, use a list with two entries.",
            "Kernel names, such as V([sda, sdb]), can refer to different disks at the next boot. If O(nodes[].ceph) \
             shows which disks they currently refer to, exactly those disks are wiped. Otherwise the module issues a \
             warning.",
        ],
    ),
    Opt::new(
        "answer",
        Kind::Str,
        &["Contents of a complete or partial answer file for the Proxmox VE installer. The other options take \
             precedence."],
    )
    .no_log(),
    Opt::new(
        "filesystem",
        Kind::Str,
        &["File system: V(ext4), V(xfs), V(zfs) or V(btrfs). Defaults to V(ext4)."],
    ),
    Opt::new(
        "raid",
        Kind::Str,
        &["RAID level for V(zfs) or V(btrfs), such as V(raid1), V(raid10) or V(raidz-1). Two disks are mirrored by \
             default."],
    ),
    Opt::new("keyboard", Kind::Str, &["Keyboard layout for the installer, such as V(de). Defaults to V(en-us)."])
        .not_secret(),
    Opt::new("country", Kind::Str, &["Country code, such as V(at). Defaults to V(us)."]),
    Opt::new("timezone", Kind::Str, &["Time zone, such as V(Europe/Vienna). Defaults to V(UTC)."]),
    Opt::new("mail", Kind::Str, &["Email address that receives root's mail."]),
    Opt::new("ssh_keys", Kind::List, &["Public SSH keys that may log in as root."])
        .elements(Kind::Str)
        .default("[]")
        .not_secret(),
    Opt::new("password_hash", Kind::Str, &["Hash of the root password, as printed by C(mkpasswd)."]).no_log(),
    Opt::new("password", Kind::Str, &["Root password. Used if O(nodes[].password_hash) is not set."]).no_log(),
];

/// Specification of the module.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks and reports which nodes would be installed."],
    examples: EXAMPLES,
    notes: &[
        "The module refuses a node that is a cluster member, has guests or runs Ceph. It also refuses a node that \
         responds but cannot be inspected.",
        "Each answer file is checked more strictly than by C(proxmox-auto-install-assistant validate-answer). It is \
         served only once, and only to the machine that it is intended for.",
        "C(GET /api/status) returns C({\"nodes\": [{\"name\": \"node1\", \"status\": \"waiting\"}]}). The status \
         later changes to V(installing), V(ready) or V(failed).",
        "A machine that boots from the network with iPXE requests C(/boot/${net0/mac}). The returned script starts \
         the installer once, and boots from the local disk after that.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_provision_info", "Waits for the installations to finish."),
        SeeAlso::Link(
            "Automated Installation",
            "https://pve.proxmox.com/wiki/Automated_Installation",
            "How the installer obtains its answer file.",
        ),
    ],
    requirements: &[
        "Runs as root (C(become: true)) on any Debian host with systemd and tzdata. The host needs neither Proxmox \
         VE nor Python.",
    ],
    ..Spec::new(
        "pve_provision",
        "Install Proxmox VE on bare-metal machines",
        &[
            "Runs a service on this host that serves each machine the answer file that the Proxmox VE automatic \
             installer requests.",
            "Before it changes anything, the module refuses installations that could destroy data and answer files \
             that would not work.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Check whether the node is empty
  sddc.pve.pve_cluster_info:
  when: inventory_hostname == 'node1'
  register: node

- name: Check whether it runs Ceph
  sddc.pve.pve_ceph_info:
  when: inventory_hostname == 'node1'
  register: disks

- name: Reinstall it with a service on the host deploy1
  sddc.pve.pve_provision:
    cluster_name: prod
    address: 10.10.1.10
    reinstall: [node1]
    nodes:
      - name: node1
        host: node1.example.com
        address: 10.10.1.21
        info: "{{ node.info }}"
        ceph: "{{ disks.ceph }}"
        mac: "52:54:00:12:00:01"
        network: 10.10.1.0/24
        gateway: 10.10.1.1
        dns: 10.10.1.1
        disks: [ID_SERIAL_SHORT=S4XX01, ID_SERIAL_SHORT=S4XX02]
        filesystem: zfs
        raid: raid1
        mail: admin@example.com
        ssh_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA admin]
        password_hash: "{{ pve_install_password_hash }}"
  delegate_to: deploy1
  when: inventory_hostname == 'node1'
"#;
