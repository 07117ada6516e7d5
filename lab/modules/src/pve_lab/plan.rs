//! What is to be done to have the lab that is asked for. Pure.

use anyhow::{Result, bail};
use lab_nodes::layout::Node;

/// A node that is there.
pub(super) struct Found {
    pub(super) node: Node,
    pub(super) disks: u8,
    /// Whether it has power and all its cables.
    pub(super) is_up: bool,
    pub(super) is_standalone: bool,
}

/// One kind of change: its verb as in "would make" and in "made", and what it concerns.
#[derive(Debug)]
pub(super) struct Change(pub(super) [&'static str; 2], pub(super) String);

/// What was done, or would be done in check mode.
pub(super) fn sentence(changes: &[Change], is_check: bool) -> String {
    let part = |Change([planned, done], what): &Change| match is_check {
        true => format!("would {planned} {what}"),
        false => format!("{done} {what}"),
    };
    changes.iter().map(part).collect::<Vec<_>>().join("; ")
}

/// The changes, one for each kind. Refuses what would cost a node.
pub(super) fn plan(found: &[Found], nodes: &[Node], disks: u8, is_cluster: bool) -> Result<Vec<Change>> {
    const REMEDY: &str = "take the lab down first, or use a lab with another number";
    if let Some(more) = found.iter().find(|one| !nodes.contains(&one.node)) {
        bail!("the lab has {}, but {} nodes are asked for: {REMEDY}", more.node, nodes.len());
    }
    if let Some(other) = found.iter().find(|one| one.disks != disks) {
        bail!("{} has {} disks, but {disks} are asked for: {REMEDY}", other.node, other.disks);
    }
    let line = |verb: [&'static str; 2], applies: &dyn Fn(Option<&Found>) -> bool| {
        let concerned = nodes.iter().filter(|node| applies(found.iter().find(|one| one.node == **node)));
        let names: Vec<String> = concerned.map(|node| node.name()).collect();
        (!names.is_empty()).then(|| Change(verb, names.join(", ")))
    };
    let lines = [
        line(["make", "made"], &|found| found.is_none()),
        line(["give power and network to", "gave power and network to"], &|found| {
            found.is_some_and(|one| !one.is_up)
        }),
        line(["put into the cluster"; 2], &|found| is_cluster && found.is_none_or(|one| one.is_standalone)),
    ];
    Ok(lines.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(count: u8) -> Vec<Found> {
        Node::first(count)
            .into_iter()
            .map(|node| Found { node, disks: 0, is_up: true, is_standalone: false })
            .collect()
    }

    #[test]
    fn only_what_is_missing_is_done() {
        assert!(plan(&members(3), &Node::first(3), 0, true).unwrap().is_empty());
        let fresh = plan(&[], &Node::first(2), 0, false).unwrap();
        assert_eq!(
            [sentence(&fresh, true), sentence(&fresh, false)],
            ["would make pve1, pve2", "made pve1, pve2"]
        );
        let mut found = members(2);
        found[0].is_up = false;
        found[1].is_standalone = true;
        assert_eq!(
            sentence(&plan(&found, &Node::first(3), 0, true).unwrap(), false),
            "made pve3; gave power and network to pve1; put into the cluster pve2, pve3"
        );
    }

    #[test]
    fn no_node_is_removed_or_recreated_unasked() {
        let refusal =
            |count, disks| plan(&members(3), &Node::first(count), disks, true).unwrap_err().to_string();
        assert!(refusal(2, 0).starts_with("the lab has pve3, but 2 nodes are asked for: take the lab down"));
        assert!(refusal(3, 1).starts_with("pve1 has 0 disks, but 1 are asked for"));
    }
}
