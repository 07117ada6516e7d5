//! The table of `pve_link_probe_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Options, SeeAlso, Spec};
use host::SecretString;
use module_support::limits;
use module_support::vocabulary::{AUTHOR, ELAPSED, MSG, ROOT, STEPS};
use serde::Deserialize;
use serde_json::Value;

use crate::modules::probing::{COUNT, KEY, LATENCY_LIMIT, LOSS_LIMIT, NODE, ROW, TIMEOUT};

/// Checked arguments; `listeners` is read apart.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The C(listener) that M(sddc.pve.pve_link_probe) returned on each node, this one too. C(null) counts as nothing.
    #[option(most = limits::NODES)]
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

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Without a responder it measures nothing, and RV(row) is C(null)."],
    examples: EXAMPLES,
    returns: &[ROW, MSG, ELAPSED, STEPS],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_link_probe",
        "Starts the responders, and has an example of all steps.",
    )],
    requirements: &[ROOT],
    author: AUTHOR,
    version_added: "1.0.0",
    ..Spec::new(
        "pve_link_probe_info",
        "Measure this node's links to all other nodes",
        &[
            "Asks the responders of all other nodes at once. What it finds never fails the task: one node alone can't locate a \
           fault. M(sddc.pve.pve_link_findings_info) does.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Measure the links to all nodes that listen
  sddc.pve.pve_link_probe_info:
    listeners: "{{ hostvars.values() | map(attribute='listening.listener', default=[]) | select | list }}"
    key: "{{ vault_probe_key }}"
  register: probed
"#;
