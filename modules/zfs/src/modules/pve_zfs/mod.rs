//! `pve_zfs`: gives a node a ZFS pool, and adds the node to the pool's storage.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use anyhow::ensure;
use formats::disk::Disk;
use formats::storages::Storage;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::Steps;
use tools::{disks, names, zpool};

use crate::import::{self, Import, UnsafeToJoin};
use crate::pool::Action;
use crate::request::{Request, inventory_disks};
use crate::{encryption, layout, storage};
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    layout::ensure_possible_name(&args.pool)?;
    args.storage.iter().try_for_each(|id| layout::ensure_valid_name(id))?;
    names::ensure_root(node)?;
    Steps::record(node, |steps| set_up(node, &args, check_mode, steps))
}

fn set_up(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> ModuleResult<Output> {
    let (own_name, timeout) = (names::own_name(node)?, Duration::from_secs(args.timeout));
    let (name, is_import) = (args.pool.as_str(), args.state == State::Imported);
    let mut listed_elsewhere = inventory_disks(args.inventory_disks.as_ref(), args.hosts.as_ref())?;
    let listed = listed_elsewhere.remove(own_name.as_str()).unwrap_or_else(|| args.disks.clone());
    let listed = if is_import { &[] } else { &listed[..] };
    let (raid, ashift) = (args.raid.as_deref(), args.ashift);
    let is_on_pool = |storage: &Storage| storage.zfs_pool().map(zpool::pool_of) == Some(name);
    let has_storage = is_import || observe::storage_list(node)?.used_by(&own_name).any(is_on_pool);
    let pool =
        Request { own_name: &own_name, name, has_storage, listed, listed_elsewhere, raid, ashift, timeout };
    let storage = storage::Request { own_name: &own_name, pool: name, id: args.storage.as_deref() };
    let all_disks = if is_import {
        Vec::new()
    } else {
        steps.attempt(node, "list the disks", || disks::list(node, &own_name, timeout))?
    };
    let candidates = if is_import { Vec::new() } else { disks::candidates(&own_name, &all_disks) };
    let mut notes = Vec::new();
    let planned = plan(node, args, &pool, &storage, &all_disks, &mut notes);
    steps.warnings.extend(notes.iter().map(|note| format!("{own_name}: {note}")));
    let (action, did) = match planned {
        Ok(planned) => planned,
        Err(error) => {
            let refusals: Vec<_> =
                format!("{error:#}").lines().map(|line| format!("{own_name}: {line}")).collect();
            let msg = format!("nothing was changed: pool {name} cannot be set up\n{}", refusals.join("\n"));
            let must_fail = args.fail_on_refuse || is_import && error.is::<UnsafeToJoin>();
            if is_import && !must_fail {
                steps.warnings.extend(
                    refusals.iter().map(|refusal| format!("pool {name} is not imported on {refusal}")),
                );
            }
            let output = Output { candidates, refusals, ..Output::default() };
            return if must_fail {
                Err(Failure::new(msg).returning(output))
            } else {
                Ok(Outcome::unchanged(msg).returning(output))
            };
        }
    };
    let has_pool = !matches!(action, Action::Skip);
    if is_import && !has_pool {
        steps.warnings.push(format!(
            "{own_name} has no pool {name} to import: connect its disks, or create it with sddc.pve.zfs"
        ));
    }
    if !did.is_empty() && !check_mode {
        ensure_writable(node, args)?;
        let mut warnings = Vec::new();
        let result = steps.attempt(node, "apply the changes", || {
            pool.apply(node, &action, &mut warnings)?;
            if is_import { Ok(()) } else { storage.apply(node, Deadline::after(node, timeout)) }
        });
        steps.warnings.extend(warnings);
        let cluster = observe::own_cluster_name(node).unwrap_or_default();
        let entry = Entry {
            operation: "zfs".to_owned(),
            duration: steps.elapsed(node),
            ..Entry::for_cluster(&cluster, did.clone())
        };
        args.audit.record_result(node, entry, result, &mut steps.warnings)?;
    }
    let msg = match (did.is_empty(), has_pool) {
        (false, _) => format!("{own_name}: {}", did.join(", then ")),
        (true, true) => format!("{own_name} has pool {name}"),
        (true, false) => format!("{own_name} has no pool {name}"),
    };
    Ok(Outcome::new(!did.is_empty(), msg).returning(Output {
        did,
        has_pool,
        candidates,
        refusals: Vec::new(),
    }))
}

fn ensure_writable(node: &Node, args: &Args) -> anyhow::Result<()> {
    let has_quorum = args.state == State::Imported
        || observe::shared_conf(node)?.is_none()
        || observe::is_pmxcfs_quorate(node)?;
    ensure!(
        has_quorum,
        "nothing was changed, because the cluster has no quorum: run sddc.pve.recover to find the cause"
    );
    args.audit.ensure_writable(node)
}

/// Returns what happens to the pool, and the descriptions of all changes.
fn plan(
    node: &Node,
    args: &Args,
    pool: &Request<'_>,
    storage: &storage::Request<'_>,
    all_disks: &[Disk],
    notes: &mut Vec<String>,
) -> anyhow::Result<(Action, Vec<String>)> {
    let action = pool.plan(node, all_disks, notes)?;
    let mut did = Vec::from_iter(pool.describe(&action));
    let mut objections = pool.objections(node, &action)?;
    if let Action::Adopt { pool: existing, .. } | Action::Import(Import { pool: existing, .. }) = &action {
        notes.extend(pool.differences(node, existing, all_disks));
    }
    if let Action::Import(import) = &action {
        notes.extend(import.locked_note());
    }
    match (&action, args.state) {
        (Action::Skip, _) => {}
        (_, State::Imported) => {
            notes.extend(import::predecessors(node, pool.name)?);
            notes.extend(encryption::before_join(
                node,
                pool,
                &action,
                args.encrypted.clone().unwrap_or_default(),
            )?);
        }
        (_, State::Present) => {
            let storages = observe::storage_list(node)?;
            let plan = storage.plan(&storages, action.datasets())?;
            did.extend(plan.descriptions());
            objections.extend(encryption::objections(node, pool, &action, &storages, &plan.dataset)?);
            notes.extend(plan.is_disabled.then(|| {
                format!(
                    "storage {0} is disabled and stays so: to enable it, run \"pvesm set {0} --disable 0\"",
                    plan.id
                )
            }));
        }
    }
    ensure!(objections.is_empty() || did.is_empty(), objections.join("\n"));
    notes.extend(objections);
    Ok((action, did))
}

#[cfg(test)]
mod tests;
