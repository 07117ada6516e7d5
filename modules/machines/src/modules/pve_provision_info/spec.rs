//! The table of `pve_provision_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::limits;
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Names of the nodes that are asked about; all when none is given.
    #[option(default = [], most = limits::NODES)]
    pub nodes: Vec<String>,
    /// What RV(lines) was last time: waits until it differs, or all nodes are V(ready) or V(failed).
    #[option(default = [])]
    pub seen: Vec<String>,
    /// Seconds after a change in which further ones are awaited.
    #[option(default = 0, range = 0..=3600)]
    pub interval: u64,
    /// Seconds after which it ends without a change, too.
    #[option(default = 600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reads only."],
    supports_diff: false,
    examples: "- name: Read the progress of the installation\n  sddc.pve.pve_provision_info:\n  delegate_to: deploy1\n  run_once: true\n  register: progress\n",
    returns: &[
        MSG,
        Ret::new("nodes", Kind::List, &["The nodes."]).elements(Kind::Dict).contains(&[
            Ret::new("name", Kind::Str, &["Node name."]),
            Ret::new("status", Kind::Str, &["V(waiting), V(installing), V(ready) or V(failed)."]),
            Ret::new("detail", Kind::Str, &["What is awaited, and what was seen last."]),
            Ret::new("address", Kind::Str, &["Its address."]),
            Ret::new("host_keys", Kind::List, &["Its ssh host keys, as its machine reported them."])
                .elements(Kind::Str),
            Ret::new(
                "is_installed",
                Kind::Bool,
                &["Whether its machine has reported that it is installed, and may not have booted yet."],
            ),
        ]),
        Ret::new("lines", Kind::List, &["The same, a line for each node."]).elements(Kind::Str),
        Ret::new("is_over", Kind::Bool, &["Whether all of them are V(ready) or V(failed)."]).sample("false"),
        STEPS,
        ELAPSED,
    ],
    notes: &[],
    seealso: &[SeeAlso::Module("sddc.pve.pve_provision", "Installs nodes.")],
    requirements: &["Runs as root (C(become: true)) on the host that M(sddc.pve.pve_provision) runs on."],
    author: AUTHOR,
    ..Spec::new(
        "pve_provision_info",
        "Report the progress of node installations",
        &[
            "Reports what each node's installation is waiting for, and its ssh host keys. With O(seen), waits for a change.",
        ],
    )
};
