//! Options and documentation of `pve_provision_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::limits;
use module_support::shared_spec::TIMEOUT_RANGE;
use module_support::steps::Timing;
use serde::Deserialize;

use crate::provision::job::Phase;

/// Validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Names of the nodes to report on. If empty, all nodes are reported.
    #[option(default = [], max_items = limits::HOSTS)]
    pub nodes: Vec<String>,
    /// The RV(lines) of the previous call. The module waits until they change, or until all nodes are V(ready) or
    /// V(failed).
    #[option(default = [])]
    pub seen: Vec<String>,
    /// Seconds to wait for further changes after the first one.
    #[option(default = 0, range = 0..=3600)]
    pub interval: u64,
    /// Seconds after which the module returns even if nothing has changed.
    #[option(default = 600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The progress of each node.
    pub nodes: Vec<NodeProgress>,
    /// The progress as text, one line per node.
    pub lines: Vec<String>,
    /// Whether all nodes are V(ready) or V(failed).
    #[result(sample = false)]
    pub is_over: bool,
}

/// The progress of one installation.
#[derive(Returns)]
pub struct NodeProgress {
    /// Name of the node.
    pub name: String,
    /// V(waiting), V(installing), V(ready) or V(failed).
    #[result(kind = Str)]
    pub status: Phase,
    /// What the installation is waiting for, and the most recent event.
    pub detail: String,
    /// IP address of the node.
    pub address: String,
    /// SSH host keys that the machine reported.
    pub host_keys: Vec<String>,
    /// Whether the machine has reported a finished installation. The node may not have booted yet.
    pub is_installed: bool,
}

/// Specification of the module.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    examples: "- name: Read the progress of the installation\n  sddc.pve.pve_provision_info:\n  delegate_to: deploy1\n  run_once: true\n  register: progress\n",
    seealso: &[SeeAlso::Module("sddc.pve.pve_provision", "Installs nodes.")],
    requirements: &["Runs as root (C(become: true)) on the same host as M(sddc.pve.pve_provision)."],
    ..Spec::new(
        "pve_provision_info",
        "Report the progress of node installations",
        &[
            "Reports what each node's installation is waiting for, and the node's SSH host keys. If O(seen) is set, \
             waits for a change.",
        ],
    )
}
.strip_docs();
