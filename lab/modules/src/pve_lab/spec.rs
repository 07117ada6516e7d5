//! The table of `pve_lab`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use serde::Deserialize;

use crate::place::{AUTHOR, DIRECTORY, ENGINE, MSG, NUMBER, REQUIREMENTS};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// V(present) makes the nodes that are missing, and gives all of them power and network. V(absent) removes nodes,
    /// networks, disks and O(inventory). Images stay.
    #[option(choices = ["present", "absent"], default = "present")]
    pub state: String,
    /// How many nodes. They are named pve1, pve2 and so on.
    #[option(default = 3, range = 1..=99)]
    pub nodes: u8,
    /// Whether the nodes are made one cluster, with two links. If not, new nodes are standalone.
    #[option(default = true)]
    pub cluster: bool,
    /// Empty disks of 8 GiB for each node. Nodes with disks have Ceph's packages.
    #[option(default = 0, range = 0..=lab_nodes::disks::MOST as i64)]
    pub disks: u8,
    /// Further Debian packages in the image. The nodes reach no mirror.
    #[option(default = [])]
    pub packages: Vec<String>,
    /// Whether commands and tasks take as long as on Proxmox VE. Without delays, races stay hidden.
    #[option(default = true)]
    pub delays: bool,
    /// A file to write the inventory to, in INI. A file that the lab did not write is refused.
    pub inventory: Option<String>,
    /// A directory that keeps the slow part of the image, for machines whose engine begins empty.
    pub cache: Option<String>,
    /// An image of Debian 13 in which the nodes' image is made, with the mirror of its apt. By default C(debian:trixie),
    /// or none where root runs this on Debian with mmdebstrap.
    pub debian_image: Option<String>,
    /// Whether V(absent) also removes a lab that another user or O(directory) has started.
    #[option(default = false)]
    pub force: bool,
    #[option(like = NUMBER)]
    pub number: Option<u8>,
    #[option(choices = ["auto", "docker", "podman"], like = ENGINE)]
    pub engine: String,
    #[option(like = DIRECTORY)]
    pub directory: Option<String>,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says what would be done."],
    platforms: "posix",
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("inventory", Kind::Str, &["The path of the inventory, whose group is C(proxmox_nodes)."])
            .returned("when O(state=present)"),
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
    ..Spec::new(
        "pve_lab",
        "Start or remove Proxmox VE nodes in containers, for tests",
        &[
            "Starts standalone nodes or a ready cluster in Docker or Podman, waits until they answer, and writes an inventory.",
        ],
    )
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
