//! `pve_upgrade`: installs the next major release of Proxmox VE on this node.

pub mod spec;
#[cfg(test)]
mod tests;

use ansible_module::{Failure, Module, Outcome};
use anyhow::ensure;
use host::Node;
use module_support::session::Session;
use module_support::{comma_list, settings};
use operation::Operation;
use tools::names;

use crate::maintenance;
use crate::upgrade::install::{self, Request};
use crate::upgrade::releases::{self, Release};
use crate::upgrade::{self, Stage, ceph, checks, finish};
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// The operations of a run of the upgrade.
const KINDS: [&str; 3] = [Request::KIND, ceph::Request::KIND, maintenance::Request::KIND];

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let release = releases::find(args.to)?;
    let accepted = comma_list::split(&args.accept);
    checks::ensure_known(release, &accepted)?;
    names::ensure_root(node)?;
    // While pmxcfs is down in the middle of an upgrade, the node's own record says that it is the right one.
    if let Some(conf) = observe::shared_conf_if_mounted(node).ok().flatten()
        && conf.cluster_name() != Some(&args.cluster_name)
    {
        settings::ensure_member(node, &args.cluster_name)?;
    }
    // Whichever of them an earlier run has left is waited for.
    let earlier = operation::unfinished(node)?.filter(|journal| KINDS.contains(&journal.kind.as_str()));
    let kind = earlier.as_ref().map_or(Request::KIND, |journal| &journal.kind);
    let target = |own: &str| earlier.as_ref().map_or_else(|| install::target(own), |it| it.target.clone());
    let mut session = Session::begin(node, args.timeout, is_check, kind, target)?;
    session.audit = args.audit;
    let own = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own.clone()]);
    let stage = session.inspect("look at the upgrade", upgrade::stage)?;
    let (changed, msg, left) = match (session.unfinished.take(), args.state) {
        (Some(text), _) => (true, text, Vec::new()),
        (None, State::Finished) => close(&mut session, release, stage, is_check)?,
        (None, State::Complete) => complete(&mut session, release, is_check)?,
        (None, State::Present | State::Resumed) => {
            let is_due = match stage {
                Some(Stage::Installing) => true,
                Some(Stage::Installed | Stage::Rebooted) => false,
                None | Some(Stage::Fetching) => {
                    args.state == State::Present
                        && session.inspect("look at the node", |node| may_begin(node, &args, is_check))?
                }
            };
            if is_due && !is_check {
                let request =
                    Request { cluster_name: args.cluster_name, own: own.clone(), to: args.to, accepted };
                session.perform(request)?;
            }
            let msg = match (is_due, is_check) {
                (true, true) => format!("{own} would get Proxmox VE {}", args.to),
                (true, false) => format!("{own} has Proxmox VE {}, and must be rebooted", args.to),
                (false, _) => format!("{own} has nothing to install"),
            };
            (is_due || session.attached.is_some(), msg, Vec::new())
        }
    };
    let stage = session.inspect("look at the result", upgrade::stage)?;
    Ok(session.outcome(changed, msg).with("stage", stage).with("left", left))
}

/// Whether the node lacks the release; an error where it must not get it now.
fn may_begin(node: &Node, args: &Args, is_check: bool) -> anyhow::Result<bool> {
    let (own, to, release) = (names::own_name(node)?, args.to, releases::find(args.to)?);
    let installed = upgrade::installed(node)?;
    if installed >= to {
        return Ok(false);
    }
    settings::ensure_member(node, &args.cluster_name)?;
    ensure!(installed + 1 == to, "{own} has Proxmox VE {installed}: one major release at a time");
    if !is_check {
        ensure!(
            ceph::oldest(node)?.is_none_or(|oldest| oldest >= release.ceph),
            "Ceph must have release {} first, as sddc.pve.upgrade does it",
            release.ceph
        );
        ensure!(
            maintenance::out_of_service(node)?.contains(&own),
            "{own} is in service: its guests must leave first, as sddc.pve.upgrade does it"
        );
    }
    Ok(true)
}

type Ended = Result<(bool, String, Vec<String>), Failure>;

fn close(session: &mut Session<'_>, release: &Release, stage: Option<Stage>, is_check: bool) -> Ended {
    let limit = session.timeout();
    let left = session.inspect("list what is left", |node| {
        upgrade::ensure_not_under_way(node)?;
        finish::left_on_node(node, release, limit)
    })?;
    if !is_check {
        session.inspect("close the upgrade", finish::close)?;
    }
    Ok((stage.is_some(), format!("{} things are left to see to", left.len()), left))
}

fn complete(session: &mut Session<'_>, release: &Release, is_check: bool) -> Ended {
    let deadline = session.deadline();
    if !is_check {
        session.inspect("wait for high availability", |node| finish::wait_for_rules(node, release, deadline))?;
    }
    let left = session.inspect("list what is left", |node| finish::left_in_cluster(node, release))?;
    Ok((false, format!("the cluster has Proxmox VE {}", release.major), left))
}
