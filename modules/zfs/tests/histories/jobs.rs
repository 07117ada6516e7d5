//! `pve_ha` adds the jobs that the guest lacks, and `pve_start` releases those of a restored cluster.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use formats::replication::JOBS;
use ha::modules::pve_ha;
use operation::hold::Hold;
use replication_model::zfs::Node;
use replication_model::{Cluster, Event, Fault, History, Job, Kind, Maker, VMID};
use serde_json::json;
use servicing::modules::pve_start;
use servicing::outage::restored;

use crate::harm::{self, Harm};
use crate::member::Member;
use crate::{Verdict, check};

const FRESH: &str = "added a job to a node without a copy";
const CONTINUED: &str = "added a job to a node with a copy";
const ADVISED: &str = "refused or held, and replicated after the advised commands";
const RELEASED: &str = "released all jobs";
const UNDECIDED: &str = "held, and referred to the manual";

#[test]
fn an_added_job_deletes_only_older_states_and_succeeds() {
    let situation = |cluster: &Cluster| {
        let targets = nodes_without_job(cluster);
        let mut cluster = cluster.clone();
        for target in &targets {
            let id = (0..)
                .map(|number: u8| format!("{VMID}-{number}"))
                .find(|id| cluster.jobs.iter().all(|job| job.id != *id));
            cluster.jobs.push(Job::new(&id.unwrap(), target));
        }
        situation(&cluster, &targets)
    };
    check(2, situation, add_jobs, &[FRESH, CONTINUED, ADVISED]);
}

#[test]
fn a_released_job_deletes_only_older_states_and_succeeds() {
    let situation = |cluster: &Cluster| {
        let mut restored = cluster.clone();
        restored.restore();
        let targets: Vec<Node> = restored.jobs.iter().map(|job| job.target).collect();
        let is_mixed = restored.moment_of(restored.guest.node).is_none();
        Some((situation(&restored, &targets)?, restored.guest.node == cluster.guest.node, is_mixed))
    };
    check(3, situation, release_jobs, &[RELEASED, ADVISED, UNDECIDED]);
}

/// Histories that few seeds generate.
#[test]
fn a_restore_starts_no_mixed_disks_and_keeps_what_a_backup_tool_has_added_to_a_replica() {
    use Event::*;
    let interrupted = InterruptedRun("pve1", Fault::KilledAfter(1));
    for events in [
        vec![AddJob("pve2"), Archive, Run("pve2"), Write, RecoverOn("pve2"), interrupted],
        vec![
            AddJob("pve2"),
            Run("pve2"),
            Write,
            ToolSnapshot("pve1"),
            ToolCopiesTo("pve2"),
            ToolPrunes("pve1"),
        ],
    ] {
        assert_ne!(release_jobs(History { seed: 0, kind: Kind::Vm, events }.play()).unwrap(), RELEASED);
    }
}

/// Returns for each target whether it has a copy, and how a run would harm it.
fn situation(cluster: &Cluster, targets: &[Node]) -> Option<impl Ord + use<>> {
    let describe = |target: &Node| {
        let mut harms: Vec<Harm> =
            harm::run(&mut cluster.clone(), target).into_iter().map(|(harm, _)| harm).collect();
        harms.sort();
        harms.dedup();
        (cluster.zfs.on(target).next().is_some(), harms)
    };
    let mut targets: Vec<_> = targets.iter().map(describe).collect();
    targets.sort();
    (!targets.is_empty()).then_some((cluster.guest.kind, targets))
}

fn nodes_without_job(cluster: &Cluster) -> Vec<Node> {
    cluster.other_nodes().filter(|node| cluster.job_to(node).is_none()).collect()
}

