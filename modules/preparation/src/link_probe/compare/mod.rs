//! Evaluates the measurements of all nodes together, to find which direction of a link is blocked, lossy or slow, or
//! has too low an MTU. A single node cannot distinguish a dropped probe from a dropped reply, but the combined data
//! from both nodes shows the difference.

mod checks;
mod table;

use formats::check::{self, Check, Selection};
use formats::finding::{Finding, Status};

use super::{Limits, Listener, Path, Row};

/// The measurements and probe counts of all nodes.
pub struct Mesh {
    /// One row for each node that took measurements.
    pub rows: Vec<Row>,
    /// The final state of each responder.
    pub listeners: Vec<Listener>,
    /// The latency and loss thresholds.
    pub limits: Limits,
}

/// The result of evaluating a mesh.
pub struct Comparison {
    /// One finding per link check.
    pub checks: Vec<Finding>,
    /// The lines of the summary table, followed by additional notes.
    pub report: Vec<String>,
}

type CheckFn = fn(&Mesh) -> anyhow::Result<Finding>;

/// The link checks.
const CHECKS: &[Check<CheckFn>] = &[
    Check::error(
        "links-pass",
        "On every link, packets from each node reach the corosync port of every other node. If corosync is \
         already using that port, a neighbouring port is tested, and a failure that may concern only that \
         port is a warning. A failure cannot be ignored if it affects every measured link between two nodes.",
        "Allow UDP ports 5405 to 5412 between the nodes, and check cables, VLANs and addresses. If a firewall \
         also requires these as source ports, the probe cannot pass it: set `pve_probe=false`.",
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

/// Returns the descriptions of the link checks.
pub fn checks() -> Vec<Check> {
    check::describe(CHECKS)
}

/// Runs the link checks on a mesh. An unknown check ID in `ignore` is an error, because it would have no effect.
pub fn compare(mesh: &Mesh, ignore: &[String]) -> anyhow::Result<Comparison> {
    let selection = Selection::ignoring(ignore);
    selection.ensure_known(CHECKS)?;
    anyhow::ensure!(
        !mesh.rows.is_empty(),
        "there are no rows to compare: run state=probed on the nodes first"
    );
    let mut findings = selection.run(CHECKS, mesh);
    if let Some(finding) =
        findings.iter_mut().find(|finding| finding.id == "links-pass" && finding.status == Status::Ignored)
        && let Some((sender, receiver)) = checks::disconnected_pair(mesh)
    {
        finding.status = Status::Failed;
        finding.hint = format!(
            "{}; this cannot be ignored, because no measured link leads from {sender} to {receiver}. If only the probe \
             is blocked, set pve_probe=false",
            finding.hint
        );
    }
    Ok(Comparison { checks: findings, report: table::lines(mesh) })
}

impl Mesh {
    /// Iterates over all measured paths, each with the row that it belongs to.
    fn paths(&self) -> impl Iterator<Item = (&Row, &Path)> {
        self.rows.iter().flat_map(|row| row.paths.iter().map(move |path| (row, path)))
    }

    fn path(&self, sender: &str, receiver: &str, link: u8) -> Option<&Path> {
        let row = self.rows.iter().find(|row| row.node == sender)?;
        row.paths.iter().find(|path| path.to == receiver && path.link == link)
    }

    /// Returns how many probes `receiver` received from `sender`, or `None` if `receiver` did not report its counts.
    fn probes_received(&self, receiver: &str, sender: &str, link: u8) -> Option<u32> {
        let listener = self.listeners.iter().find(|listener| listener.node == receiver)?;
        let entry = listener.probe_counts.iter().find(|entry| entry.node == sender && entry.link == link);
        Some(entry.map_or(0, |entry| entry.count))
    }

    /// Whether packets from `sender` arrive at the port of `receiver`: either the responder counted a probe or a reply
    /// came back.
    fn reaches(&self, sender: &str, receiver: &str, link: u8) -> bool {
        self.probes_received(receiver, sender, link).is_some_and(|count| count > 0)
            || self.path(sender, receiver, link).is_some_and(|path| path.answered > 0)
    }

    /// Whether a node reported measurements or probe counts.
    fn took_part(&self, node: &str) -> bool {
        self.rows.iter().any(|row| row.node == node)
            || self.listeners.iter().any(|listener| listener.node == node)
    }
}

#[cfg(test)]
mod tests;
