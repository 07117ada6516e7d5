//! `pve_ceph`: has a node get what of Ceph it should have, or the cluster its pools.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::session::Session;
use operation::Operation;
use serde_json::json;

use crate::modules::pve_ceph_plan_info::disks;
use crate::{Change, Request, Step, former};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    if let Some(fault) = args.pools.iter().find_map(formats::ceph::DesiredPool::problem) {
        return Err(Failure::new(fault));
    }
    let osds = disks(&args.osds, "this node")?;
    let mut session = Session::begin(node, args.timeout, is_check, Change::KIND, crate::target)?;
    session.audit = args.audit;
    let own = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own.clone()]);
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let request = Request {
        cluster_name: args.cluster_name,
        own: own.clone(),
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
    let due = session.inspect("check what is missing", |node| crate::due(node, &request))?;
    let lines: Vec<String> = due.iter().map(Step::line).collect();
    let without_disk = || -> anyhow::Result<Vec<String>> {
        let osds = if args.reinstalled { former::look(node, &own)?.without_disk } else { Vec::new() };
        let warning = |id| {
            format!(
                "osd.{id} is on no disk of {own}: put its disk back, or run sddc.pve.ceph -e pve_ceph_replace={id}"
            )
        };
        Ok(osds.into_iter().map(warning).collect())
    };
    if due.is_empty() {
        session.warnings.extend(without_disk()?);
        return Ok(session
            .outcome(session.attached.is_some(), format!("Ceph on {own} is as configured"))
            .with("did", json!([])));
    }
    if is_check {
        return Ok(session.outcome(true, format!("{own} would {}", lines.join(", "))).with("did", lines));
    }
    let result = session.perform(Change::Make(request))?;
    session.warnings.extend(without_disk()?);
    Ok(session.outcome(true, format!("{own} did: {}", lines.join(", "))).with("did", &result["did"]))
}

#[cfg(test)]
mod tests;
