//! `pve_upgrade_info`: how far this node is on the way to a major release, and what prevents its upgrade.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use shell::steps::Steps;
use shell::{commas, settings};
use tools::names;

use crate::maintenance::{self, RELEASE_FORECAST};
use crate::upgrade::checks::{self, Question};
use crate::upgrade::{self, Stage, ceph, releases};
use spec::Args;

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| shell::needs::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = look(node, args, &mut steps);
    steps.close(node, ended)
}

fn look(node: &Node, args: Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    let release = releases::find(args.to)?;
    let accepted = commas::split(&args.accept);
    checks::ensure_known(release, &accepted)?;
    settings::ensure_member(node, &args.cluster_name)?;
    let (own, stage) = (names::own_name(node)?, upgrade::stage(node)?);
    let is_begun = stage.is_some_and(|stage| stage != Stage::Fetching);
    let is_due = !is_begun && upgrade::installed(node)? < args.to;
    // Its guests come back when it has the new release.
    let ignore = [args.ignore, vec![RELEASE_FORECAST.to_owned()]].concat();
    let leaving = maintenance::Request {
        own: own.clone(),
        shut_down: args.shutdown,
        local_disks: args.local_disks,
        brings_home: args.bring_home,
        ignore,
        ..maintenance::Request::default()
    };
    let limit = Duration::from_secs(args.timeout);
    let asked = Question { release, accepted: &accepted, nodes: &args.nodes, leaving: &leaving, limit };
    let found = if is_due { steps.attempt(node, "check", || checks::look(node, asked))? } else { Vec::new() };
    let msg = match (is_due, is_begun) {
        (true, _) => format!("{own} lacks Proxmox VE {}", args.to),
        (_, true) => format!("the upgrade of {own} is not finished"),
        _ => format!("{own} has Proxmox VE {}", args.to),
    };
    Ok(Outcome::unchanged(msg)
        .with("is_due", is_due)
        .with("stage", stage)
        .with("is_in_maintenance", maintenance::out_of_service(node)?.contains(&own))
        .with("ceph_daemons", tools::ceph::here(node)?)
        .with("ceph_release", if is_due { ceph::oldest(node)? } else { None })
        .with("checks", found))
}
