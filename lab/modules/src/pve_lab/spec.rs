//! Options, return values and documentation of `pve_lab`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::path::PathBuf;

use ansible_module::{Options, Returns, SeeAlso, Spec};
use serde::Deserialize;

use crate::selection::{DIRECTORY, ENGINE, NUMBER, REQUIREMENTS};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// V(present) creates any missing nodes and ensures that all nodes are powered on and connected. V(absent) removes
    /// the nodes, networks, disks and O(inventory). Images are kept.
    #[option(choices = ["present", "absent"], default = "present")]
    pub state: String,
    /// The number of nodes. They are named pve1, pve2 and so on.
    #[option(default = 3, range = 1..=99)]
    pub nodes: u8,
    /// Whether the nodes are joined into a cluster with two links. Otherwise, new nodes are standalone.
    #[option(default = true)]
    pub cluster: bool,
    /// The number of empty 8 GiB disks per node. Nodes with disks also have the Ceph packages installed.
    #[option(default = 0, range = 0..=lab_nodes::disks::MAX_PER_NODE as i64)]
    pub disks: u8,
    /// Additional Debian packages to include in the image. The nodes cannot reach a package mirror.
    #[option(default = [])]
    pub packages: Vec<String>,
    /// Whether commands and tasks take as long as they do on Proxmox VE. Without these delays, race conditions go
    /// unnoticed.
    #[option(default = true)]
    pub delays: bool,
    /// The file to write the inventory to, in INI format. An existing file that the lab did not write is refused.
    pub inventory: Option<String>,
    /// A directory in which to cache the base layer of the image, which is slow to build. Use it on hosts whose
    /// container engine starts without any images.
    pub cache: Option<String>,
    /// The Debian 13 container image in which the node image is built. The build uses that container's apt mirror.
    /// Defaults to C(debian:trixie). If the module runs as root on a Debian host that has mmdebstrap, the default is to
    /// build directly on the host.
    pub debian_image: Option<String>,
    /// Whether V(absent) also removes a lab that was started by another user or with a different O(directory).
    #[option(default = false)]
    pub force: bool,
    #[option(like = NUMBER)]
    pub number: Option<u8>,
    #[option(choices = ["auto", "docker", "podman"], like = ENGINE)]
    pub engine: String,
    #[option(like = DIRECTORY)]
    pub directory: Option<String>,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// The path of the inventory. The nodes are in the group C(proxmox_nodes).
    #[result(kind = Str, returned = "when O(state=present)")]
    pub inventory: PathBuf,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports the changes that would be made."],
    platforms: "posix",
    examples: EXAMPLES,
    notes: &[
        "systemd, sshd, corosync and Ceph are real. The Proxmox VE layer is emulated, and any call that the emulator \
         does not model fails.",
        "The first run on a host builds the image, which takes a few minutes.",
        "The root password on the nodes is C(Secret123!). The containers are allowed to mount file systems, so they \
         are not a security boundary.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_lab_fault", "Injects a fault into a lab node.")],
    requirements: REQUIREMENTS,
    version_added: "1.0.0",
    ..Spec::new(
        "pve_lab",
        "Start or remove containerised Proxmox VE nodes for testing",
        &[
            "Starts standalone nodes or a complete cluster in Docker or Podman, waits until the nodes are reachable, \
             and writes an inventory.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Start a lab, and remove it again
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Start a three-node cluster
      sddc.pve.pve_lab:
        inventory: "{{ playbook_dir }}/lab.ini"

    - name: Remove the lab
      sddc.pve.pve_lab:
        state: absent
        inventory: "{{ playbook_dir }}/lab.ini"
"#;