fn add_jobs(cluster: Cluster) -> Verdict {
    let (source, targets) = (cluster.guest.node, nodes_without_job(&cluster));
    let has_copy = targets.iter().any(|target| cluster.zfs.on(target).next().is_some());
    let kind = if cluster.guest.kind == Kind::Vm { "vm" } else { "ct" };
    let member = Member::new(cluster, source);
    member.fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
    member.fake.write(ha::RESOURCES_FILE, format!("{kind}: {VMID}\n"));
    // The rule keeps the module from waiting for the jobs that exist, which may fail.
    let nodes = format!("{source},{}", targets.join(","));
    member.fake.write(
        ha::RULES_FILE,
        format!("node-affinity: own\n\tnodes {nodes}\n\tresources {kind}:{VMID}\n\tstrict 1\n"),
    );
    let args = json!({"cluster_name": "oracle", "resources": [format!("{kind}:{VMID}")], "replicate": true});
    let mut outcome = if has_copy { CONTINUED } else { FRESH };
    // A refusal need not name the obstacles of all disks and targets at once.
    for _ in 0..=2 * targets.len() {
        let reply = member.call(&pve_ha::MODULE, pve_ha::run, args.clone());
        let first_runs = std::mem::take(&mut member.world().first_runs);
        let count = first_runs.len();
        first_runs.into_iter().collect::<anyhow::Result<()>>().context(reply.text.clone())?;
        ensure!(
            count == if reply.has_failed { 0 } else { targets.len() },
            "{count} jobs were added: {}",
            reply.text
        );
        if !reply.has_failed {
            return Ok(outcome);
        }
        let before = member.world().cluster.zfs.datasets.len();
        ensure!(member.follow(&reply.text)? > 0, "the refusal names no command: {}", reply.text);
        ensure!(
            member.world().cluster.zfs.datasets.len() == before,
            "the advice deletes a copy: {}",
            reply.text
        );
        outcome = ADVISED;
    }
    bail!("the advice never ends")
}

fn release_jobs(mut cluster: Cluster) -> Verdict {
    cluster.restore();
    let (source, job_count) = (cluster.guest.node, cluster.jobs.len());
    let member = Member::new(cluster.clone(), source);
    hold(&member);
    let reply =
        member.call(&pve_start::MODULE, pve_start::run, json!({"cluster_name": "oracle", "timeout": 9}));
    let text = &reply.text;
    ensure!(!reply.has_failed, "{text}");
    if member.world().started_on.is_some() {
        // Once the next run has removed the snapshot of a failed one, nothing tells a mixed state from the guest's own writes.
        let last_run = |disk: &String| {
            let snapshots = cluster.zfs.get(source, disk)?.snapshots.iter();
            snapshots
                .filter(|snapshot| Maker::of(snapshot) == Maker::Job)
                .map(|snapshot| snapshot.created)
                .max()
        };
        let runs: BTreeSet<u64> = cluster.guest.disks.iter().filter_map(last_run).collect();
        let moment = cluster.moment_of(source);
        ensure!(moment.is_some() || runs.len() < 2, "the started disks are from different times: {text}");
        let lacks_writes_of = |node: Node| {
            let data = |node: Node, disk: &str| {
                cluster.zfs.get(node, disk).map(|copy| copy.data.clone()).unwrap_or_default()
            };
            cluster.guest.disks.iter().any(|disk| !data(node, disk).is_subset(&data(source, disk)))
        };
        let newer = cluster
            .jobs
            .iter()
            .find(|job| cluster.moment_of(job.target) > moment && lacks_writes_of(job.target));
        ensure!(
            newer.is_none(),
            "the guest was started, although the target of {newer:?} has a newer copy: {text}"
        );
    }
    if run_enabled_jobs(&member).context(text.clone())? == job_count {
        return Ok(RELEASED);
    }
    if member.follow(text)? > 0
        && run_enabled_jobs(&member).with_context(|| format!("after the advice in: {text}"))? == job_count
    {
        return Ok(ADVISED);
    }
    ensure!(text.contains("docs/restore.md"), "a job is held without a way forward: {text}");
    Ok(UNDECIDED)
}

/// Holds the guest and its jobs back, as a restore does.
fn hold(member: &Member) {
    let mut files = BTreeMap::from([(JOBS.to_owned(), Some(member.fake.machine().read(JOBS).into_bytes()))]);
    restored::hold_back(&mut files);
    for (path, content) in files {
        match content {
            Some(content) => member.fake.write(&path, content),
            None => std::fs::create_dir_all(member.fake.path(&path)).unwrap(),
        }
    }
    Hold { awaits_user: true, ..Hold::default() }.activate(&member.fake.node()).unwrap();
    member.fake.on(|_, cmd| {
        let is_unmodelled =
            cmd.program == "systemd-run" || cmd.program == "ssh" && !cmd.line().contains(" zfs ");
        is_unmodelled.then(|| Ok(host::Output { code: Some(0), ..host::Output::default() }))
    });
}

/// Runs the enabled jobs on a copy of the model, and returns their number.
fn run_enabled_jobs(member: &Member) -> anyhow::Result<usize> {
    let mut cluster = member.outcome();
    // Until a missing disk is back, a job fails before it touches its target.
    if !cluster.has_all_disks(cluster.guest.node) {
        return Ok(cluster.jobs.len());
    }
    cluster.jobs.clone().iter().try_for_each(|job| harm::run_harmlessly(&mut cluster, job.target))?;
    Ok(cluster.jobs.len())
}
