//! Options, return values and documentation of `pve_link_probe_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use host::SecretString;
use module_support::limits;
use module_support::shared_spec::REQUIRES_ROOT;
use module_support::steps::Timing;
use serde::Deserialize;
use serde_json::Value;

use crate::link_probe::Row;
use crate::modules::probing::{COUNT, KEY, LATENCY_LIMIT, LOSS_LIMIT, NODE, TIMEOUT};

/// The validated arguments. `listeners` is parsed separately.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The C(listener) that M(sddc.pve.pve_link_probe) returned on each node, including this one. C(null) entries are
    /// ignored.
    #[option(max_items = limits::NODES)]
    pub listeners: Vec<Value>,
    #[option(kind = Str, like = KEY)]
    pub key: SecretString,
    #[option(like = NODE)]
    pub node: Option<String>,
    #[option(like = COUNT)]
    pub count: u32,
    #[option(like = LATENCY_LIMIT)]
    pub latency_limit: u32,
    #[option(like = LOSS_LIMIT)]
    pub loss_limit: u32,
    #[option(like = TIMEOUT)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The measurements taken by this node.
    pub row: Option<Row>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["If there are no responders, nothing is measured and RV(row) is C(null)."],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_link_probe",
        "Starts the responders. Its documentation has an example of the whole procedure.",
    )],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.0.0",
    ..Spec::new(
        "pve_link_probe_info",
        "Measure this node's links to all other nodes",
        &[
            "Probes the responders on all other nodes concurrently. The results never fail the task, because a \
             single node cannot locate a problem. Use M(sddc.pve.pve_link_findings_info) to evaluate them.",
        ],
    )
}
.strip_docs();
