//! The table of `pve_link_findings_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Options, SeeAlso, Spec};
use module_support::limits;
use module_support::vocabulary::{AUTHOR, CHECKS, ELAPSED, MSG, STEPS};
use serde::Deserialize;
use serde_json::Value;

use crate::modules::probing::{IGNORE, LATENCY_LIMIT, LOSS_LIMIT, OK, REPORT};

/// Checked arguments; `rows` and `listeners` are read apart.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The C(row) that M(sddc.pve.pve_link_probe_info) returned on each node. C(null) counts as nothing.
    #[option(most = limits::NODES)]
    pub rows: Vec<Value>,
    /// The C(listener) that M(sddc.pve.pve_link_probe) returned on each node when it stopped the responder. Without it
    /// the two directions can't be distinguished.
    #[option(most = limits::NODES)]
    pub listeners: Option<Vec<Value>>,
    #[option(like = LATENCY_LIMIT)]
    pub latency_limit: u32,
    #[option(like = LOSS_LIMIT)]
    pub loss_limit: u32,
    #[option(like = IGNORE)]
    pub ignore: Vec<String>,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Passes where nothing was measured."],
    examples: EXAMPLES,
    returns: &[CHECKS, OK, REPORT, MSG, ELAPSED, STEPS],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_link_probe",
        "Starts the responders, and has an example of all steps.",
    )],
    author: AUTHOR,
    version_added: "1.0.0",
    ..Spec::new(
        "pve_link_findings_info",
        "Judge the measured links between all nodes",
        &[
            "Fails where a link is not fit for corosync, and names the direction that is blocked. It runs on one host.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Refuse links that are not fit for corosync
  sddc.pve.pve_link_findings_info:
    rows: "{{ hostvars.values() | map(attribute='probed.row', default=[]) | select | list }}"
  run_once: true
"#;
