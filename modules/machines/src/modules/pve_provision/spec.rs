//! The table of `pve_provision`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Opt, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, PORTS, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

use crate::provision::wanted::Wanted;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) runs the service. V(absent) removes it with its data, unless a node is being installed that
    /// O(reinstall) does not name.
    #[option(default = "present")]
    pub state: State,
    /// All nodes of the inventory. Installation settings are needed for those in O(reinstall) only.
    #[option(kind = Dict, options = NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<Wanted>,
    /// Nodes that are reinstalled, by node name or name in the inventory. Their disks are wiped.
    #[option(default = [])]
    pub reinstall: Vec<String>,
    /// Also those that an earlier run has installed, and that are as it left them.
    #[option(default = false)]
    pub again: bool,
    /// IPv4 address or DNS name at which the machines reach this host. Default is the address that it has in the network
    /// of O(nodes). The service listens there only, if this host has the address itself.
    pub address: Option<String>,
    /// Port of C(/api/status) and C(/boot/MAC).
    #[option(default = 8080, range = PORTS)]
    pub http_port: u16,
    /// Port at which the installer asks for its answer, and reports.
    #[option(default = 8443, range = PORTS)]
    pub https_port: u16,
    /// For machines that boot from the network: URL of the ISO that C(prepare-iso --pxe) made, with C(vmlinuz) and
    /// C(initrd.img) beside it. Whoever can read that has the token: a machine must then also show its serial number, or
    /// ask from the network card that O(nodes[].mac) names, and the answer has no password.
    pub medium: Option<String>,
    /// Whether the installer must show the token that its medium was prepared with. Installers before 9.2 have none; then
    /// the same holds as with O(medium).
    #[option(default = true, not_secret)]
    pub installer_token: bool,
    /// Seconds until a machine must have asked for its answer.
    #[option(default = 1800, range = TIMEOUT_RANGE)]
    pub start_timeout: u64,
    /// Seconds from there until it must have reported that it is installed.
    #[option(default = 3600, range = TIMEOUT_RANGE)]
    pub install_timeout: u64,
    /// Seconds from there until the node's API must answer.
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

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const NODE: &[Opt] = &[
    Opt::new("name", Kind::Str, &["Node name."]).required(),
    Opt::new(
        "host",
        Kind::Str,
        &["Its name in the inventory. Where that has a domain, the node gets it, too."],
    ),
    Opt::new("address", Kind::Str, &["IP address that it has or gets."]).required(),
    Opt::new(
        "info",
        Kind::Dict,
        &[
            "What M(sddc.pve.pve_cluster_info) returned as RV(sddc.pve.pve_cluster_info#module:info) for it. Not given for one that could not \
         be reached: it must be off then.",
        ],
    ),
    Opt::new(
        "ceph",
        Kind::Dict,
        &["What M(sddc.pve.pve_ceph_info) returned as RV(sddc.pve.pve_ceph_info#module:ceph) for it."],
    ),
    Opt::new(
        "mac",
        Kind::Str,
        &["MAC address of the network card that gets the address. It identifies the machine."],
    ),
    Opt::new(
        "serial",
        Kind::Str,
        &[
            "Serial number or UUID of the machine, as C(dmidecode -t system) shows it. With O(nodes[].mac), both must be right. \
         Where others can read the medium, a serial number is what they don't know.",
        ],
    ),
    Opt::new(
        "interface",
        Kind::Str,
        &["Name of the network card, as in V(eno1), where O(nodes[].mac) is not given."],
    ),
    Opt::new(
        "network",
        Kind::Str,
        &[
            "Network of the address, as in V(10.10.1.0/24). Without it, O(nodes[].gateway) and O(nodes[].dns), the node keeps what DHCP gives \
             its machine, which must be O(nodes[].address).",
        ],
    ),
    Opt::new("gateway", Kind::Str, &["Its gateway."]),
    Opt::new("dns", Kind::Str, &["Its name server."]),
    Opt::new("domain", Kind::Str, &["Its domain."]),
    Opt::new(
        "disks",
        Kind::Raw,
        &[
            "Disks that are wiped and get the system: by serial number, as in V(ID_SERIAL_SHORT=S4XX01), by a path below C(/dev/disk), or by \
             another property that udev knows of them, with a pattern. Two disks are a list of two.",
            "The kernel's names, as in V([sda, sdb]), can refer to other disks at the next boot. Where O(nodes[].ceph) shows \
             which disks they are, these are wiped; elsewhere a warning says so.",
        ],
    ),
    Opt::new(
        "answer",
        Kind::Str,
        &["Text of an answer file of Proxmox VE's installer, or of a part of one. The other options take precedence."],
    )
    .no_log(),
    Opt::new(
        "filesystem",
        Kind::Str,
        &["File system, V(ext4), V(xfs), V(zfs) or V(btrfs). Default is V(ext4)."],
    ),
    Opt::new(
        "raid",
        Kind::Str,
        &["RAID level of V(zfs) or V(btrfs), as in V(raid1), V(raid10) or V(raidz-1). Two disks are mirrored by default."],
    ),
    Opt::new("keyboard", Kind::Str, &["Keyboard layout of the installer, as in V(de). Default is V(en-us)."])
        .not_secret(),
    Opt::new("country", Kind::Str, &["Country, as in V(at). Default is V(us)."]),
    Opt::new("timezone", Kind::Str, &["Time zone, as in V(Europe/Vienna). Default is V(UTC)."]),
    Opt::new("mail", Kind::Str, &["Who gets the mail of root."]),
    Opt::new("ssh_keys", Kind::List, &["Public keys that may log in as root."])
        .elements(Kind::Str)
        .default("[]")
        .not_secret(),
    Opt::new("password_hash", Kind::Str, &["Hash of root's password, as C(mkpasswd) prints it."]).no_log(),
    Opt::new("password", Kind::Str, &["Root's password, where O(nodes[].password_hash) is not given."]).no_log(),
];

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks, and says what would be installed."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("armed", Kind::List, &["Nodes whose machines get an answer now: start them."]).elements(Kind::Str).sample(r#"["node1"]"#),
        Ret::new("running", Kind::List, &["Nodes whose installation is in progress: leave them alone."]).elements(Kind::Str).sample("[]"),
        Ret::new("installed", Kind::List, &["Nodes that an earlier run has installed."]).elements(Kind::Str).sample("[]"),
        Ret::new(
            "disarmed",
            Kind::List,
            &["Nodes that waited for the installer since an earlier run. Nobody names them any more, so they are not installed."],
        )
        .elements(Kind::Str)
        .sample("[]"),
        Ret::new("prepare", Kind::Str, &["The command that prepares the installer's medium. Run it on this host, with your ISO."])
            .returned("unless check mode finds no service, whose certificate it contains"),
        Ret::new("url", Kind::Str, &["Where C(/api/status) and C(/boot/MAC) are."]).sample(r#""http://10.10.1.10:8080""#),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A node that is a member of a cluster, or has guests or Ceph, is refused. So is one that answers but can't be inspected.",
        "Each answer is checked more strictly than by C(proxmox-auto-install-assistant validate-answer), and given once, to the machine that \
         it is for.",
        "C(GET /api/status) answers C({\"nodes\": [{\"name\": \"node1\", \"status\": \"waiting\"}]}), then V(installing), V(ready) or V(failed).",
        "A machine that boots from the network by iPXE asks for C(/boot/${net0/mac}): that starts the installer once, and its own disk ever \
         after.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_provision_info", "Waits for the nodes."),
        SeeAlso::Link(
            "Automated Installation",
            "https://pve.proxmox.com/wiki/Automated_Installation",
            "How the installer gets its answer.",
        ),
    ],
    requirements: &["Runs as root (C(become: true)) on any Debian with systemd and tzdata; needs neither Proxmox VE nor Python there."],
    author: AUTHOR,
    ..Spec::new(
        "pve_provision",
        "Install Proxmox VE on bare machines",
        &[
            "Runs a service on this host that gives each machine the answer that Proxmox VE's automatic installer asks for.",
            "Refuses before anything changes what could cost data, and answers that would not work.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Check whether the node is empty
  sddc.pve.pve_cluster_info:
  register: node

- name: Reinstall it with a service on this host
  sddc.pve.pve_provision:
    cluster_name: sddc-cluster
    address: 10.10.1.10
    reinstall: [node1]
    nodes:
      - name: node1
        host: node1.example.com
        address: 10.10.1.21
        info: "{{ node.info }}"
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
"#;
