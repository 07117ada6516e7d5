//! The table of `pve_qdevice`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Relations, RequiredIf, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;
use serde_json::{Map, Value};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(serving), on the QNetd host: its authority is there, its service runs and answers on port 5403, and it has
    /// signed O(requests).
    ///
    /// V(requested), on a member: it has a certificate for this QNetd host, or else a key and a request of its own.
    ///
    /// V(present), on a member: it has its certificate, the device is in corosync.conf, corosync-qdevice runs, and this
    /// member casts the device's vote.
    ///
    /// V(absent), on a member: corosync-qdevice is stopped and its certificates are gone. The last member that does so
    /// takes the device out of corosync.conf.
    ///
    /// V(paused), on a member: as V(absent), and the cluster notes that the device is to come back, which V(present) or
    /// V(absent) ends. For the time in which nodes join or leave.
    ///
    /// V(forgotten), on the QNetd host: nothing is left there of the cluster. It keeps serving others.
    #[option(default = "present")]
    pub state: State,
    /// IP address at which every member reaches the QNetd host. Needed for V(requested) and V(present).
    pub host: Option<String>,
    /// Certificate of the authority of the QNetd host, which V(serving) returns as RV(ca). Without it V(requested)
    /// creates nothing and only reports what prevents the device.
    pub ca: Option<String>,
    /// What the QNetd host signed for this member, one of RV(certificates). Not needed where it has one.
    pub certificate: Option<String>,
    /// RV(request) of members by their names, for V(serving). Each is signed for O(cluster_name).
    pub requests: Option<Map<String, Value>>,
    /// The nodes on which the device is set up in this run. Fails if the cluster has any other: each needs a certificate.
    pub members: Option<Vec<String>>,
    /// In check mode, count a missing package as a change instead of refusing: you install it afterwards.
    #[option(default = false)]
    pub will_install: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for everything. corosync-qdevice alone takes ten to connect.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// Wanted state.
#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Serving,
    Requested,
    Present,
    Absent,
    Paused,
    Forgotten,
}

impl State {
    /// As the option and the audit trail have it.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Serving => "serving",
            Self::Requested => "requested",
            Self::Present => "present",
            Self::Absent => "absent",
            Self::Paused => "paused",
            Self::Forgotten => "forgotten",
        }
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    relations: Relations {
        required_if: &[
            RequiredIf { option: "state", value: "requested", requires: &["host"], any: false },
            RequiredIf { option: "state", value: "present", requires: &["host"], any: false },
        ],
        ..Relations::NONE
    },
    supports_check_mode: true,
    check_mode_details: &[
        "Runs all checks, and shows corosync.conf before and after. Asks for no certificate.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("ca", Kind::Str, &["Certificate of the QNetd host's authority, PEM."])
            .returned("with O(state=serving); not in check mode on a host that has none yet"),
        Ret::new(
            "request",
            Kind::Str,
            &["What the QNetd host should sign. Its key never leaves this member."],
        )
        .returned("with O(state=requested), where this member has no certificate"),
        Ret::new("certificates", Kind::Dict, &["What was signed, by the names of O(requests)."])
            .returned("with O(state=serving)"),
        Ret::new("done", Kind::List, &["What was done, or would be."])
            .elements(Kind::Str)
            .sample(r#"["device at 10.10.1.30 in corosync.conf", "corosync-qdevice enabled and started"]"#),
        Ret::new("faults", Kind::List, &["What prevents it, each with its id."])
            .elements(Kind::Str)
            .returned("when refused"),
        Ret::new("refusals", Kind::List, &["Ids of the reasons for which it refused."])
            .elements(Kind::Str)
            .returned("when refused")
            .sample(r#"["not-installed"]"#),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A member refuses, and nothing has changed then: V(odd-votes), as with a single node; V(nodes-offline); V(no-quorum); \
         V(other-device), the cluster has one at another host; V(host-is-member); V(qnetd-unreachable); V(not-installed); V(corosync-conf), a line of corosync.conf with \
         which corosync would not start beside a device. None can be ignored.",
        "C(two_node: 1) and C(expected_votes) in C(quorum { }) are taken out in the change that adds the device, since corosync \
         takes neither beside one.",
        "V(absent) refuses: V(quorum-forecast), what is online has no quorum without the device; V(ha-active), high availability \
         is active on this member.",
        "Every member has a key of its own, so no private key travels. C(pvecm qdevice setup) copies one to all members by ssh; \
         what it set up is taken as it is, and can be removed by this module.",
        "The device has one vote and the algorithm C(ffsplit), as C(pvecm) writes it for an even number of nodes.",
        "While a device is configured, the modules let no node join or leave. The playbooks pause it, and set it up again.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Reports a missing vote of the device."),
        SeeAlso::Link(
            "Corosync External Vote Support",
            "https://pve.proxmox.com/pve-docs/pve-admin-guide.html#_corosync_external_vote_support",
            "When a quorum device helps.",
        ),
    ],
    requirements: &[
        "Runs as root (C(become: true)); needs no Python there.",
        "On the QNetd host the package corosync-qnetd, on any Debian; on every member the package corosync-qdevice.",
        "TCP port 5403 of the QNetd host open to every member.",
    ],
    author: AUTHOR,
    ..Spec::new(
        "pve_qdevice",
        "Set up or remove a quorum device of a Proxmox VE cluster",
        &[
            "Gives a cluster with an even number of nodes an additional vote by a host outside of it, so that one of two \
             nodes, or half of four, keeps quorum.",
            "Runs on every member and on the QNetd host, which need not reach each other by ssh: the role \
             P(sddc.pve.qdevice#role) runs the steps in their order.",
        ],
    )
};

const EXAMPLES: &str = r#"# The role sddc.pve.qdevice runs these in their order.
- name: Set up the QNetd host (there, or with delegate_to)
  sddc.pve.pve_qdevice:
    state: serving
    cluster_name: sddc-cluster
  register: qnetd

- name: Ask for a certificate on a member
  sddc.pve.pve_qdevice:
    state: requested
    cluster_name: sddc-cluster
    host: 10.10.1.30
    ca: "{{ qnetd.ca }}"
  register: member

- name: Sign a member's request on the QNetd host
  sddc.pve.pve_qdevice:
    state: serving
    cluster_name: sddc-cluster
    requests:
      node1: "{{ member.request | default('') }}"
  register: signed

- name: Add the device on a member, and wait for its vote
  sddc.pve.pve_qdevice:
    cluster_name: sddc-cluster
    host: 10.10.1.30
    ca: "{{ qnetd.ca }}"
    certificate: "{{ signed.certificates.node1 | default(omit) }}"

- name: Remove the device, on every member
  sddc.pve.pve_qdevice:
    state: absent
    cluster_name: sddc-cluster
"#;
