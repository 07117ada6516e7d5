//! `pve_reinstate`: the steps before and after the join of a reinstalled member.

pub mod spec;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::{Context, ensure};
use formation::credential::authorized_keys;
use formats::corosync_conf::CorosyncConf;
use formats::inventory::DesiredNode;
use formats::storages::{Storage, Storages};
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::{Steps, WorkResult};
use observe::gather::gather;
use observe::presence::KnownAddresses;
use observe::replicas::{self, Replica};
use operation::cluster_lock::ClusterLock;
use operation::hold::{Hold, hold_services};
use repair::trust::revoked_keys;
use servicing::outage::{failback, restored};
use tools::{apt, names, root_access, ssh_keys, zfs_encryption};

use crate::reinstate::{self, Request};
use crate::{keys, subscription};
use spec::{Args, Output, Step};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for acquiring a cluster lock. A lock whose holder was killed becomes available after 120 s.
const LOCK_TIMEOUT: Duration = Duration::from_secs(135);

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    Steps::record(node, |steps| {
        ensure_cluster(node, &args.cluster_name).and_then(|()| match args.step {
            Step::Plan => plan(node, &args, steps),
            Step::Hold => hold(node, check_mode),
            Step::Failback => hold_failback(node, &args.names, check_mode, steps),
            Step::Revoke => revoke(node, &args, check_mode, steps),
            Step::Replicate => replicate(node, &args, check_mode, steps),
        })
    })
}

fn ensure_cluster(node: &Node, expected_name: &str) -> anyhow::Result<()> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    let name = conf.cluster_name().unwrap_or(expected_name);
    ensure!(
        name == expected_name,
        "this node is a member of cluster {name:?}, not {expected_name:?}, so nothing was changed"
    );
    Ok(())
}

/// Fails if a host responds at an address of a node that its new installation does not have.
fn ensure_previous_installations_off(node: &Node, conf: &CorosyncConf, args: &Args) -> anyhow::Result<()> {
    for entry in args.nodes.iter().filter(|entry| args.names.contains(&entry.name)) {
        let Some(facts) = entry.facts().filter(|facts| facts.cluster.is_none()) else { continue };
        let name = &entry.name;
        let reused: Vec<String> = facts.addresses.iter().map(|own| own.address.clone()).collect();
        let responding = KnownAddresses::collect(node, conf, name, &[])?.without(&reused).responding(node);
        ensure!(
            responding.is_empty(),
            "the previous installation of {name} may still be running, because a host responds at {}: power it off\n  \
             if that is another host, correct /etc/hosts here and run \"systemctl restart pve-cluster\"",
            responding.join(", ")
        );
    }
    Ok(())
}

fn plan(node: &Node, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    let facts = gather(node, TOOL_TIMEOUT);
    let request = Request { nodes: &args.nodes, names: &args.names, forks: args.forks };
    let joins = reinstate::plan(&facts, &observe::known_node_names(node)?, &request)
        .map_err(|problems| anyhow::anyhow!("nothing was changed:\n- {}", problems.join("\n- ")))?;
    let (mut lines, mut releases) = (Vec::new(), BTreeMap::new());
    let is_in_run =
        |name: &String| args.nodes.iter().any(|node| node.name == *name && node.facts().is_some());
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    ensure_previous_installations_off(node, &conf, args)?;
    let members = conf.nodes().into_iter().map(|member| member.name);
    steps.warnings.extend(members.filter(|name| !is_in_run(name)).map(|name| {
        format!("{name} is not part of this run, so its local key files may still contain an old key: run this again \
             when the node can be included")
    }));
    let is_restored = restored::is_held(node)? || Hold::active(node)?.archive.is_some();
    let version = facts.version.as_ref().map(|version| version.manager.as_str()).unwrap_or_default();
    for name in &args.names {
        let node_facts = args.nodes.iter().find(|node| node.name == *name).and_then(DesiredNode::facts);
        let is_member = node_facts.is_some_and(|facts| facts.cluster.is_some());
        steps.warnings.extend(
            node_facts
                .filter(|_| !is_member && !is_restored)
                .and_then(|facts| reinstate::outdated_warning(facts, version)),
        );
        // All nodes of a cluster need a subscription if one of them has it.
        if !is_member && !is_restored && apt::has_subscription(node)? {
            steps.warnings.push(subscription::reinstate_warning(name));
        }
        let guests = observe::guests(node, name)?.iter().map(u32::to_string).collect::<Vec<_>>();
        let mut workload =
            Vec::from_iter((!guests.is_empty()).then(|| format!("guests {}", guests.join(", "))));
        // A restored cluster has a ceph.conf, but no monitor to query.
        match if is_restored { Ok(None) } else { daemons(node, name) } {
            Ok(None) => {}
            Ok(Some((daemons, release))) => {
                workload.push(daemons.join(", "));
                releases.insert(name.clone(), release);
            }
            Err(error) => {
                steps.warnings.push(format!("no Ceph daemons will be recreated on {name}: {error:#}"))
            }
        }
        let workload_note =
            if workload.is_empty() { String::new() } else { format!(" with {}", workload.join(" and ")) };
        let is_joining = joins.iter().any(|join| join.name == *name);
        lines.push(if is_member && !is_joining {
            format!("{name} is already a member{workload_note}")
        } else {
            let changes = reinstate::describe_changes(conf.node(name).as_ref(), releases.get(name).copied());
            format!("{name} will be reinstated{workload_note}: {changes}")
        });
    }
    let storages = observe::storage_list(node)?;
    let pools_of = |name: &str| {
        let pools = storages.used_by(name).filter_map(|storage| storage.zfs_pool()?.split('/').next());
        pools.map(str::to_owned).collect()
    };
    let joining: Vec<&str> = joins.iter().map(|join| join.name.as_str()).filter(|_| !is_restored).collect();
    let plan = spec::Plan {
        encrypted: encrypted_datasets(node, &storages, &joining, &mut steps.warnings),
        pools: args.names.iter().map(|name| (name.clone(), pools_of(name))).collect(),
        joins: joins.into_iter().map(|join| (join.name.clone(), join)).collect(),
        ceph: releases,
        has_device: facts.cluster.is_some_and(|cluster| cluster.qdevice),
        is_restored,
        known_keys: keys::stale_keys(node, &[&args.names[..], &args.gone].concat(), &[])?,
    };
    Ok(Outcome::unchanged(lines.join("; ")).returning(Output { plan: Some(plan), ..Output::default() }))
}

