//! `pve_reinstate`: the steps around the join of a reinstalled member.

pub mod spec;

use std::collections::BTreeMap;
use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use anyhow::{Context, ensure};
use formats::inventory::DesiredNode;
use host::{Deadline, Node};
use membership::credential::authorized_keys;
use membership::revoked_keys;
use module_support::audit::Entry;
use module_support::steps::Steps;
use observe::gather::gather;
use operation::cluster_lock::ClusterLock;
use servicing::outage::{Hold, failback, hold_services, restored};
use tools::{names, root_access, ssh_keys};

use crate::keys;
use crate::reinstate::{self, Request};
use spec::{Args, Step};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// A lock whose holder was killed is anybody's after 120 s.
const LOCK_TIME: Duration = Duration::from_secs(135);

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    names::ensure_root(node)?;
    let mut steps = Steps::start(node);
    let ended = ensure_cluster(node, &args.cluster_name).and_then(|()| match args.step {
        Step::Plan => plan(node, &args, &mut steps),
        Step::Hold => hold(node, is_check),
        Step::Failback => hold_failback(node, &args.names, is_check, &mut steps),
        Step::Revoke => revoke(node, &args, is_check, &mut steps),
    });
    steps.finish(node, ended)
}

fn ensure_cluster(node: &Node, wanted: &str) -> anyhow::Result<()> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    let name = conf.cluster_name().unwrap_or(wanted);
    ensure!(name == wanted, "this node is in cluster {name:?}, not in {wanted:?}: nothing has changed");
    Ok(())
}

fn plan(node: &Node, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    let facts = gather(node, TOOL_TIMEOUT);
    let request = Request { nodes: &args.nodes, names: &args.names, forks: args.forks };
    let joins = reinstate::plan(&facts, &observe::known_node_names(node)?, &request)
        .map_err(|faults| anyhow::anyhow!("nothing has changed:\n- {}", faults.join("\n- ")))?;
    let (mut lines, mut releases) = (Vec::new(), BTreeMap::new());
    let takes_part =
        |name: &String| args.nodes.iter().any(|node| node.name == *name && node.facts().is_some());
    let listed =
        observe::shared_conf(node)?.unwrap_or_default().nodes().into_iter().map(|member| member.name);
    steps.warnings.extend(listed.filter(|name| !takes_part(name)).map(|name| {
        format!("{name} is not part of this run, so its own key files may keep a former key: run this again when it can take part")
    }));
    let is_restored = restored::is_held(node)? || Hold::active(node)?.archive.is_some();
    let version = facts.version.as_ref().map(|version| version.manager.as_str()).unwrap_or_default();
    for name in &args.names {
        let own = args.nodes.iter().find(|node| node.name == *name).and_then(DesiredNode::facts);
        let is_member = own.is_some_and(|facts| facts.cluster.is_some());
        steps.warnings.extend(
            own.filter(|_| !is_member && !is_restored).and_then(|facts| reinstate::outdated(facts, version)),
        );
        let guests = observe::guests(node, name)?.iter().map(u32::to_string).collect::<Vec<_>>();
        let mut has =
            Vec::from_iter((!guests.is_empty()).then(|| format!("the guests {}", guests.join(", "))));
        // A restored cluster has ceph.conf, and no monitor that could be asked.
        match if is_restored { Ok(None) } else { daemons(node, name) } {
            Ok(None) => {}
            Ok(Some((daemons, release))) => {
                has.push(daemons.join(", "));
                releases.insert(name, release);
            }
            Err(error) => steps.warnings.push(format!("no daemon of Ceph comes back on {name}: {error:#}")),
        }
        let with = if has.is_empty() { String::new() } else { format!(" with {}", has.join(" and ")) };
        lines.push(if is_member {
            format!("{name} is a member already{with}")
        } else {
            format!("{name} comes back{with}")
        });
    }
    Ok(Outcome::unchanged(lines.join("; "))
        .with("joins", BTreeMap::from_iter(joins.iter().map(|join| (&join.name, join))))
        .with("ceph", releases)
        .with("is_restored", is_restored)
        .with("known_keys", keys::former(node, &[&args.names[..], &args.gone].concat(), &[])?)
        .with("has_device", facts.cluster.is_some_and(|cluster| cluster.qdevice)))
}

