//! The options, return values and documentation of `pve_qdevice`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Relations, RequiredIf, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;
use serde_json::{Map, Value};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(serving), on the QNetd host, creates the CA, starts the service on port 5403 and signs O(requests).
    ///
    /// V(requested), on a member, creates a key and a certificate request, unless the member already has a certificate
    /// for this QNetd host.
    ///
    /// V(present), on a member, imports the certificate, adds the device to corosync.conf, starts corosync-qdevice and
    /// waits until the member receives the device's vote.
    ///
    /// V(absent), on a member, stops corosync-qdevice and deletes its certificates. The last member to do so removes
    /// the device from corosync.conf.
    ///
    /// V(paused), on a member, acts like V(absent), and also records in the cluster that the device must be set up
    /// again. Use it while nodes join or leave. V(present) or V(absent) ends the pause.
    ///
    /// V(forgotten), on the QNetd host, removes the cluster's certificate. The host continues to serve other clusters.
    #[option(default = "present")]
    pub state: State,
    /// The IP address at which every member reaches the QNetd host. Required for V(requested) and V(present).
    pub host: Option<String>,
    /// The CA certificate of the QNetd host, which V(serving) returns as RV(ca). Without it, V(requested) creates
    /// nothing and only reports any problems that prevent the setup.
    pub ca: Option<String>,
    /// The certificate that the QNetd host signed for this member, taken from RV(certificates). Not needed if the
    /// member already has one.
    pub certificate: Option<String>,
    /// The RV(request) of each member, keyed by member name, for V(serving). Each request is signed for
    /// O(cluster_name).
    pub requests: Option<Map<String, Value>>,
    /// The nodes on which the device is set up in this run. The module fails if the cluster has any other member,
    /// because each member needs a certificate.
    pub members: Option<Vec<String>>,
    /// In check mode, the nodes that will have left the cluster before the device is set up.
    #[option(default = [])]
    pub leaving: Vec<String>,
    /// In check mode, report a missing package as a change instead of refusing. Use this if you install the package
    /// afterwards.
    #[option(default = false)]
    pub will_install: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole run, in seconds. corosync-qdevice alone takes ten seconds to connect.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The desired state.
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
    /// Returns the value used in the `state` option and in the audit log.
    pub(super) fn as_str(self) -> &'static str {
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

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The CA certificate of the QNetd host, in PEM format.
    #[result(returned = "with O(state=serving), except in check mode on a host that has no CA yet")]
    pub ca: Option<String>,
    /// The certificate request for the QNetd host to sign. The private key never leaves this member.
    #[result(returned = "with O(state=requested), if this member has no certificate")]
    pub request: Option<String>,
    /// The signed certificates, with the same keys as O(requests).
    #[result(returned = "with O(state=serving)")]
    pub certificates: Option<Map<String, Value>>,
    /// The actions that were taken, or would be taken in check mode.
    #[result(returned = "success")]
    #[result(
        sample = r#"["device at 10.10.1.30 added to corosync.conf", "corosync-qdevice enabled and started"]"#
    )]
    pub done: Option<Vec<String>>,
    /// The reasons for the refusal, each with its ID.
    #[result(returned = "on failure")]
    pub faults: Option<Vec<String>>,
    /// The IDs of the checks that failed.
    #[result(returned = "on failure", sample = ["not-installed"])]
    pub refusals: Option<Vec<String>>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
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
        "Runs all checks and shows corosync.conf before and after the change. Does not request a certificate.",
    ],
    supports_diff: true,
    notes: &[
        "On a member, the module refuses the setup without changing anything for these reasons: V(odd-votes), which \
         includes a single node; V(nodes-offline); V(no-quorum); V(other-device), if the cluster has a device on \
         another host; V(host-is-member); V(qnetd-unreachable); V(not-installed); and V(corosync-conf), if a line in \
         corosync.conf would prevent corosync from starting with a device. None of these can be ignored.",
        "C(two_node: 1) and C(expected_votes) are removed from C(quorum { }) in the same change that adds the \
         device, because corosync accepts neither together with a device.",
        "V(absent) is refused with V(quorum-forecast) if the online members would have no quorum without the device, \
         and with V(ha-active) if HA is active on this member.",
        "Every member has its own key, so no private key is transferred. C(pvecm qdevice setup), in contrast, copies \
         one key to all members over SSH. A device that was set up in that way is accepted as it is, and this module \
         can remove it.",
        "The device has one vote and uses the C(ffsplit) algorithm, which is what C(pvecm) configures for an even \
         number of nodes.",
        "While a device is configured, the modules do not allow nodes to join or leave. The playbooks pause the \
         device and set it up again afterwards.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Reports when the device's vote is missing."),
        SeeAlso::Link(
            "Corosync External Vote Support",
            "https://pve.proxmox.com/pve-docs/pve-admin-guide.html#_corosync_external_vote_support",
            "Explains when a quorum device is useful.",
        ),
    ],
    requirements: &[
        "Must run as root (C(become: true)). Python is not needed on the host.",
        "The package corosync-qnetd on the QNetd host, which can be any Debian system, and the package \
         corosync-qdevice on every member.",
        "Every member must be able to reach TCP port 5403 on the QNetd host.",
    ],
    ..Spec::new(
        "pve_qdevice",
        "Set up or remove the quorum device of a Proxmox VE cluster",
        &[
            "Gives a cluster with an even number of nodes an additional vote from an external host, so that one of \
             two nodes, or two of four, can keep quorum.",
            "Runs on every member and on the QNetd host, which do not need SSH access to each other. The role \
             P(sddc.pve.qdevice#role) runs the steps in the right order.",
        ],
    )
}
.strip_docs();
