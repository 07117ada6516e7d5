//! `pve_ceph`: creates the missing Ceph components on a node, and the pools of the cluster.

pub mod spec;

use ansible_module::{Failure, Module, ModuleResult};
use host::Node;
use module_support::session::Session;
use operation::Operation;
use tools::ceph;

use crate::modules::pve_ceph_plan_info::disks;
use crate::{Change, Request, Service, Step, keys, reinstall};
use spec::{Args, Output};

/// The specification and entry point of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    if let Some(problem) = args.pools.iter().find_map(formats::ceph::DesiredPool::problem) {
        return Err(Failure::new(problem));
    }
    let osds = disks(&args.osds, "this node")?;
    let mut session = Session::begin(node, args.timeout, check_mode, Change::KIND, crate::target)?;
    session.audit = args.audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own_name.clone()]);
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message));
    }
    let request = Request {
        cluster_name: args.cluster_name,
        own: own_name.clone(),
        repository: args.repository,
        version: args.version,
        network: args.network,
        cluster_network: args.cluster_network,
        reinstalled: args.reinstalled,
        services: args.services,
        osds,
        replaces: args.replaces,
        pools: args.pools,
        filesystem: args.filesystem,
    };
    let pending =
        session.inspect("determine the missing components", |node| crate::pending_steps(node, &request))?;
    if pending.contains(&Step::Service(Service::Mon))
        && !args.ignore.iter().any(|id| id == "ceph-staged-keys")
    {
        let problem = session.inspect("check for a key migration", |node| {
            Ok(keys::new_monitor_problem(&own_name, &ceph::local_daemons(node)?, &keys::staged(node)?))
        })?;
        if let Some(problem) = problem {
            return Err(session
                .refusal("nothing was changed", &[format!("{problem}: {}", keys::FINISH_MIGRATION_HINT)]));
        }
    }
    let step_names: Vec<String> = pending.iter().map(Step::name).collect();
    let restore_warnings = || -> anyhow::Result<Vec<String>> {
        Ok(if args.reinstalled {
            reinstall::missing_daemons(node, &own_name)?.warnings(&own_name)
        } else {
            Vec::new()
        })
    };
    if pending.is_empty() {
        session.warnings.extend(restore_warnings()?);
        return Ok(session
            .outcome(
                session.attached.is_some(),
                format!("Ceph on {own_name} is already configured as requested"),
            )
            .returning(Output { did: Vec::new() }));
    }
    if check_mode {
        let storages = pending.iter().filter_map(|step| match step {
            Step::Pool(pool) if pool.storage => Some(format!(", add storage {}", pool.name)),
            Step::Filesystem(name) => Some(format!(", add storage {name} and mount it on /mnt/pve/{name}")),
            _ => None,
        });
        return Ok(session
            .outcome(
                true,
                format!("{own_name} would {}{}", step_names.join(", "), storages.collect::<String>()),
            )
            .returning(Output { did: step_names }));
    }
    let result = session.perform(Change::Create(request))?;
    session.warnings.extend(restore_warnings()?);
    // Which daemons can be restored is known only once the packages are installed.
    let did = result.completed;
    Ok(session
        .outcome(true, format!("completed on {own_name}: {}", did.join(", ")))
        .returning(Output { did }))
}

#[cfg(test)]
mod tests;
