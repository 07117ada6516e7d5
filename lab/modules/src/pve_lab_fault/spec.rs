//! The table of `pve_lab_fault`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Options, SeeAlso, Spec};
use serde::Deserialize;

use crate::place::{AUTHOR, DIRECTORY, ENGINE, MSG, NUMBER, REQUIREMENTS};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The node, such as V(pve2).
    pub node: String,
    /// V(power_off) stops the node without a shutdown. V(cable_out) unplugs O(link). V(disk_full) fails every write below
    /// O(path). V(disk_broken) has O(disk) answer with I/O errors. V(guest_stuck) aborts each migration of O(vmid) away
    /// from the node.
    #[option(choices = ["power_off", "cable_out", "disk_full", "disk_broken", "guest_stuck"])]
    pub fault: String,
    /// V(absent) ends the fault. After V(power_off) it waits until root can log in.
    #[option(choices = ["present", "absent"], default = "present")]
    pub state: String,
    /// For V(cable_out): link 0, which also carries ssh and the API, or link 1. By default both.
    #[option(range = 0..=1)]
    pub link: Option<u8>,
    /// For V(disk_full): a directory of the node. By default the whole root disk.
    pub path: Option<String>,
    /// For V(disk_broken): the number of the disk. By default 1.
    #[option(range = 1..=9)]
    pub disk: Option<u8>,
    /// For V(guest_stuck), which needs it: the guest.
    #[option(range = 100..=999_999_999)]
    pub vmid: Option<u32>,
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
    check_mode_details: &["Says whether the node has the fault."],
    platforms: "posix",
    examples: EXAMPLES,
    returns: &[MSG],
    notes: &[
        "The task does not wait until the other nodes have noticed.",
        "A boot of the node ends V(cable_out) and V(disk_full).",
        "As on a genuine node, a change of C(/etc/pve) on a full disk fails with an I/O error. So does each later one, until \
         C(pve-cluster) is restarted.",
        "With V(disk_full) files can't be removed either, and C(df /) shows the room of the machine.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_lab", "Starts the lab.")],
    requirements: REQUIREMENTS,
    author: AUTHOR,
    version_added: "1.0.0",
    ..Spec::new(
        "pve_lab_fault",
        "Break a node of the lab, or repair it",
        &[
            "Gives a node that M(sddc.pve.pve_lab) has started a fault, or takes it away. It can reach no other host.",
        ],
    )
};

const EXAMPLES: &str = r"- name: Take the power away from pve3
  sddc.pve.pve_lab_fault:
    node: pve3
    fault: power_off
  delegate_to: localhost
  run_once: true

- name: Switch it on again
  sddc.pve.pve_lab_fault:
    node: pve3
    fault: power_off
    state: absent
  delegate_to: localhost
  run_once: true
";
