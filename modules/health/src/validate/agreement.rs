//! Checks that all members see the same.

use std::collections::BTreeSet;

use formats::finding::Finding;

use super::view::is_nonce_read;
use super::{Subject, members};

pub(super) fn replicated(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were given") };
    let written: Vec<_> = views
        .iter()
        .filter(|view| view.node != subject.facts.node)
        .filter_map(|view| Some((view, view.nonce.as_deref()?)))
        .collect();
    if written.is_empty() {
        return Finding::skipped("no view has what its node wrote");
    }
    let mut missing = Vec::new();
    for (view, nonce) in &written {
        if !is_nonce_read(subject.node, &view.node, nonce)? {
            missing.push(view.node.as_str());
        }
    }
    if missing.is_empty() {
        return Finding::passed(format!("what {} other members wrote is read here", written.len()));
    }
    Finding::failed_by(
        format!("what {} wrote is not read here", missing.join(", ")),
        "pmxcfs of these nodes is not in touch with this one's: journalctl -u pve-cluster on both",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

pub(super) fn views_complete(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were given") };
    let observed: BTreeSet<&str> =
        views.iter().map(|view| view.node.as_str()).chain([subject.facts.node.as_str()]).collect();
    let mut expected: BTreeSet<&str> = match &subject.expected.nodes {
        Some(names) => names.iter().map(String::as_str).collect(),
        None => subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect(),
    };
    expected.retain(|name| !members::may_be_off(subject, name));
    let missing: Vec<&str> = expected.difference(&observed).copied().collect();
    if missing.is_empty() {
        return Finding::passed(format!("{} views", observed.len()));
    }
    Finding::failed_by(
        format!("no view of {}", missing.join(", ")),
        "run the module on these nodes first, and pass what they return as view",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

pub(super) fn views_agree(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let own = subject.view.as_ref().map_err(|error| anyhow::anyhow!("{error:#}"))?;
    let (Some(own), Some(views)) = (own, &subject.expected.views) else {
        return Finding::skipped("no views were given");
    };
    let (mut wrong, mut about) = (Vec::new(), Vec::new());
    for view in views.iter().filter(|view| view.node != own.node) {
        let differences = own.differences(view);
        if !differences.is_empty() {
            wrong.push(format!("{} and {} differ in {}", own.node, view.node, differences.join(", ")));
            about.push(view.node.clone());
        }
    }
    if wrong.is_empty() {
        return Finding::passed("all views show the same");
    }
    Finding::failed_by(
        wrong.join("; "),
        "systemctl restart pve-cluster on the one that is behind: a member that pmxcfs does not reach keeps an old view",
        about,
    )
}
