//! Options, return values and documentation of `pve_link_findings_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::finding::Finding;
use module_support::limits;
use module_support::steps::Timing;
use serde::Deserialize;
use serde_json::Value;

use crate::modules::probing::{IGNORE, LATENCY_LIMIT, LOSS_LIMIT};

/// The validated arguments. `rows` and `listeners` are parsed separately.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The C(row) that M(sddc.pve.pve_link_probe_info) returned on each node. C(null) entries are ignored.
    #[option(max_items = limits::NODES)]
    pub rows: Vec<Value>,
    /// The C(listener) that M(sddc.pve.pve_link_probe) returned on each node when it stopped the responder. Without
    /// this option, the two directions of a path cannot be distinguished.
    #[option(max_items = limits::NODES)]
    pub listeners: Option<Vec<Value>>,
    #[option(like = LATENCY_LIMIT)]
    pub latency_limit: u32,
    #[option(like = LOSS_LIMIT)]
    pub loss_limit: u32,
    #[option(like = IGNORE)]
    pub ignore: Vec<String>,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The result of every check.
    pub checks: Vec<Finding>,
    /// Whether every link is fit for corosync.
    pub ok: bool,
    /// The lines of a table that shows the worst values for each node and link.
    pub report: Vec<String>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Succeeds if nothing was measured."],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_link_probe",
        "Starts the responders. Its documentation has an example of the whole procedure.",
    )],
    version_added: "1.0.0",
    ..Spec::new(
        "pve_link_findings_info",
        "Evaluate the link measurements of all nodes",
        &[
            "Fails if a link is not fit for corosync, and reports which direction is blocked. Run this module on a \
             single host.",
        ],
    )
}
.strip_docs();
