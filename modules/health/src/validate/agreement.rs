//! Checks that all members have the same view of the cluster.

use std::collections::BTreeSet;

use formats::finding::Finding;

use super::view::is_nonce_visible;
use super::{Subject, members};

pub(super) fn replicated(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were supplied") };
    let written: Vec<_> = views
        .iter()
        .filter(|view| view.node != subject.facts.node)
        .filter_map(|view| Some((view, view.nonce.as_deref()?)))
        .collect();
    if written.is_empty() {
        return Finding::skipped("none of the other members' views contains a nonce");
    }
    let mut missing = Vec::new();
    for (view, nonce) in &written {
        if !is_nonce_visible(subject.node, &view.node, nonce)? {
            missing.push(view.node.as_str());
        }
    }
    if missing.is_empty() {
        return Finding::passed(format!("the test files of {} other members are readable on this node", written.len()));
    }
    Finding::failed_by(
        format!("the test file written by {} has not been replicated to this node", missing.join(", ")),
        "pmxcfs is not synchronising between these nodes: on both sides, read the output of journalctl -u \
         pve-cluster",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

pub(super) fn views_complete(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were supplied") };
    let observed: BTreeSet<&str> =
        views.iter().map(|view| view.node.as_str()).chain([subject.facts.node.as_str()]).collect();
    let mut expected: BTreeSet<&str> = match &subject.expected.nodes {
        Some(names) => names.iter().map(String::as_str).collect(),
        None => subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect(),
    };
    expected.retain(|name| !members::is_known_offline(subject, name));
    let missing: Vec<&str> = expected.difference(&observed).copied().collect();
    if missing.is_empty() {
        return Finding::passed(format!("{} views", observed.len()));
    }
    Finding::failed_by(
        format!("no view was supplied for {}", missing.join(", ")),
        "run the module on these nodes first, and pass in each view that it returns",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

pub(super) fn views_agree(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let own = subject.view.as_ref().map_err(|error| anyhow::anyhow!("{error:#}"))?;
    let (Some(own), Some(views)) = (own, &subject.expected.views) else {
        return Finding::skipped("no views were supplied");
    };
    let (mut problems, mut about) = (Vec::new(), Vec::new());
    for view in views.iter().filter(|view| view.node != own.node) {
        let differences = own.differences(view);
        if !differences.is_empty() {
            problems.push(format!("{} and {} differ in {}", own.node, view.node, differences.join(", ")));
            about.push(view.node.clone());
        }
    }
    if problems.is_empty() {
        return Finding::passed("all views agree");
    }
    Finding::failed_by(
        problems.join("; "),
        "a member that pmxcfs cannot reach keeps an outdated view: on that node, run systemctl restart pve-cluster",
        about,
    )
}
