//! Options and documentation of `pve_provision_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::limits;
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, STEPS, TIMEOUT_RANGE};
use serde::Deserialize;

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

/// Specification of the module.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    supports_diff: false,
    examples: "- name: Read the progress of the installation\n  sddc.pve.pve_provision_info:\n  delegate_to: deploy1\n  run_once: true\n  register: progress\n",
    returns: &[
        MSG,
        Ret::new("nodes", Kind::List, &["The progress of each node."]).elements(Kind::Dict).contains(&[
            Ret::new("name", Kind::Str, &["Name of the node."]),
            Ret::new("status", Kind::Str, &["V(waiting), V(installing), V(ready) or V(failed)."]),
            Ret::new("detail", Kind::Str, &["What the installation is waiting for, and the most recent event."]),
            Ret::new("address", Kind::Str, &["IP address of the node."]),
            Ret::new("host_keys", Kind::List, &["SSH host keys that the machine reported."])
                .elements(Kind::Str),
            Ret::new(
                "is_installed",
                Kind::Bool,
                &["Whether the machine has reported a finished installation. The node may not have booted yet."],
            ),
        ]),
        Ret::new("lines", Kind::List, &["The progress as text, one line per node."]).elements(Kind::Str),
        Ret::new("is_over", Kind::Bool, &["Whether all nodes are V(ready) or V(failed)."]).sample("false"),
        STEPS,
        ELAPSED,
    ],
    notes: &[],
    seealso: &[SeeAlso::Module("sddc.pve.pve_provision", "Installs nodes.")],
    requirements: &["Runs as root (C(become: true)) on the same host as M(sddc.pve.pve_provision)."],
    author: AUTHOR,
    ..Spec::new(
        "pve_provision_info",
        "Report the progress of node installations",
        &[
            "Reports what each node's installation is waiting for, and the node's SSH host keys. If O(seen) is set, \
             waits for a change.",
        ],
    )
};
