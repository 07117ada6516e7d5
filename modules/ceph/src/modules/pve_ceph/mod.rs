//! `pve_ceph`: creates the missing Ceph components on a node, and the pools of the cluster.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::session::Session;
use operation::Operation;
use serde_json::json;

use crate::modules::pve_ceph_plan_info::disks;
use crate::{Change, Request, Step, reinstall};
use spec::Args;

/// The specification and entry point of the module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> Result<Outcome, Failure> {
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
    let step_names: Vec<String> = pending.iter().map(Step::name).collect();
    let missing_disk_warnings = || -> anyhow::Result<Vec<String>> {
        let osds = if args.reinstalled {
            reinstall::missing_daemons(node, &own_name)?.without_disk
        } else {
            Vec::new()
        };
        let warning = |id| {
            format!(
                "osd.{id} was not found on any disk of {own_name}: put its disk back, or run sddc.pve.ceph -e \
                 pve_ceph_replace={id}"
            )
        };
        Ok(osds.into_iter().map(warning).collect())
    };
    if pending.is_empty() {
        session.warnings.extend(missing_disk_warnings()?);
        return Ok(session
            .outcome(
                session.attached.is_some(),
                format!("Ceph on {own_name} is already configured as requested"),
            )
            .with("did", json!([])));
    }
    if check_mode {
        return Ok(session
            .outcome(true, format!("{own_name} would {}", step_names.join(", ")))
            .with("did", step_names));
    }
    let result = session.perform(Change::Create(request))?;
    session.warnings.extend(missing_disk_warnings()?);
    Ok(session
        .outcome(true, format!("completed on {own_name}: {}", step_names.join(", ")))
        .with("did", &result["did"]))
}

#[cfg(test)]
mod tests;
