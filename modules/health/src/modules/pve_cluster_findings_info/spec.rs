//! The options, return values and documentation of `pve_cluster_findings_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formation::modules::pve_inventory_info::spec::{HostEntry, Nodes};
use formats::finding::Finding;
use module_support::limits;
use module_support::shared_spec::{REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::causes::Problem;
use crate::forecast::Forecast;
use crate::validate::View;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The name of the cluster. Defaults to the name of the cluster that the hosts are in.
    pub cluster_name: Option<String>,
    /// The name to use if O(cluster_name) is not set and no host is in a cluster.
    pub default_cluster_name: Option<String>,
    /// The hosts of the inventory group, in the format that M(sddc.pve.pve_inventory_info) accepts.
    #[option(max_items = limits::NODES)]
    pub hosts: Vec<HostEntry>,
    /// The result of M(sddc.pve.pve_cluster_validate) with O(sddc.pve.pve_cluster_validate#module:report_only) on each
    /// host, keyed by inventory name: C(checks), C(view), C(ok) and C(msg). For a host that did not respond, C(msg)
    /// gives the reason. A host that is missing here is assumed to be excluded by C(--limit).
    pub seen: BTreeMap<String, HostReport>,
    /// Findings to ignore, each as C(ID) or C(ID:NODE). Neither they nor their consequences are reported, unless the
    /// consequence is lost quorum or unavailable Ceph data.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Return the problems instead of failing.
    #[option(default = false)]
    pub report_only: bool,
    /// How long to wait for the members' views to agree, in seconds.
    #[option(default = 5, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The result of validating one host.
#[derive(Clone, Deserialize, Default)]
#[serde(default)]
pub struct HostReport {
    pub checks: Vec<Finding>,
    pub view: Option<View>,
    pub ok: bool,
    pub msg: String,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    #[result(flatten, returned = "success")]
    pub report: Option<Report>,
    /// The text that is displayed on the screen.
    #[result(returned = "unless O(report_only) is set")]
    pub shown: Option<String>,
}

/// The findings of all nodes.
#[derive(Returns)]
pub struct Report {
    /// Whether no errors were found. Warnings do not count.
    pub ok: bool,
    /// The root causes, each listed once, with errors before warnings.
    pub findings: Vec<Problem>,
    /// The results of all checks, keyed by node name.
    pub checks: Map<String, Value>,
    /// The nodes that responded and had no failed checks other than warnings.
    pub passed: Vec<String>,
    /// What each single failure would do, as in RV(sddc.pve.pve_cluster_validate#module:forecast). C(null) if this node
    /// has no quorum, or cannot tell.
    #[result(kind = Dict, version_added = "1.4.0")]
    pub forecast: Option<Forecast>,
    #[result(flatten)]
    pub nodes: Nodes,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    notes: &[
        "If the task fails, the problems are displayed above the failure, and the result contains only C(msg).",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_validate", "Runs the checks on each member.")],
    requirements: &[REQUIRES_ROOT],
    former_name: Some("pve_cluster_findings"),
    ..Spec::new(
        "pve_cluster_findings_info",
        "Report the root causes of problems in a Proxmox VE cluster",
        &[
            "Takes the findings of all nodes, compares their views on one member, and reports each root cause once, \
             with the nodes that see it, its remedy and its consequences. A node that has lost power is therefore one \
             finding instead of one for each of its links, monitors and disks.",
        ],
    )
}
.strip_docs();
