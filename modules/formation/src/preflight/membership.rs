//! Checks of the cluster-related state of a member or joining node: the corosync key, certificates, quorum device,
//! replication, HA, second factors and package versions.

use formats::corosync_conf::{AUTHKEY, AUTHKEY_SIZES};
use formats::finding::Finding;
use formats::inventory::node_name;
use formats::replication;
use observe::node_certificate;

use super::{Context, Purpose};
use crate::credential::ticket;

pub(super) fn authkey_size_valid(context: &Context<'_>) -> anyhow::Result<Finding> {
    if context.purpose != Purpose::Member {
        return Finding::skipped("the node is not a member yet");
    }
    // A power failure can leave the new key empty. The creation is then rolled back and repeated.
    if context.facts.operation.as_ref().is_some_and(|operation| operation.kind == "create") {
        return Finding::skipped("the creation of the cluster has not finished");
    }
    let Some(key) = context.node.read_bytes(AUTHKEY)?.map(zeroize::Zeroizing::new) else {
        return Finding::failed(
            format!("{AUTHKEY} is missing on this member"),
            "copy the file from another member, with owner root and mode 0400",
        );
    };
    if AUTHKEY_SIZES.contains(&key.len()) {
        return Finding::passed(format!("the key has {} bytes", key.len()));
    }
    Finding::failed(
        format!(
            "{AUTHKEY} has {} bytes, but corosync requires {} to {}",
            key.len(),
            AUTHKEY_SIZES.start(),
            AUTHKEY_SIZES.end()
        ),
        "the file is corrupt: copy it from another member",
    )
}

pub(super) fn certificate_valid(context: &Context<'_>) -> anyhow::Result<Finding> {
    if !context.facts.pmxcfs.mounted {
        return Finding::skipped("/etc/pve is not mounted");
    }
    if context.has_unfinished_join() {
        return Finding::skipped("the node gets its certificate when its join is finished");
    }
    node_certificate::check(context.node, &context.facts.node, context.timeout)
}

pub(super) fn no_qdevice(context: &Context<'_>) -> anyhow::Result<Finding> {
    match context.facts.cluster.as_ref().map(|cluster| cluster.qdevice) {
        Some(true) if !has_joining_nodes(context) => Finding::skipped("no node is about to join"),
        Some(true) => Finding::failed(
            "the cluster has a quorum device, whose votes are based on the nodes that it was set up with. According \
             to pvecm(1), it must be removed before other nodes join",
            "use sddc.pve.site, which removes the device while nodes join, or remove it first with sddc.pve.qdevice \
             -e pve_qdevice_state=absent",
        ),
        Some(false) => Finding::passed("no quorum device"),
        None => Finding::skipped("the node is not in a cluster"),
    }
}

pub(super) fn ha_inactive(context: &Context<'_>) -> anyhow::Result<Finding> {
    context.facts.ensure_known(&["ha"])?;
    let ha = &context.facts.ha;
    let resources = ha.resources.join(", ");
    match (context.purpose, ha.active, ha.resources.is_empty()) {
        (Purpose::Join, _, false) => Finding::warned(
            format!(
                "HA is configured for {resources}, and joining replaces this with the cluster's HA configuration"
            ),
            "configure the HA resources again after the join",
        ),
        (Purpose::Join, ..) => Finding::passed("HA is not configured on this node"),
        (Purpose::Member, true, _) if !has_joining_nodes(context) => {
            Finding::skipped("HA is active, but no node is about to join")
        }
        (_, true, _) => Finding::warned(
            "high availability is active, so this node fences itself if it loses quorum for 60 seconds",
            "this matters only when the second node joins: run sddc.pve.site with -e pve_ha_disarm=true",
        ),
        _ => Finding::passed("HA is not active"),
    }
}

