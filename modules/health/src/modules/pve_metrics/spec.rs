//! The table of `pve_metrics`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, Spec};
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, REQUIRES_ROOT, STEPS};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Whether the node writes its metrics. With V(absent) all of it is removed.
    #[option(default = "present")]
    pub state: State,
    /// Seconds between two updates of the metrics.
    #[option(default = 60, range = 10..=120)]
    pub interval: u64,
    /// Addresses or networks that may scrape Ceph's exporter, which is at TCP port 9283 of a node with a manager of Ceph.
    /// Everybody if none is given.
    pub clients: Option<Vec<String>>,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says whether anything would change."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("file", Kind::Str, &["The file with the metrics."])
            .sample("\"/var/lib/prometheus/node-exporter/sddc_pve.prom\""),
        Ret::new(
            "ceph_port",
            Kind::Int,
            &["Port of Ceph's own exporter, where the node has a manager of Ceph."],
        )
        .sample("9283"),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A systemd timer runs the collection's own program periodically. It needs no API user, no secret and no port: \
         Debian's C(prometheus-node-exporter) serves the file with its own metrics.",
        "Metrics begin with C(sddc_pve_): votes, other nodes, links and their latency, checks of M(sddc.pve.pve_cluster_validate) by id, \
         services, certificates, clock, high availability.",
        "Where Ceph is in use, the exporter of its managers is switched on. Each answers at the address of its node, to O(clients). One \
         that was on before stays as it is.",
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_metrics",
        "Export the state of a Proxmox VE cluster from a node to Prometheus",
        &[
            "Writes what the node knows of its cluster into a file for Debian's node exporter, every minute by \
             default.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Install the exporter
  ansible.builtin.apt:
    name: prometheus-node-exporter

- name: Write the node's metrics
  sddc.pve.pve_metrics:
"#;
