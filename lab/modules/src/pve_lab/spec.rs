//! The table of `pve_lab`.

use ansible_module::{Kind, Opt, Ret, SeeAlso, Spec};
use serde::Deserialize;

use crate::place::{AUTHOR, DIRECTORY, ENGINE, MSG, NUMBER, Place, REQUIREMENTS};

/// Checked arguments.
#[derive(Deserialize)]
pub(super) struct Args {
    pub(super) state: String,
    pub(super) nodes: i64,
    pub(super) cluster: bool,
    pub(super) disks: i64,
    pub(super) packages: Vec<String>,
    pub(super) delays: bool,
    pub(super) inventory: Option<String>,
    pub(super) cache: Option<String>,
    pub(super) debian_image: Option<String>,
    pub(super) force: bool,
    #[serde(flatten)]
    pub(super) place: Place,
}

pub(super) static SPEC: Spec = TABLE.as_sent();

const TABLE: Spec = Spec {
    options: &[
        Opt::new("state", Kind::Str, &[
            "V(present) makes the nodes that are missing, and gives all of them power and network. V(absent) removes nodes, \
             networks, disks and O(inventory). Images stay.",
        ])
        .default_text("present")
        .choices(&["present", "absent"]),
        Opt::new("nodes", Kind::Int, &["How many nodes, 1 to 99. They are named pve1, pve2 and so on."]).default("3"),
        Opt::new("cluster", Kind::Bool, &["Whether the nodes are made one cluster, with two links. If not, new nodes are standalone."])
            .default("true"),
        Opt::new("disks", Kind::Int, &["Empty disks of 8 GiB for each node, 0 to 9. Nodes with disks have Ceph's packages."])
            .default("0"),
        Opt::new("packages", Kind::List, &["Further Debian packages in the image. The nodes reach no mirror."])
            .elements(Kind::Str)
            .default("[]"),
        Opt::new("delays", Kind::Bool, &["Whether commands and tasks take as long as on Proxmox VE. Without delays, races stay hidden."])
            .default("true"),
        Opt::new("inventory", Kind::Str, &["A file to write the inventory to, in INI. A file that the lab did not write is refused."]),
        Opt::new("cache", Kind::Str, &["A directory that keeps the slow part of the image, for machines whose engine begins empty."]),
        Opt::new("debian_image", Kind::Str, &[
            "An image of Debian 13 in which the nodes' image is made, with the mirror of its apt. By default C(debian:trixie), \
             or none where root runs this on Debian with mmdebstrap.",
        ]),
        Opt::new("force", Kind::Bool, &["Whether V(absent) also removes a lab that another user or O(directory) has started."])
            .default("false"),
        NUMBER,
        ENGINE,
        DIRECTORY,
    ],
    supports_check_mode: true,
    check_mode_details: &["Says what would be done."],
    platforms: "posix",
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("inventory", Kind::Str, &["The path of the inventory, whose group is C(proxmox_nodes)."]).returned("when O(state=present)"),
    ],
    notes: &[
        "systemd, sshd, corosync and Ceph are real. Proxmox VE's own layer is an emulator, and a call that it does not model fails.",
        "The first run on a machine makes the image, which takes some minutes.",
        "Root's password on the nodes is C(Secret123!). The containers may mount file systems, so they are no security boundary.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_lab_fault", "Breaks a node of the lab.")],
    requirements: REQUIREMENTS,
    author: AUTHOR,
    version_added: "1.0.0",
    ..Spec::new("pve_lab", "Start or remove Proxmox VE nodes in containers, for tests", &[
        "Starts standalone nodes or a ready cluster in Docker or Podman, waits until they answer, and writes an inventory.",
    ])
};

const EXAMPLES: &str = r#"- name: Start a cluster of three nodes
  sddc.pve.pve_lab:
    inventory: "{{ playbook_dir }}/lab.ini"
  delegate_to: localhost

- name: Remove it
  sddc.pve.pve_lab:
    state: absent
    inventory: "{{ playbook_dir }}/lab.ini"
  delegate_to: localhost
"#;
