//! Checks this member's pmxcfs, services, operations and clock.

use std::net::IpAddr;
use std::time::Duration;

use formats::finding::Finding;
use host::Deadline;
use observe::clocks;
use operation::cluster_lock::{self, ClusterLock};
use operation::hold::{self, Hold};
use tools::services::required_units;
use tools::time_sync;

use super::{Subject, view};

/// The finding of `no-remnants` while a member is being renamed. It precedes all causes that lie within the nodes.
pub(crate) const UNFINISHED_RENAMING: &str = "the change of a member's name has not finished";

pub(super) fn pmxcfs_writable(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if subject.expected.is_read_only {
        return Finding::skipped("check mode does not allow writes");
    }
    let _other_validations = view::lock_writes(subject.node, subject.timeout)?;
    let deadline = Deadline::after(subject.node, Duration::from_secs(2));
    let name = format!("sddc-pve-validate-{}", subject.facts.node);
    // This lock protects nothing, so one that an interrupted validation left behind need not expire first. If it cannot
    // be removed, acquiring it reports the reason.
    let _ = subject.node.files().remove_dir(&format!("/etc/pve/priv/lock/{name}"));
    match ClusterLock::acquire(subject.node, &name, deadline) {
        Ok(_lock) => {
            // /etc/pve may have just become writable again, so release the locks that finished operations could not
            // remove.
            cluster_lock::release_stale(subject.node)?;
            Finding::passed("a lock can be created and removed")
        }
        Err(error) => Finding::failed(
            format!("{error:#}"),
            "/etc/pve is read-only without quorum, so restore quorum first; if the cluster has quorum, run systemctl \
             restart pve-cluster",
        ),
    }
}

pub(super) fn services_enabled(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    anyhow::ensure!(!subject.facts.services.is_empty(), "systemd did not list the services");
    let mut problems = Vec::new();
    let mut units = Vec::new();
    let required = required_units(&subject.facts.services);
    for &name in &required {
        let state = subject.facts.services.get(name).cloned().unwrap_or_default();
        if !state.is_active() {
            problems.push(format!("{name} is {}", state.active));
        }
        if !state.is_enabled() {
            let enablement = if state.is_installed() { state.enabled.as_str() } else { "not installed" };
            problems.push(format!("{name} is {enablement}"));
        }
        units.extend((!state.is_active() || !state.is_enabled()).then_some(name));
    }
    if problems.is_empty() {
        return Finding::passed(format!("{} are running and enabled", required.join(", ")));
    }
    let pmxcfs = &subject.facts.pmxcfs;
    problems.extend((!pmxcfs.mounted).then(|| "/etc/pve is not mounted".to_owned()));
    let hint = match pmxcfs.blocking_files.join(", ").as_str() {
        "" => format!(
            "start the services with sddc.pve.recover, or manually with systemctl enable --now {}. \"journalctl -u \
             {}\" shows the cause",
            units.join(" "),
            units[0]
        ),
        files => format!(
            "pmxcfs cannot mount over existing files: move {files} out of /etc/pve, then run sddc.pve.recover"
        ),
    };
    Finding::failed(problems.join("; "), hint)
}

pub(super) fn no_remnants(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if subject.node.exists(host::paths::NAME_CHANGES) {
        let hint = "run sddc.pve.rename again, with the same inventory. Until then, do not arm HA";
        return Finding::failed(UNFINISHED_RENAMING, hint);
    }
    if subject.node.exists(host::paths::ADDRESS_CHANGES) {
        let hint = "run sddc.pve.readdress again, with the same inventory";
        return Finding::failed("the change of a member's address has not finished", hint);
    }
    let leftovers: Vec<String> = subject
        .facts
        .leftovers
        .iter()
        .map(|leftover| format!("{}: {}", leftover.path, leftover.detail))
        .collect();
    if leftovers.is_empty() {
        return Finding::passed("there are no unfinished operations");
    }
    Finding::failed(
        leftovers.join("; "),
        "run the same playbook again: it waits for a running operation, and resumes or rolls back an interrupted one",
    )
}

