//! The guest's node is lost, or returns without its disks, and `pve_failover` is asked to start the guest.

use anyhow::{Context, ensure};
use replication_model::zfs::{Command, Node};
use replication_model::{Cluster, Maker, VMID};
use serde_json::json;
use zfs::modules::pve_failover;

use crate::harm::{self, Harm};
use crate::member::{Member, Reply};
use crate::{Verdict, check};

const STARTED: &str = "started";
const CHOSEN: &str = "refused, and started when a copy was named";
const REPAIRED: &str = "refused, and started after a rollback";
const NO_REPLICA: &str = "refused, because no replica is complete";

#[test]
fn a_guest_of_a_lost_node_starts_only_from_the_best_copy_or_from_a_named_one() {
    check(1, situation, |cluster| judge(cluster, true), &[STARTED, CHOSEN, REPAIRED, NO_REPLICA]);
}

#[test]
fn a_guest_of_a_reinstalled_node_starts_only_from_the_best_copy_or_from_a_named_one() {
    let judge = |mut cluster: Cluster| {
        let lost = cluster.guest.node;
        cluster.zfs.datasets.retain(|(node, _), _| *node != lost);
        judge(cluster, false)
    };
    check(1, situation, judge, &[STARTED, CHOSEN, REPAIRED, NO_REPLICA]);
}

/// Why the guest should not start from a copy, from the worst to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Flaw {
    LacksDisk,
    OfEarlierGuest,
    FromDifferentTimes,
    OlderThanAnother,
}

fn flaw(cluster: &Cluster, node: Node) -> Option<Flaw> {
    if !cluster.has_all_disks(node) {
        return Some(Flaw::LacksDisk);
    }
    if cluster.has_disk_of_earlier_guest(node) {
        return Some(Flaw::OfEarlierGuest);
    }
    let Some(moment) = cluster.moment_of(node) else { return Some(Flaw::FromDifferentTimes) };
    // What a backup tool has put on a node without a job is a backup, which the module need not rank.
    let is_backup = |other: Node| {
        let mut commands = cluster.zfs.log.iter().rev().filter(|((node, _), _)| *node == other);
        let last_receive = commands.find(|(_, command)| matches!(command, Command::Receive { .. }));
        cluster.job_to(other).is_none()
            && matches!(last_receive, Some((_, Command::Receive { is_forced: false, .. })))
    };
    let is_newer = |other: Node| {
        cluster.moment_of(other) > Some(moment)
            && cluster.copy_on(other) != cluster.copy_on(node)
            && !is_backup(other)
    };
    cluster.other_nodes().any(is_newer).then_some(Flaw::OlderThanAnother)
}

/// Returns whether each disk on the node has a snapshot of some job.
fn has_replica(cluster: &Cluster, node: Node) -> bool {
    let is_replicated = |disk: &String| {
        let mut snapshots = cluster.zfs.get(node, disk).into_iter().flat_map(|copy| &copy.snapshots);
        snapshots.any(|snapshot| Maker::of(snapshot) == Maker::Job)
    };
    cluster.guest.disks.iter().all(is_replicated)
}

fn situation(cluster: &Cluster) -> Option<impl Ord + use<>> {
    let describe = |node: Node| {
        let copies = cluster.guest.disks.iter().filter_map(|disk| cluster.zfs.get(node, disk));
        let has_unsaved_writes = copies.clone().any(|copy| copy.written().last() > Some(&0));
        (
            flaw(cluster, node),
            has_replica(cluster, node),
            cluster.job_to(node).is_some(),
            copies.count(),
            has_unsaved_writes,
        )
    };
    let mut copies: Vec<_> = cluster.other_nodes().map(describe).collect();
    copies.sort();
    (!cluster.jobs.is_empty()).then_some((cluster.guest.kind, copies))
}

fn judge(cluster: Cluster, is_off: bool) -> Verdict {
    let lost = cluster.guest.node;
    let survivor = || {
        let member = Member::new(cluster.clone(), cluster.other_nodes().next().unwrap());
        if is_off {
            member.power_off(lost);
        }
        member
    };
    let member = survivor();
    let reply = fail_over(&member, lost, &VMID.to_string(), false)?;
    if !reply.has_failed {
        return Ok(STARTED);
    }
    let mut outcome = NO_REPLICA;
    for node in cluster.other_nodes() {
        let entry = format!("{VMID}@{node}");
        if reply.text.contains(&entry) {
            let chosen = fail_over(&survivor(), lost, &entry, true)?;
            ensure!(!chosen.has_failed, "{entry} was offered and then refused: {}", chosen.text);
            outcome = CHOSEN;
        } else {
            ensure!(!has_replica(&cluster, node), "the replica on {node} is not offered: {}", reply.text);
        }
    }
    let has_way_on =
        outcome == CHOSEN || ["from a backup", "delete the lines"].iter().any(|way| reply.text.contains(way));
    ensure!(has_way_on, "the refusal names no way forward: {}", reply.text);
    if member.follow(&reply.text)? > 0 {
        let again =
            fail_over(&member, lost, &VMID.to_string(), false).context("after the advised commands")?;
        ensure!(
            member.follow(&again.text)? == 0,
            "the advice has not helped: {}\n{}",
            reply.text,
            again.text
        );
        outcome = if again.has_failed { outcome } else { REPAIRED };
    }
    Ok(outcome)
}

/// Calls the module, and fails if it breaks a rule. A flaw is acceptable in a copy that the user has named, if it is stated.
fn fail_over(member: &Member, lost: Node, entry: &str, is_named: bool) -> anyhow::Result<Reply> {
    let reply =
        member.call(&pve_failover::MODULE, pve_failover::run, json!({"nodes": [lost], "guests": [entry]}));
    let (owner, text) = (member.owner(), &reply.text);
    let started_on = member.world().started_on;
    if reply.has_failed {
        ensure!(owner == lost && started_on.is_none(), "a refusal has moved or started the guest: {text}");
        return Ok(reply);
    }
    ensure!(
        started_on == Some(owner) && owner != lost,
        "the guest is on {owner}, and runs on {started_on:?}: {text}"
    );
    ensure!(!is_named || entry.ends_with(owner), "{entry} was started on {owner}: {text}");
    let flaw = flaw(&member.world().cluster, owner);
    if let Some(flaw) = flaw {
        let is_accepted = is_named && flaw != Flaw::LacksDisk && text.contains("although");
        ensure!(is_accepted, "{entry} was started from the copy on {owner}, which is {flaw:?}: {text}");
    }
    let mut cluster = member.outcome();
    for target in cluster.other_nodes().filter(|node| *node != lost).collect::<Vec<_>>() {
        let loss = harm::run(&mut cluster, target).into_iter().find(|(harm, _)| *harm == Harm::Writes);
        ensure!(loss.is_none(), "after the failover, the job to {target} {loss:?}: {text}");
    }
    Ok(reply)
}
