//! Checks that all members have the same view of the cluster.

use std::collections::BTreeSet;

use formats::finding::Finding;

use super::view::{View, is_nonce_visible};
use super::{Subject, members};

pub(super) fn replicated(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were supplied") };
    let views_with_nonce: Vec<_> = views
        .iter()
        .filter(|view| view.node != subject.facts.node && !is_of_separate_cluster(view, subject))
        .filter_map(|view| Some((view, view.nonce.as_deref()?)))
        .collect();
    if views_with_nonce.is_empty() {
        return Finding::skipped("none of the other members' views contains a nonce");
    }
    let mut missing = Vec::new();
    for (view, nonce) in &views_with_nonce {
        if !is_nonce_visible(subject.node, &view.node, nonce)? {
            missing.push(view.node.as_str());
        }
    }
    if missing.is_empty() {
        return Finding::passed(format!(
            "the test files of {} other members are readable on this node",
            views_with_nonce.len()
        ));
    }
    Finding::failed_due_to(
        format!("the test file written by {} has not been replicated to this node", missing.join(", ")),
        "pmxcfs is not synchronising between these nodes: on both sides, read the output of journalctl -u \
         pve-cluster",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

pub(super) fn views_complete(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were supplied") };
    let supplied: BTreeSet<&str> =
        views.iter().map(|view| view.node.as_str()).chain([subject.facts.node.as_str()]).collect();
    let mut expected: BTreeSet<&str> = match &subject.expected.nodes {
        Some(names) => names.iter().map(String::as_str).collect(),
        None => subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect(),
    };
    expected.retain(|name| !members::is_known_offline(subject, name));
    let missing: Vec<&str> = expected.difference(&supplied).copied().collect();
    if missing.is_empty() {
        return Finding::passed(format!("{} views", supplied.len()));
    }
    Finding::failed_due_to(
        format!("no view was supplied for {}", missing.join(", ")),
        "run the module on these nodes first, and pass in each view that it returns",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

pub(super) fn views_agree(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let own_view = subject.view.as_ref().map_err(|error| anyhow::anyhow!("{error:#}"))?;
    let (Some(own_view), Some(views)) = (own_view, &subject.expected.views) else {
        return Finding::skipped("no views were supplied");
    };
    let separate = views.iter().filter(|view| is_of_separate_cluster(view, subject));
    let separate: Vec<String> = separate.map(|view| view.node.clone()).collect();
    if !separate.is_empty() {
        return Finding::failed_due_to(
            format!(
                "{} and {} are in separate clusters with the same name",
                own_view.node,
                separate.join(", ")
            ),
            "run sddc.pve.recover, which shows which cluster to keep",
            separate,
        );
    }
    let mut problems = Vec::new();
    let mut differing_nodes = Vec::new();
    for view in views.iter().filter(|view| view.node != own_view.node) {
        let differences = own_view.differences(view);
        if !differences.is_empty() {
            problems.push(format!(
                "{} and {} differ in {}",
                own_view.node,
                view.node,
                differences.join(", ")
            ));
            differing_nodes.push(view.node.clone());
        }
    }
    if problems.is_empty() {
        return Finding::passed("all views agree");
    }
    Finding::failed_due_to(
        problems.join("; "),
        "a member that pmxcfs cannot reach keeps an outdated view: on that node, run systemctl restart pve-cluster",
        differing_nodes,
    )
}

/// Returns whether a view comes from a cluster with the same name that has no node in common with this one.
fn is_of_separate_cluster(view: &View, subject: &Subject<'_>) -> bool {
    view.cluster == subject.cluster.name
        && view.link_addresses.contains_key(&view.node)
        && view.link_addresses.keys().all(|name| subject.cluster.node(name).is_none())
}
