//! Plans the changes that turn the existing lab into the requested one. Has no side effects.

use anyhow::{Result, bail};
use lab_nodes::layout::Node;

/// The state of an existing node.
pub(super) struct ExistingNode {
    pub(super) node: Node,
    pub(super) disks: u8,
    /// Whether the node is powered on and all its cables are plugged in.
    pub(super) is_up: bool,
    pub(super) is_standalone: bool,
}

/// One kind of change: its verb in two forms, as in "would create" and "created", and the objects that it applies to.
#[derive(Debug)]
pub(super) struct Change(pub(super) [&'static str; 2], pub(super) String);

/// Describes the changes that were made, or that would be made in check mode.
pub(super) fn describe(changes: &[Change], check_mode: bool) -> String {
    let describe_change = |Change([infinitive, past_tense], objects): &Change| {
        if check_mode { format!("would {infinitive} {objects}") } else { format!("{past_tense} {objects}") }
    };
    changes.iter().map(describe_change).collect::<Vec<_>>().join("; ")
}

/// Returns the required changes, one entry per kind. Fails if a node would have to be removed or recreated.
pub(super) fn plan(
    current: &[ExistingNode],
    nodes: &[Node],
    disks: u8,
    is_cluster: bool,
) -> Result<Vec<Change>> {
    const REMEDY: &str = "take the lab down first, or use a different lab number";
    if let Some(surplus) = current.iter().find(|existing| !nodes.contains(&existing.node)) {
        bail!("the lab contains {}, but only {} nodes were requested: {REMEDY}", surplus.node, nodes.len());
    }
    if let Some(mismatched) = current.iter().find(|existing| existing.disks != disks) {
        bail!(
            "{} has {} disks, but the requested number is {disks}: {REMEDY}",
            mismatched.node,
            mismatched.disks
        );
    }
    let change_for = |verb: [&'static str; 2], applies: &dyn Fn(Option<&ExistingNode>) -> bool| {
        let affected =
            nodes.iter().filter(|node| applies(current.iter().find(|existing| existing.node == **node)));
        let names: Vec<String> = affected.map(|node| node.name()).collect();
        (!names.is_empty()).then(|| Change(verb, names.join(", ")))
    };
    let changes = [
        change_for(["create", "created"], &|existing| existing.is_none()),
        change_for(["restore power and network on", "restored power and network on"], &|existing| {
            existing.is_some_and(|existing| !existing.is_up)
        }),
        change_for(["set up clustering on"; 2], &|existing| {
            is_cluster && existing.is_none_or(|existing| existing.is_standalone)
        }),
    ];
    Ok(changes.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(count: u8) -> Vec<ExistingNode> {
        Node::first(count)
            .into_iter()
            .map(|node| ExistingNode { node, disks: 0, is_up: true, is_standalone: false })
            .collect()
    }

    #[test]
    fn only_missing_changes_are_planned() {
        assert!(plan(&members(3), &Node::first(3), 0, true).unwrap().is_empty());
        let initial_plan = plan(&[], &Node::first(2), 0, false).unwrap();
        assert_eq!(
            [describe(&initial_plan, true), describe(&initial_plan, false)],
            ["would create pve1, pve2", "created pve1, pve2"]
        );
        let mut existing_nodes = members(2);
        existing_nodes[0].is_up = false;
        existing_nodes[1].is_standalone = true;
        assert_eq!(
            describe(&plan(&existing_nodes, &Node::first(3), 0, true).unwrap(), false),
            "created pve3; restored power and network on pve1; set up clustering on pve2, pve3"
        );
    }

    #[test]
    fn a_plan_that_would_remove_or_recreate_a_node_is_refused() {
        let error_for =
            |count, disks| plan(&members(3), &Node::first(count), disks, true).unwrap_err().to_string();
        assert!(
            error_for(2, 0)
                .starts_with("the lab contains pve3, but only 2 nodes were requested: take the lab down")
        );
        assert!(error_for(3, 1).starts_with("pve1 has 0 disks, but the requested number is 1"));
    }
}