pub(super) fn guests_released(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let node = subject.node;
    let not_started: Vec<_> =
        Hold::load(node)?.unwrap_or_default().guests.iter().map(|guest| guest.vmid.to_string()).collect();
    let hint = "run sddc.pve.start to start them; sddc.pve.reinstate also starts them when it finishes";
    if hold::is_holding(node) {
        return Finding::failed("this node's guests and scheduled jobs are on hold", hint);
    }
    if !not_started.is_empty() {
        let hint =
            "run sddc.pve.start to retry and see the reason, or use pve_start_skip to leave a guest stopped";
        return Finding::failed(format!("these guests did not start: {}", not_started.join(", ")), hint);
    }
    if node.exists(host::paths::HELD_JOBS) {
        return Finding::failed(
            "HA and the scheduled jobs have been on hold since the restore",
            "run sddc.pve.start on all members",
        );
    }
    let mut awaited_nodes = node.list(host::paths::HELD_FAILBACK)?;
    awaited_nodes.retain(|name| !host::is_temp_file(name));
    // Other nodes that are online report their own failback hold.
    awaited_nodes.retain(|name| *name == subject.facts.node || !subject.facts.pmxcfs.online.contains(name));
    if !awaited_nodes.is_empty() {
        let hint = format!(
            "run sddc.pve.start once that node is fully restored. If the node will not return, enable failback and \
             remove {}",
            host::paths::HELD_FAILBACK
        );
        return Finding::failed(
            format!(
                "failback is disabled for HA resources that are waiting for {}",
                awaited_nodes.join(", ")
            ),
            hint,
        );
    }
    Finding::passed("no guests are on hold")
}

pub(super) fn sdn_loaded(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let own_name = &subject.facts.node;
    if !subject.node.is_pmxcfs_mounted() {
        return Finding::skipped("/etc/pve is not mounted");
    }
    if !tools::sdn::is_outdated(subject.node)? {
        return Finding::passed("this node is not missing any applied SDN configuration");
    }
    let reload = format!("run \"pvesh set /nodes/{own_name}/network\"");
    let hint = match tools::sdn::reload_obstacle(subject.node) {
        Some(obstacle) => format!("{obstacle}: resolve that first, then {reload}"),
        None => format!(
            "{reload}. This reloads the node's network and DHCP servers, but applies no pending SDN changes"
        ),
    };
    match tools::sdn::missing_vnets(subject.node)?.join(", ").as_str() {
        "" => {
            Finding::warned(format!("{own_name} has not loaded the latest applied SDN configuration"), hint)
        }
        vnets => Finding::failed(
            format!(
                "{own_name} lacks the VNets {vnets}, so guests that use them cannot start on it or migrate to it"
            ),
            hint,
        ),
    }
}

pub(super) fn time_synchronised(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let hint = "install and start chrony, and configure a time server that the node can reach";
    match time_sync::query(subject.node, subject.timeout)? {
        None => Finding::failed("neither chrony nor systemd reports whether the clock is synchronised", hint),
        Some(sync) if sync.is_synchronised => {
            Finding::passed(format!("the clock is synchronised by {}", sync.source))
        }
        Some(sync) => {
            Finding::failed(format!("the clock is not synchronised according to {}", sync.source), hint)
        }
    }
}

pub(super) fn clocks_agree(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let nodes = &subject.cluster.nodes;
    let own_index = nodes.iter().position(|node| node.name == subject.facts.node).unwrap_or(0);
    let other_nodes = nodes.iter().cycle().skip(own_index + 1).take(nodes.len().saturating_sub(1));
    let peers: Vec<(&str, IpAddr)> = other_nodes
        .filter(|node| node.online == Some(true))
        .filter_map(|node| Some((node.name.as_str(), node.links.values().next()?.parse().ok()?)))
        .collect();
    clocks::compare(subject.node, &peers)
}
