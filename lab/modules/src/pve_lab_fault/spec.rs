//! Options, return values and documentation of `pve_lab_fault`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, SeeAlso, Spec};
use serde::Deserialize;

use crate::selection::{DIRECTORY, ENGINE, NUMBER, REQUIREMENTS};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The name of the node, such as V(pve2).
    pub node: String,
    /// V(power_off) stops the node without shutting it down. V(cable_out) unplugs O(link). V(disk_full) makes every
    /// write below O(path) fail. V(disk_broken) makes O(disk) return I/O errors. V(guest_stuck) aborts every migration
    /// of O(vmid) away from the node.
    #[option(choices = ["power_off", "cable_out", "disk_full", "disk_broken", "guest_stuck"])]
    pub fault: String,
    /// V(absent) clears the fault. For V(power_off), the module then waits until root can log in.
    #[option(choices = ["present", "absent"], default = "present")]
    pub state: String,
    /// The link to unplug for V(cable_out): link 0, which also carries SSH and the API, or link 1. Defaults to both.
    #[option(range = 0..=1)]
    pub link: Option<u8>,
    /// The directory on the node to fill for V(disk_full). Defaults to the whole root disk.
    pub path: Option<String>,
    /// The number of the disk to break for V(disk_broken). Defaults to 1.
    #[option(range = 1..=9)]
    pub disk: Option<u8>,
    /// The guest ID. Required for V(guest_stuck).
    #[option(range = 100..=999_999_999)]
    pub vmid: Option<u32>,
    #[option(like = NUMBER)]
    pub number: Option<u8>,
    #[option(choices = ["auto", "docker", "podman"], like = ENGINE)]
    pub engine: String,
    #[option(like = DIRECTORY)]
    pub directory: Option<String>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports whether the node has the fault."],
    platforms: "posix",
    examples: EXAMPLES,
    notes: &[
        "The task does not wait for the other nodes to detect the fault.",
        "Rebooting the node clears V(cable_out) and V(disk_full).",
        "As on a real node, a change to C(/etc/pve) fails with an I/O error when the disk is full. All later changes \
         also fail until C(pve-cluster) is restarted.",
        "With V(disk_full), files cannot be removed either, and C(df /) shows the free space of the lab host.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_lab", "Starts the lab.")],
    requirements: REQUIREMENTS,
    version_added: "1.0.0",
    ..Spec::new(
        "pve_lab_fault",
        "Inject a fault into a lab node, or clear it",
        &[
            "Injects a fault into a node that was started by M(sddc.pve.pve_lab), or clears the fault. The module \
             cannot reach any other host.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r"- name: Cut the power to pve3
  sddc.pve.pve_lab_fault:
    node: pve3
    fault: power_off
  delegate_to: localhost
  run_once: true

- name: Power pve3 on again
  sddc.pve.pve_lab_fault:
    node: pve3
    fault: power_off
    state: absent
  delegate_to: localhost
  run_once: true
";
