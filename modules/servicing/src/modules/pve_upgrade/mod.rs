//! `pve_upgrade`: installs the next major release of Proxmox VE on this node.

pub mod spec;
#[cfg(test)]
mod tests;

use ansible_module::{Failure, Module, ModuleResult};
use anyhow::Context;
use anyhow::ensure;
use host::Node;
use module_support::session::Session;
use module_support::{comma_list, settings};
use observe::controller::Controller;
use operation::Operation;
use tools::names;

use crate::maintenance;
use crate::upgrade::install::{self, Request};
use crate::upgrade::releases::{self, Release};
use crate::upgrade::{self, Stage, ceph, checks, finish};
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// The kinds of operation that an upgrade consists of.
const KINDS: [&str; 3] = [Request::KIND, ceph::Request::KIND, maintenance::Request::KIND];

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let release = releases::find(args.to)?;
    let accepted = comma_list::split(&args.accept);
    checks::ensure_known(release, &accepted)?;
    names::ensure_root(node)?;
    // pmxcfs may be down in the middle of an upgrade. In that case the local upgrade record is enough to confirm that
    // this is the right node.
    if let Some(conf) = observe::shared_conf_if_mounted(node).ok().flatten()
        && conf.cluster_name() != Some(&args.cluster_name)
    {
        settings::ensure_member(node, &args.cluster_name)?;
    }
    // If an earlier run left any of these operations unfinished, the session waits for it.
    let unfinished = operation::unfinished(node)?.filter(|journal| KINDS.contains(&journal.kind.as_str()));
    let kind = unfinished.as_ref().map_or(Request::KIND, |journal| &journal.kind);
    let target = |own_name: &str| {
        unfinished.as_ref().map_or_else(|| install::target(own_name), |journal| journal.target.clone())
    };
    let mut session = Session::begin(node, args.timeout, check_mode, kind, target)?;
    session.audit = args.audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own_name.clone()]);
    let stage = session.inspect("read the upgrade stage", upgrade::stage)?;
    let (changed, msg, manual_steps) = match (session.unfinished.take(), args.state) {
        (Some(text), _) => (true, text, Vec::new()),
        (None, State::Finished) => close_node_upgrade(&mut session, release, stage, check_mode)?,
        (None, State::Complete) => complete_cluster_upgrade(&mut session, release, check_mode)?,
        (None, State::Present | State::Resumed) => {
            let is_due = match stage {
                Some(Stage::Installing) => true,
                // The playbook reboots the node next, and the EFI partitions may have changed since the installation.
                Some(Stage::Installed) => session
                    .inspect("check that a disk has the kernel", ensure_kernel_on_disk)
                    .map(|()| false)?,
                Some(Stage::Rebooted) => false,
                None | Some(Stage::Fetching) => {
                    args.state == State::Present
                        && session.inspect("check whether the upgrade can begin", |node| {
                            may_begin(node, &args, check_mode)
                        })?
                }
            };
            if is_due && !check_mode {
                let request =
                    Request { cluster_name: args.cluster_name, own: own_name.clone(), to: args.to, accepted };
                session.perform(request)?;
            }
            let msg = match (is_due, check_mode) {
                (true, true) => format!("{own_name} would be upgraded to Proxmox VE {}", args.to),
                (true, false) => {
                    format!("{own_name} has been upgraded to Proxmox VE {} and must be rebooted", args.to)
                }
                (false, _) => format!("there is nothing to install on {own_name}"),
            };
            (is_due || session.attached.is_some(), msg, Vec::new())
        }
    };
    let stage = session.inspect("read the resulting upgrade stage", upgrade::stage)?;
    let is_controller = session.inspect("identify the controller", Controller::detect)?.is_this_node;
    Ok(session.outcome(changed, msg).returning(Output { stage, left: manual_steps, is_controller }))
}

fn ensure_kernel_on_disk(node: &Node) -> anyhow::Result<()> {
    tools::boot_tool::ensure_a_disk_can_boot(node)
        .context("do not reboot this node. Fix the following problem, then run sddc.pve.upgrade again")
}

/// Returns whether the node needs the upgrade, and fails if the upgrade must not begin now.
fn may_begin(node: &Node, args: &Args, check_mode: bool) -> anyhow::Result<bool> {
    let (own_name, to, release) = (names::own_name(node)?, args.to, releases::find(args.to)?);
    let installed = upgrade::installed(node)?;
    if installed >= to {
        return Ok(false);
    }
    settings::ensure_member(node, &args.cluster_name)?;
    ensure!(
        installed + 1 == to,
        "{own_name} runs Proxmox VE {installed}: upgrade one major release at a time"
    );
    if !check_mode {
        ensure!(
            ceph::oldest_release(node)?.is_none_or(|oldest| oldest >= release.ceph),
            "Ceph must be upgraded to release {} first: use sddc.pve.upgrade, which does this",
            release.ceph
        );
        ensure!(
            maintenance::out_of_service(node)?.contains(&own_name),
            "{own_name} is in service and its guests must be moved away first: use sddc.pve.upgrade, which does this"
        );
    }
    Ok(true)
}

type StateResult = Result<(bool, String, Vec<String>), Failure<Output>>;

fn close_node_upgrade(
    session: &mut Session<'_, Output>,
    release: &Release,
    stage: Option<Stage>,
    check_mode: bool,
) -> StateResult {
    let timeout = session.timeout();
    let manual_steps = session.inspect("list the remaining manual steps", |node| {
        upgrade::ensure_not_in_progress(node)?;
        finish::manual_steps_on_node(node, release, timeout)
    })?;
    if !check_mode {
        session.inspect("close the upgrade", finish::close)?;
    }
    Ok((stage.is_some(), format!("manual steps remaining: {}", manual_steps.len()), manual_steps))
}

fn complete_cluster_upgrade(
    session: &mut Session<'_, Output>,
    release: &Release,
    check_mode: bool,
) -> StateResult {
    let deadline = session.deadline();
    let mut manual_steps = Vec::new();
    if !check_mode {
        manual_steps.extend(session.inspect("wait for HA to convert its groups", |node| {
            finish::wait_for_rules(node, release, deadline)
        })?);
    }
    manual_steps.extend(
        session.inspect("list the remaining manual steps", |node| {
            finish::manual_steps_in_cluster(node, release)
        })?,
    );
    Ok((false, format!("the cluster runs Proxmox VE {}", release.major), manual_steps))
}