/// Returns the datasets of the joining nodes' storages that another member encrypts, each with that member.
fn encrypted_datasets(
    node: &Node,
    storages: &Storages,
    joining: &[&str],
    warnings: &mut Vec<String>,
) -> BTreeMap<String, String> {
    let datasets: BTreeSet<&str> =
        joining.iter().flat_map(|name| storages.used_by(name)).filter_map(Storage::zfs_pool).collect();
    let mut encrypted = BTreeMap::new();
    for dataset in datasets {
        match zfs_encryption::encrypted_on(node, storages, dataset, joining) {
            Ok(member) => encrypted.extend(member.map(|member| (dataset.to_owned(), member))),
            Err(error) => warnings.push(format!("{error:#}")),
        }
    }
    encrypted
}

/// Returns the Ceph daemons that a node had and the Ceph release of the monitors, or `None` if the node had no daemons.
fn daemons(node: &Node, name: &str) -> anyhow::Result<Option<(Vec<String>, &'static str)>> {
    let daemons = tools::ceph::all_daemons_on(node, name)?;
    if daemons.is_empty() {
        return Ok(None);
    }
    let release = ceph::facts::status(node)?.release.and_then(ceph::release::name);
    Ok(Some((
        daemons,
        release.context("this collection does not know the name of the cluster's Ceph release")?,
    )))
}

/// Prevents guests from starting on a reinstalled node. This does not apply to a node that was reinstated earlier,
/// because its guests are either running or were stopped deliberately.
fn hold(node: &Node, check_mode: bool) -> WorkResult<Output> {
    let (own_names, current_keys) = ([names::own_name(node)?], keys::local_public_keys(node)?);
    let is_standalone = observe::shared_conf(node)?.is_none();
    let is_new = is_standalone || !keys::stale_keys(node, &own_names, &current_keys)?.is_empty();
    let hold = Hold::active(node)?;
    let needs_hold = is_new && !hold.awaits_user;
    let is_held = is_new || hold.awaits_user;
    if needs_hold && !check_mode {
        Hold { awaits_user: true, ..hold }.activate(node)?;
    }
    if is_standalone && !check_mode {
        hold_services(node)?;
    }
    let msg = if is_new {
        "guests will not start on this node until their disks have been checked"
    } else {
        "this node has already been reinstated"
    };
    let output = Output { plan: None, root_keys: Some(current_keys), is_held: Some(is_held) };
    Ok(Outcome::new(needs_hold, msg).returning(output))
}

