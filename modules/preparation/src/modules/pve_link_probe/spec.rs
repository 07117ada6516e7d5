//! Options, return values and documentation of `pve_link_probe`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Relations, RequiredIf, Returns, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use host::SecretString;
use module_support::limits;
use module_support::shared_spec::{LINK, REQUIRES_ROOT};
use module_support::steps::Timing;
use serde::Deserialize;
use serde_json::Value;

use crate::link_probe::Listener;
use crate::modules::probing::{COUNT, IGNORE, KEY, LATENCY_LIMIT, LOSS_LIMIT, NODE, TIMEOUT};
use crate::modules::{pve_link_findings_info, pve_link_probe_info};

/// The action selected by the `state` option.
#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Listening,
    Probed,
    Compared,
    Absent,
}

/// The validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// V(listening) starts a responder in the systemd unit C(sddc-pve-link-probe.service). The responder stops
    /// automatically after O(lifetime).
    ///
    /// V(absent) stops the responder and returns the number of probes that it received from each node.
    ///
    /// V(probed) is a legacy way to call M(sddc.pve.pve_link_probe_info), and V(compared) is a legacy way to call
    /// M(sddc.pve.pve_link_findings_info).
    pub state: State,
    #[option(like = NODE)]
    pub node: Option<String>,
    /// The addresses of this node, one per link. Used with O(state=listening).
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    #[option(kind = Str, like = KEY)]
    pub key: Option<SecretString>,
    /// Number of seconds after which the responder stops automatically. It must be long enough for all nodes to finish
    /// measuring, which they do one after another if C(forks) is low.
    #[option(default = 300, range = 10..=3600)]
    pub lifetime: u64,
    /// Whether O(state=listening) replaces a responder that is already running. Otherwise that responder is left to the
    /// run that started it, and no RV(listener) is returned.
    #[option(default = true)]
    pub replace: bool,
    /// With O(state=probed), the RV(listener) that O(state=listening) returned on each node, including this one.
    ///
    /// With O(state=compared), the RV(listener) that O(state=absent) returned on each node. Without it, the two
    /// directions of a path cannot be distinguished. C(null) entries are ignored.
    #[option(max_items = limits::NODES)]
    pub listeners: Option<Vec<Value>>,
    #[option(like = COUNT)]
    pub count: u32,
    /// The RV(row) that O(state=probed) returned on each node. Used with O(state=compared). C(null) entries are
    /// ignored.
    #[option(max_items = limits::NODES)]
    pub rows: Option<Vec<Value>>,
    #[option(like = LATENCY_LIMIT)]
    pub latency_limit: u32,
    #[option(like = LOSS_LIMIT)]
    pub loss_limit: u32,
    #[option(like = IGNORE)]
    pub ignore: Vec<String>,
    #[option(like = TIMEOUT)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The addresses and ports on which this node listens. With V(absent), the final state of the responder including
    /// the probes that it received, or C(null).
    #[result(returned = "with O(state=listening) and O(state=absent)")]
    #[result(
        sample = r#"{"node": "node1", "links": [{"number": 0, "address": "10.10.1.21", "port": 5405, "is_beside": false}],
                "heard": [{"node": "node2", "link": 0, "count": 20}]}"#
    )]
    pub listener: Option<Option<Listener>>,
    #[result(flatten, returned = "with O(state=probed)")]
    pub probed: Option<pve_link_probe_info::spec::Output>,
    #[result(flatten, returned = "with O(state=compared)")]
    pub compared: Option<pve_link_findings_info::spec::Output>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    relations: Relations {
        required_if: &[
            RequiredIf { option: "state", value: "listening", requires: &["links", "key"], any: false },
            RequiredIf { option: "state", value: "probed", requires: &["listeners", "key"], any: false },
            RequiredIf { option: "state", value: "compared", requires: &["rows"], any: false },
        ],
        ..Relations::NONE
    },
    supports_check_mode: true,
    check_mode_details: &[
        "No responder is started or stopped. V(probed) probes the responders in O(listeners). If there are none, it \
         measures nothing and RV(row) is C(null). V(compared) only evaluates its input.",
    ],
    notes: NOTES,
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_preflight", "Runs the checks that do not require another node."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Checks the links once corosync is running."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_link_probe",
        "Measure the corosync links between nodes before the cluster is created",
        &[
            "Before anything is changed, tests whether the nodes can reach each other on every link, in both \
             directions, on the UDP ports that corosync will use. Also measures latency, packet loss and path MTU.",
            "This module starts and stops a responder on each node. While the responders are running, \
             M(sddc.pve.pve_link_probe_info) measures every link to every other node. \
             M(sddc.pve.pve_link_findings_info) then evaluates the results of all nodes.",
        ],
    )
}
.strip_docs();

const NOTES: &[&str] = &[
    "The responder binds only to the link addresses and never shares a port. If corosync or another program is using \
     the corosync port, the responder listens on port 5412 minus the link number and reports this. A running corosync \
     is not affected, and RV(row.corosync) contains the link status that it reports.",
    "Every datagram is authenticated with HMAC-SHA256. Each probe is answered only once, and a reply is never longer \
     than its probe.",
    "Creating or joining a cluster stops any responder that is still running, because corosync needs the ports.",
    "The path MTU is measured with packets that must not be fragmented, so the result is correct even if a firewall \
     drops ICMP.",
];
