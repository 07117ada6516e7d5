//! The table of `pve_link_probe`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Relations, RequiredIf, Ret, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use host::SecretString;
use module_support::limits;
use module_support::vocabulary::{AUTHOR, CHECKS, ELAPSED, LINK, MSG, ROOT, STEPS};
use serde::Deserialize;
use serde_json::Value;

use crate::modules::probing::{
    COUNT, IGNORE, KEY, LATENCY_LIMIT, LOSS_LIMIT, NODE, OK, REPORT, ROW, TIMEOUT,
};

/// What is to be done.
#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Listening,
    Probed,
    Compared,
    Absent,
}

/// Checked arguments of the responder.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// V(listening) starts a responder in a systemd unit of its own, C(sddc-pve-link-probe.service), in place of one that
    /// runs. It stops by itself after O(lifetime).
    ///
    /// V(absent) stops the responder, and returns whom it has heard.
    ///
    /// V(probed) is the former way to call M(sddc.pve.pve_link_probe_info), and V(compared) to call
    /// M(sddc.pve.pve_link_findings_info).
    pub state: State,
    #[option(like = NODE)]
    pub node: Option<String>,
    /// Addresses of this node, one a link, for O(state=listening).
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    #[option(kind = Str, like = KEY)]
    pub key: Option<SecretString>,
    /// Seconds after which the responder stops by itself. It must outlast the measuring on all nodes, which
    /// with few C(forks) is one after the other.
    #[option(default = 300, range = 10..=3600)]
    pub lifetime: u64,
    /// For O(state=probed) what O(state=listening) returned as RV(listener) on all nodes, this one too.
    ///
    /// For O(state=compared) what O(state=absent) returned as RV(listener) on all nodes. Without it the two directions
    /// can't be distinguished. C(null) counts as nothing.
    #[option(most = limits::NODES)]
    pub listeners: Option<Vec<Value>>,
    #[option(like = COUNT)]
    pub count: u32,
    /// What O(state=probed) returned as RV(row) on all nodes, for O(state=compared). C(null) counts as nothing.
    #[option(most = limits::NODES)]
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

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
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
        "No responder is started or stopped. V(probed) probes the responders in O(listeners); without any it measures \
         nothing, and RV(row) is C(null). V(compared) only compares.",
    ],
    examples: EXAMPLES,
    returns: RETURNS,
    notes: NOTES,
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_preflight", "The checks that need no other node's help."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Checks the links once corosync runs."),
    ],
    requirements: &[ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_link_probe",
        "Measure corosync's links between nodes before there is a cluster",
        &[
            "Finds out before anything is changed whether the nodes reach each other on every link, in both directions, on \
             the UDP ports that corosync will use, how long that takes, how much is lost, and how long a packet may be.",
            "This module starts and stops a responder on each node. Meanwhile M(sddc.pve.pve_link_probe_info) measures every \
             link to every other node. M(sddc.pve.pve_link_findings_info) judges what all nodes measured and heard.",
        ],
    )
};

const NOTES: &[&str] = &[
    "The responder binds to the addresses of the links only and shares no port: where corosync runs, or another program has its \
     port, it listens on 5412 less the number of the link, and says so. A running corosync is left alone; RV(row.corosync) is \
     what that one says of its links.",
    "Every datagram carries an HMAC-SHA256, each probe is answered once, and no answer is longer than its probe.",
    "Creating or joining a cluster stops a responder that still runs, since corosync needs its ports.",
    "A packet that is too long for the network is found by packets that may not be fragmented, so a firewall that drops ICMP \
     hides nothing.",
];

const EXAMPLES: &str = r#"- name: Make a key for this run
  ansible.builtin.set_fact:
    probe_key: "{{ lookup('ansible.builtin.password', '/dev/null', length=43, chars=['ascii_letters', 'digits']) }}"
  run_once: true
  no_log: true

- name: Listen on both links
  sddc.pve.pve_link_probe:
    state: listening
    links:
      - number: 0
        address: "{{ pve_link0 }}"
      - number: 1
        address: "{{ pve_link1 }}"
    key: "{{ probe_key }}"
  register: listening

- name: Measure the links to all other nodes
  sddc.pve.pve_link_probe_info:
    listeners: "{{ ansible_play_hosts | map('extract', hostvars, ['listening', 'listener']) | list }}"
    key: "{{ probe_key }}"
  register: probed

- name: Stop listening
  sddc.pve.pve_link_probe:
    state: absent
  register: heard

- name: Refuse what is not fit for corosync
  sddc.pve.pve_link_findings_info:
    rows: "{{ ansible_play_hosts | map('extract', hostvars, ['probed', 'row']) | list }}"
    listeners: "{{ ansible_play_hosts | map('extract', hostvars, ['heard', 'listener']) | list }}"
  run_once: true
  register: mesh

- name: Show the table
  ansible.builtin.debug:
    var: mesh.report
  run_once: true
"#;

const RETURNS: &[Ret] = &[
    Ret::new("listener", Kind::Dict, &["Where this node listens; with V(absent), where it did and whom it has heard, or C(null)."])
        .returned("with O(state=listening) and O(state=absent)")
        .contains(&[
            Ret::new("node", Kind::Str, &["The node."]),
            Ret::new("links", Kind::List, &["C(number), C(address), C(port) of each link; C(is_beside) is V(true) where \
                                             another program has corosync's port."])
                .elements(Kind::Dict),
            Ret::new("heard", Kind::List, &["C(count) of probes from a C(node) on a C(link)."]).elements(Kind::Dict),
        ])
        .sample(
            r#"{"node": "node1", "links": [{"number": 0, "address": "10.10.1.21", "port": 5405, "is_beside": false}],
                "heard": [{"node": "node2", "link": 0, "count": 20}]}"#,
        ),
    ROW.returned("with O(state=probed)"),
    Ret { returned: "with O(state=compared)", ..CHECKS },
    OK.returned("with O(state=compared)"),
    REPORT.returned("with O(state=compared)"),
    MSG,
    ELAPSED,
    STEPS,
];