/// Disables failback for the HA resources that would move to these nodes. Does nothing without quorum, because in that
/// case HA has not recovered any resource that could move back.
fn hold_failback(node: &Node, names: &[String], check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    let (is_quorate, mut lines) = (observe::is_pmxcfs_quorate(node)?, Vec::new());
    for name in names.iter().filter(|_| is_quorate) {
        let returning = failback::resources_failing_back(node, name)?;
        steps.warnings.extend(returning.in_groups.iter().map(|sid| {
            format!("HA will move {sid} to {name} as soon as that node has joined, before its storage is checked: to \
                 prevent this, set nofailback in the resource's HA group")
        }));
        if !returning.suspendable.is_empty() {
            lines.push(format!(
                "failback is disabled for {} until {name} is fully reinstated",
                Vec::from_iter(returning.suspendable.clone()).join(", ")
            ));
        }
        if !check_mode {
            failback::hold(node, name, &returning.suspendable)?;
        }
    }
    Ok(if lines.is_empty() {
        Outcome::unchanged("failback does not need to be disabled for any HA resource")
    } else {
        Outcome::changed(lines.join("; "))
    })
}

/// Schedules this node's jobs to the reinstalled nodes. A job that did not run in the meantime still counts as successful,
/// although its replica may be gone.
fn replicate(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    let own_name = names::own_name(node)?;
    let is_due = |Replica { job, state, is_running }: &Replica| {
        let has_failed = args.names.contains(&job.target) && state.fail_count > 0;
        (args.held.contains(&job.target) || has_failed) && !is_running && state.last_try > 0
    };
    let mut scheduled = Vec::new();
    for Replica { job, .. } in replicas::local(node, &own_name)?.into_iter().filter(is_due) {
        // The job also runs on its schedule, so a failure must not keep the guests stopped.
        match if check_mode { Ok(true) } else { replicas::schedule_now(node, &own_name, &job) } {
            Ok(true) => scheduled.push(job.id),
            Ok(false) => steps
                .warnings
                .push(format!("replication job {} keeps its schedule, because its guest is busy", job.id)),
            Err(error) => steps.warnings.push(format!("{error:#}")),
        }
    }
    if scheduled.is_empty() {
        return Ok(Outcome::unchanged("no replication job was scheduled"));
    }
    Ok(Outcome::changed(format!("replication resumes within a minute for {}", scheduled.join(", "))))
}

fn revoke(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    ensure!(
        !args.root_keys.is_empty(),
        "the option \"root_keys\" is empty, so the current keys would be revoked too"
    );
    let names = [&args.names[..], &args.gone].concat();
    let mut old_keys = keys::stale_keys(node, &names, &args.root_keys)?;
    old_keys.extend(args.known_keys.iter().filter(|key| !args.root_keys.contains(key)).cloned());
    let files = root_access::key_files(node, &[])?;
    let unverified = files.unverified.iter().filter(|_| !old_keys.is_empty());
    steps
        .warnings
        .extend(unverified.map(|reason| format!("an old key may still be accepted on this node: {reason}")));
    let files = files.authorising(node, &old_keys)?;
    if files.is_empty() {
        return Ok(Outcome::unchanged("no old key grants root access to this node"));
    }
    let login_fingerprint = operation::audit::ssh_connection(node)
        .and_then(|connection| root_access::login_fingerprint(node, &connection));
    ensure!(
        login_fingerprint.is_none()
            || old_keys.iter().all(|key| ssh_keys::fingerprint_of(key) != login_fingerprint),
        "Ansible logs in with a key from a previous installation, which is about to be revoked: log in with a \
         different key, then run this again"
    );
    if !check_mode {
        args.audit.ensure_writable(node)?;
        let deadline = Deadline::after(node, LOCK_TIMEOUT);
        let result = steps.attempt(node, "revoke the keys", || {
            // The keys are recorded so that the `check` playbook recognises them if a member later merges one back into
            // the shared file.
            let lock = ClusterLock::acquire(node, "sddc-pve-revoked-keys", deadline)?;
            for name in &names {
                revoked_keys::record(
                    node,
                    name,
                    &keys::stale_keys(node, std::slice::from_ref(name), &args.root_keys)?,
                )?;
            }
            drop(lock);
            let remaining = authorized_keys::revoke(node, &old_keys, &[], deadline)?.remaining;
            ensure!(
                remaining.is_empty(),
                "an old key still grants root access: remove it from {}",
                remaining.join(" and ")
            );
            Ok(())
        });
        let entry = Entry {
            operation: "revoke_keys".to_owned(),
            duration: steps.elapsed(node),
            ..Entry::for_cluster(&args.cluster_name, names.clone())
        };
        args.audit.record_result(node, entry, result, &mut steps.warnings)?;
    }
    Ok(Outcome::changed(format!(
        "the old keys of {} are removed from {}",
        names.join(", "),
        files.join(" and ")
    )))
}