/// What a node had of Ceph, and the release of the monitors.
fn daemons(node: &Node, name: &str) -> anyhow::Result<Option<(Vec<String>, &'static str)>> {
    let daemons = tools::ceph::all_daemons_on(node, name)?;
    if daemons.is_empty() {
        return Ok(None);
    }
    let release = ceph::facts::status(node)?.release.and_then(ceph::release::name);
    Ok(Some((daemons, release.context("this collection does not know the name of Ceph's release")?)))
}

/// A node that is back for long is not held again: its guests run, or somebody has stopped them.
fn hold(node: &Node, is_check: bool) -> anyhow::Result<Outcome> {
    let (own, present) = ([names::own_name(node)?], keys::own(node)?);
    let is_alone = observe::shared_conf(node)?.is_none();
    let is_new = is_alone || !keys::former(node, &own, &present)?.is_empty();
    let hold = Hold::active(node)?;
    let is_due = is_new && !hold.awaits_user;
    if is_due && !is_check {
        Hold { awaits_user: true, ..hold }.place(node)?;
    }
    if is_alone && !is_check {
        hold_services(node)?;
    }
    let msg = if is_new {
        "no guest starts here before its disks are checked"
    } else {
        "this node is back already"
    };
    Ok(Outcome::new(is_due, msg).with("root_keys", present))
}

/// Without quorum HA has recovered nothing that could move back.
fn hold_failback(
    node: &Node,
    names: &[String],
    is_check: bool,
    steps: &mut Steps,
) -> anyhow::Result<Outcome> {
    let (is_quorate, mut lines) = (observe::is_pmxcfs_quorate(node)?, Vec::new());
    for name in names.iter().filter(|_| is_quorate) {
        let returning = failback::returning(node, name)?;
        steps.warnings.extend(returning.in_groups.iter().map(|sid| {
            format!("HA moves {sid} to {name} as soon as that has joined, before its storage is checked: nofailback in its group prevents that")
        }));
        if !returning.held.is_empty() {
            lines.push(format!(
                "failback is off for {} until {name} is complete",
                Vec::from_iter(returning.held.clone()).join(", ")
            ));
        }
        if !is_check {
            failback::hold(node, name, &returning.held)?;
        }
    }
    Ok(if lines.is_empty() {
        Outcome::unchanged("no HA resource is held back")
    } else {
        Outcome::changed(lines.join("; "))
    })
}

fn revoke(node: &Node, args: &Args, is_check: bool, steps: &mut Steps) -> anyhow::Result<Outcome> {
    ensure!(!args.root_keys.is_empty(), "root_keys is empty, so the present keys would be revoked too");
    let names = [&args.names[..], &args.gone].concat();
    let mut former = keys::former(node, &names, &args.root_keys)?;
    former.extend(args.known_keys.iter().filter(|key| !args.root_keys.contains(key)).cloned());
    let files = root_access::key_files(node, &[])?;
    let unverified = files.unverified.iter().filter(|_| !former.is_empty());
    steps.warnings.extend(unverified.map(|why| format!("a former key may still be accepted here: {why}")));
    let files = files.authorising(node, &former)?;
    if files.is_empty() {
        return Ok(Outcome::unchanged("no former key lets root in here"));
    }
    let login = operation::audit::ssh_connection(node)
        .and_then(|connection| root_access::login_fingerprint(node, &connection));
    ensure!(
        login.is_none() || former.iter().all(|key| ssh_keys::fingerprint_of(key) != login),
        "Ansible logs in with a key of a former installation, which is about to be revoked: log in with another key, and run this again"
    );
    if !is_check {
        args.audit.ensure_writable(node)?;
        let deadline = Deadline::after(node, LOCK_TIME);
        let done = steps.attempt(node, "revoke the keys", || {
            // So that `check` recognises a key that a member merges back later.
            let lock = ClusterLock::acquire(node, "sddc-pve-revoked-keys", deadline)?;
            for name in &names {
                revoked_keys::record(
                    node,
                    name,
                    &keys::former(node, std::slice::from_ref(name), &args.root_keys)?,
                )?;
            }
            drop(lock);
            let remaining = authorized_keys::revoke(node, &former, &[], deadline)?.remaining;
            ensure!(
                remaining.is_empty(),
                "a former key still lets root in: remove it from {}",
                remaining.join(" and ")
            );
            Ok(())
        });
        let entry = Entry {
            operation: "revoke_keys".to_owned(),
            duration: steps.elapsed(node),
            ..Entry::about(&args.cluster_name, names.clone())
        };
        args.audit.record_result(node, entry, done, &mut steps.warnings)?;
    }
    Ok(Outcome::changed(format!("former keys of {} leave {}", names.join(", "), files.join(" and "))))
}