/// Whether any of the requested nodes, given by name or by link address, is not yet in the node list of corosync.conf.
pub(super) fn has_joining_nodes(context: &Context<'_>) -> bool {
    let is_member = |name: &str| {
        context.facts.cluster.iter().flat_map(|cluster| &cluster.nodes).any(|member| {
            node_name(name).eq_ignore_ascii_case(&member.name)
                || member.links.values().any(|address| address == name)
        })
    };
    context
        .peers()
        .map(|peer| &peer.name)
        .chain(&context.requirements.unresolved_nodes)
        .any(|name| !is_member(name.as_str()))
}

pub(super) fn no_replication(context: &Context<'_>) -> anyhow::Result<Finding> {
    let jobs = replication::jobs(&context.node.read_bytes(replication::JOBS)?.unwrap_or_default());
    let jobs: Vec<_> = jobs.into_iter().map(|job| format!("local: {}", job.id)).collect();
    match (jobs.is_empty(), context.purpose) {
        (true, _) => Finding::passed("no replication jobs"),
        (false, Purpose::Join) => Finding::failed(
            format!(
                "the node has replication jobs ({}), and joining replaces them with the cluster's jobs",
                jobs.join(", ")
            ),
            "create the jobs again after the join",
        ),
        (false, _) => Finding::passed(format!("{} replication jobs", jobs.len())),
    }
}

pub(super) fn root_enabled(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(method) = context.requirements.method.as_deref() else {
        return Finding::skipped("the join method is not known");
    };
    if !matches!(method, "api" | "expect" | "auto" | "ticket") {
        return Finding::skipped(format!("the join method \"{method}\" does not log in as root@pam"));
    }
    if context.purpose == Purpose::Join {
        return Finding::skipped("applies only to members that admit nodes");
    }
    let members = || context.facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_joining = context.peers().any(|peer| !members().any(|member| member.name == peer.name));
    match &context.facts.root_pam_problem {
        None => Finding::passed("root@pam is enabled"),
        Some(_) if !is_joining => Finding::skipped("no node is about to join"),
        Some(problem) => Finding::failed(
            format!("{problem}, but the join method \"{method}\" logs in as this user"),
            ticket::ENABLE_ROOT,
        ),
    }
}

pub(super) fn root_without_second_factor(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(method) = context.requirements.method.as_deref() else {
        return Finding::skipped("the join method is not known");
    };
    if !matches!(method, "api" | "expect" | "auto") {
        return Finding::skipped(format!("the join method \"{method}\" does not use a password"));
    }
    if context.purpose == Purpose::Join {
        return Finding::skipped("applies only to members that admit nodes");
    }
    let factors = ticket::second_factors(context.node)?;
    if factors.is_empty() {
        return Finding::passed("root@pam has no second factor");
    }
    Finding::failed(
        format!(
            "root@pam has a second factor ({}), which the join method \"{method}\" cannot provide",
            factors.join(", ")
        ),
        "use the join method \"brokered\" or \"ticket\", neither of which needs a password",
    )
}

pub(super) fn package_versions_match(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own_versions) = &context.facts.version else {
        return Finding::skipped("Proxmox VE is not installed");
    };
    let mut differing = Vec::new();
    let mut count = 0;
    for peer in context.peers() {
        let Some(peer_versions) = peer.facts().and_then(|facts| facts.version.as_ref()) else { continue };
        count += 1;
        let pairs = [
            ("pve-manager", Some(&own_versions.manager), Some(&peer_versions.manager)),
            ("pve-cluster", own_versions.pve_cluster.as_ref(), peer_versions.pve_cluster.as_ref()),
            ("corosync", own_versions.corosync.as_ref(), peer_versions.corosync.as_ref()),
        ];
        for (package, own_version, peer_version) in pairs {
            if let (Some(own_version), Some(peer_version)) = (own_version, peer_version)
                && own_version != peer_version
            {
                differing.push(format!(
                    "{package} is {own_version} on this node, but {peer_version} on {}",
                    peer.name
                ));
            }
        }
    }
    if count == 0 {
        return Finding::skipped("the other nodes' package versions are not known");
    }
    if differing.is_empty() {
        return Finding::passed(format!("the package versions match those of {count} other nodes"));
    }
    Finding::failed(differing.join("; "), "run apt-get dist-upgrade on the nodes with older packages")
}
