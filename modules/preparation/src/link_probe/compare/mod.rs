//! What the rows of all nodes say together: which direction of a link is blocked, which loses, which is slow or
//! narrow. One node alone can't tell a question that was dropped from an answer that was; two can.

mod checks;
mod table;

use formats::check::{self, Check, Selection};
use formats::finding::Finding;

use super::{Limits, Listener, Path, Row};

/// What was measured and heard.
pub struct Mesh {
    /// The rows of all nodes that measured.
    pub rows: Vec<Row>,
    /// What their responders had heard in the end.
    pub listeners: Vec<Listener>,
    /// What a path may cost.
    pub limits: Limits,
}

/// The verdict on a mesh.
pub struct Comparison {
    /// One for each way in which links can be bad.
    pub checks: Vec<Finding>,
    /// A table, then what else is to be known.
    pub report: Vec<String>,
}

type Look = fn(&Mesh) -> anyhow::Result<Finding>;

/// The ways in which links can be bad.
const CHECKS: &[Check<Look>] = &[
    Check::error(
        "links-pass",
        "On every link, packets from each node reach the corosync port of every other node. If corosync is \
         already using that port, a neighbouring port is tested, and a failure is only a warning.",
        "Allow UDP ports 5405 to 5412 between the nodes, and check cables, VLANs and addresses.",
        checks::links_pass,
    ),
    Check::warning(
        "link-answers",
        "Every node whose probes arrive also receives the replies.",
        "Corosync is not affected. A firewall drops the replies to the probe, so the link could not be \
         measured.",
        checks::link_answers,
    ),
    Check::error(
        "link-latency",
        "The minimum round-trip time between each pair of nodes is below O(latency_limit). A median of 5 ms \
         or more is a warning.",
        "Give corosync a dedicated network, without routers or a VPN.",
        checks::link_latency,
    ),
    Check::warning(
        "link-jitter",
        "Consecutive round-trip times between two nodes differ by less than 5 ms.",
        "Keep storage and migration traffic off the corosync network.",
        checks::link_jitter,
    ),
    Check::error(
        "link-loss",
        "Packet loss is below O(loss_limit) percent in each direction. Any loss is a warning.",
        "Look for errors with `ip -statistics link`, and check duplex and bond modes.",
        checks::link_loss,
    ),
    Check::error(
        "path-mtu",
        "Packets as large as the interface MTU reach the other nodes.",
        "Set the same MTU on interfaces and switches.",
        checks::path_mtu,
    ),
];

/// What is checked.
pub fn checks() -> Vec<Check> {
    check::describe(CHECKS)
}

/// Compares; a name in `ignore` that no check has would hide nothing, so it is an error.
pub fn compare(mesh: &Mesh, ignore: &[String]) -> anyhow::Result<Comparison> {
    let selection = Selection::ignoring(ignore);
    selection.ensure_known(CHECKS)?;
    anyhow::ensure!(!mesh.rows.is_empty(), "there is no row to compare: run state=probed on the nodes first");
    Ok(Comparison { checks: selection.run(CHECKS, mesh), report: table::lines(mesh) })
}

impl Mesh {
    /// Every way from a node to another.
    fn paths(&self) -> impl Iterator<Item = (&Row, &Path)> {
        self.rows.iter().flat_map(|row| row.paths.iter().map(move |path| (row, path)))
    }

    fn path(&self, from: &str, to: &str, link: u8) -> Option<&Path> {
        let row = self.rows.iter().find(|row| row.node == from)?;
        row.paths.iter().find(|path| path.to == to && path.link == link)
    }

    /// How many questions a node heard of another; nothing where it did not report.
    fn heard(&self, by: &str, from: &str, link: u8) -> Option<u32> {
        let listener = self.listeners.iter().find(|listener| listener.node == by)?;
        let heard = listener.heard.iter().find(|heard| heard.node == from && heard.link == link);
        Some(heard.map_or(0, |heard| heard.count))
    }

    /// Whether what a node sends arrives at the other one's port: it was heard there, or an answer came.
    fn reaches(&self, from: &str, to: &str, link: u8) -> bool {
        self.heard(to, from, link).is_some_and(|count| count > 0)
            || self.path(from, to, link).is_some_and(|path| path.answered > 0)
    }

    /// Whether a node measured or reported what it heard.
    fn took_part(&self, node: &str) -> bool {
        self.rows.iter().any(|row| row.node == node) || self.listeners.iter().any(|other| other.node == node)
    }
}

#[cfg(test)]
mod tests;
