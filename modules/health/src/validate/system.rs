//! Checks of this member's pmxcfs, services, operations and clock.

use std::net::IpAddr;
use std::time::Duration;

use formats::finding::Finding;
use host::Deadline;
use observe::clocks;
use operation::cluster_lock::{self, ClusterLock};
use servicing::outage::{self, Hold};
use tools::services::MEMBER_UNITS;
use tools::time_sync;

use super::Subject;

pub(super) fn pmxcfs_writable(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if subject.expected.is_read_only {
        return Finding::skipped("nothing is written in check mode");
    }
    let limit = Deadline::after(subject.node, Duration::from_secs(2));
    let name = format!("sddc-pve-validate-{}", subject.facts.node);
    match ClusterLock::acquire(subject.node, &name, limit) {
        Ok(_lock) => {
            // It may be writable again only now.
            cluster_lock::release_stale(subject.node)?;
            Finding::passed("a lock can be made and removed")
        }
        Err(error) => Finding::failed(
            format!("{error:#}"),
            "without quorum /etc/pve is read-only: get it back first; with it, systemctl restart pve-cluster",
        ),
    }
}

pub(super) fn services_enabled(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    anyhow::ensure!(!subject.facts.services.is_empty(), "systemd did not list the services");
    let (mut wrong, mut units) = (Vec::new(), Vec::new());
    for name in MEMBER_UNITS {
        let state = subject.facts.services.get(name).cloned().unwrap_or_default();
        if !state.is_active() {
            wrong.push(format!("{name} is {}", state.active));
        }
        if !state.is_enabled() {
            let word = if state.is_installed() { state.enabled.as_str() } else { "not installed" };
            wrong.push(format!("{name} is {word}"));
        }
        units.extend((!state.is_active() || !state.is_enabled()).then_some(name));
    }
    if wrong.is_empty() {
        return Finding::passed(format!("{} run and are enabled", MEMBER_UNITS.join(", ")));
    }
    let pmxcfs = &subject.facts.pmxcfs;
    wrong.extend((!pmxcfs.mounted).then(|| "/etc/pve is not mounted".to_owned()));
    let hint = match pmxcfs.in_the_way.join(", ").as_str() {
        "" => format!(
            "sddc.pve.recover starts what is down; by hand: systemctl enable --now {}. \"journalctl -u {}\" has the reason",
            units.join(" "),
            units[0]
        ),
        files => format!(
            "move {files} out of /etc/pve, since pmxcfs does not start on top of files, then run sddc.pve.recover"
        ),
    };
    Finding::failed(wrong.join("; "), hint)
}

pub(super) fn no_remnants(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let traces: Vec<String> =
        subject.facts.remnants.iter().map(|trace| format!("{}: {}", trace.path, trace.detail)).collect();
    if traces.is_empty() {
        return Finding::passed("nothing is left unfinished");
    }
    Finding::failed(
        traces.join("; "),
        "run the same playbook again: it waits for the running operation, or settles the interrupted one",
    )
}

pub(super) fn guests_released(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let node = subject.node;
    let left = Vec::from_iter(
        Hold::load(node)?.unwrap_or_default().guests.iter().map(|guest| guest.vmid.to_string()),
    );
    let hint = "sddc.pve.start starts them, as does the end of sddc.pve.reinstate";
    if outage::is_holding(node) {
        return Finding::failed("the guests and scheduled jobs of this node are held", hint);
    }
    if !left.is_empty() {
        let hint = "sddc.pve.start tries again, and shows the reason; pve_start_skip leaves a guest off";
        return Finding::failed(format!("these guests did not start: {}", left.join(", ")), hint);
    }
    if node.exists(outage::restored::HELD_JOBS) {
        return Finding::failed(
            "HA and the scheduled jobs are held back since the restore",
            "run sddc.pve.start on all members",
        );
    }
    // A node that is online reports for itself.
    let mut waiting = node.list(outage::failback::HELD)?;
    waiting.retain(|name| *name == subject.facts.node || !subject.facts.pmxcfs.online.contains(name));
    if !waiting.is_empty() {
        let hint = format!(
            "run sddc.pve.start once that node is complete. If the node does not come back, switch failback on, and remove {}",
            outage::failback::HELD
        );
        return Finding::failed(
            format!("failback is off for HA resources that wait for {}", waiting.join(", ")),
            hint,
        );
    }
    Finding::passed("guests start with this node")
}

pub(super) fn sdn_loaded(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let own = &subject.facts.node;
    if !subject.node.is_pmxcfs_mounted() {
        return Finding::skipped("/etc/pve is not mounted");
    }
    match tools::sdn::is_outdated(subject.node)? {
        true => Finding::failed(
            "this node has not loaded the applied SDN configuration, so guests on VNets may not start here",
            format!(
                "run \"pvesh set /nodes/{own}/network\". That also applies this node's pending network changes, but none of SDN"
            ),
        ),
        false => Finding::passed("no applied SDN configuration is missing here"),
    }
}

pub(super) fn time_synchronised(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let hint = "install and start chrony, and give it a time server the node can reach";
    match time_sync::query(subject.node, subject.timeout)? {
        None => Finding::failed("neither chrony nor systemd knows whether the clock is synchronised", hint),
        Some(sync) if sync.is_synchronised => Finding::passed(format!("{} keeps the clock", sync.source)),
        Some(sync) => Finding::failed(format!("the clock is not synchronised, says {}", sync.source), hint),
    }
}

pub(super) fn clocks_agree(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let nodes = &subject.cluster.nodes;
    let own = nodes.iter().position(|node| node.name == subject.facts.node).unwrap_or(0);
    let ring = nodes.iter().cycle().skip(own + 1).take(nodes.len().saturating_sub(1));
    let peers: Vec<(&str, IpAddr)> = ring
        .filter(|node| node.online == Some(true))
        .filter_map(|node| Some((node.name.as_str(), node.links.values().next()?.parse().ok()?)))
        .collect();
    clocks::compare(subject.node, &peers)
}
