//! The options, return values and documentation of `pve_metrics`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, Spec};
use module_support::shared_spec::REQUIRES_ROOT;
use module_support::steps::Timing;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Whether the node exports its metrics. V(absent) removes everything that this module set up.
    #[option(default = "present")]
    pub state: State,
    /// The interval between updates of the metrics, in seconds.
    #[option(default = 60, range = 10..=120)]
    pub interval: u64,
    /// The addresses or networks that may scrape Ceph's exporter, which listens on TCP port 9283 of each node with a
    /// Ceph manager. If none are given, access is unrestricted.
    pub clients: Option<Vec<String>>,
    /// The checks that are not reported as failed, in the format of O(sddc.pve.pve_cluster_validate#module:ignore).
    #[option(default = [])]
    pub ignore: Vec<String>,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The path of the metrics file.
    #[result(sample = "/var/lib/prometheus/node-exporter/sddc_pve.prom")]
    pub file: &'static str,
    /// The port of Ceph's own exporter, if the node has a Ceph manager.
    #[result(sample = 9283)]
    pub ceph_port: Option<u16>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports the files that would change, and the commands that would configure Ceph."],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "A systemd timer periodically runs the collection's C(pve) binary. This requires no API user, secret or \
         additional port, because Debian's C(prometheus-node-exporter) serves the file together with its own metrics.",
        "Metric names begin with C(sddc_pve_). They cover votes, the other nodes, links and their latency, each \
         check of M(sddc.pve.pve_cluster_validate), services, certificates, the clock and HA.",
        "If Ceph is in use, the module enables the exporter of the Ceph managers, which O(clients) can reach at the \
         address of each manager's node. An exporter that was already enabled is left unchanged.",
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_metrics",
        "Export the state of a Proxmox VE cluster from a node to Prometheus",
        &[
            "Writes the node's view of its cluster to a file for Debian's node exporter, every minute by default.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Install the exporter
  ansible.builtin.apt:
    name: prometheus-node-exporter

- name: Write the node's metrics
  sddc.pve.pve_metrics:
"#;
