//! Replaces the keys that Ceph reports as insecure (CVE-2025-30156), in the three steps of the Proxmox VE manual
//! ("Migrate Cephx Keys").
//!
//! The Proxmox migration tool does the work. It exits with 0 even if it did nothing, and its messages change between
//! versions, so success is determined from the state of Ceph afterwards.

mod state;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::ensure;
use host::{Cmd, Node, Output};
use operation::Run;
use serde::{Deserialize, Serialize};
use tools::ceph;

use super::step_log::StepLog;
use state::Keys;
pub(super) use state::{JOURNAL, staged};

/// The migration tool, which is part of pve-manager.
const MIGRATION_TOOL: &str = "/usr/share/pve-manager/migrations/pve-cephx-rotate-service-keys";
/// The pve-manager version that the manual requires. Earlier versions lack some options.
const REQUIRED_PACKAGE: &str = "pve-manager>=9.2.19";
/// Time allowed after SIGTERM for the tool to release its locks and clear its flags. If the tool is killed, the locks
/// and flags remain for hours.
const GRACE_PERIOD: Duration = Duration::from_secs(120);
/// The option with which monitors keep a client's old key valid beside the new one. A monitor that does not know it
/// revokes the old key as soon as the new one is used (PVE/Ceph/KeyMigration.pm, `GRACE_OPTION`).
const BOTH_KEYS_OPTION: &str = "mon_auth_client_pending_key_auto_promote";

/// The remedy for [`new_monitor_problem`].
pub(crate) const FINISH_MIGRATION_HINT: &str =
    "first refresh the clients, then run sddc.pve.ceph -e pve_ceph_keys=clients-refreshed";
const REMOUNT_ACTION: &str = "mount CephFS with its new key where it was busy";
const BUSY_MOUNT_MESSAGE: &str = "a CephFS is busy and still mounted with the old key: eject its ISOs from all VMs, then run again with \
     pve_ceph_keys=clients";

/// The steps of the migration, in order.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// Replaces the keys that only the Ceph cluster itself uses. Clients are not affected.
    #[default]
    Daemons,
    /// Adds new keys for the Proxmox VE storages, while the old ones remain valid.
    Clients,
    /// Revokes the old client keys.
    ClientsRefreshed,
}

/// The parameters of a key migration step.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// The name of this node.
    pub own: String,
    /// The step to run.
    pub step: Step,
}

/// The work that remains for a step.
#[derive(Debug, Default)]
pub struct Plan {
    /// Descriptions of the remaining actions. Empty if the step is complete.
    pub actions: Vec<String>,
    /// The reasons why the step cannot run.
    pub problems: Vec<String>,
    /// Instructions that tell the administrator what to do next.
    pub next_instructions: Vec<String>,
    options: Vec<&'static str>,
}

/// Returns the journal target of the operation.
pub fn target(own_name: &str) -> String {
    format!("the keys of Ceph, from {own_name}")
}

/// Returns the reason why a node with these daemons must not get a monitor (Proxmox VE manual, "Migrate Cephx Keys").
pub(crate) fn new_monitor_problem(name: &str, daemons: &[String], staged_keys: &[String]) -> Option<String> {
    let has_monitor = daemons.iter().any(|daemon| daemon.starts_with("mon."));
    (!has_monitor && !staged_keys.is_empty()).then(|| {
        format!("{name} would get a monitor while {} has both an old and a new key", staged_keys.join(", "))
    })
}

/// Returns whether a monitor with this node's Ceph version would revoke an old key that clients may still use.
pub(crate) fn monitor_would_revoke_keys(node: &Node) -> anyhow::Result<bool> {
    if staged(node)?.is_empty() {
        return Ok(false);
    }
    let args = ["--conf", ceph::CONF, "--show-config-value", BOTH_KEYS_OPTION];
    Ok(!node.run(&Cmd::new("ceph-conf", args, super::COMMAND_TIMEOUT))?.is_success())
}

/// Inspects the keys and checks whether the step can run. The migration tool's dry run is not used, because it
/// takes a lock and may make changes.
pub fn plan(node: &Node, step: Step) -> anyhow::Result<Plan> {
    ensure!(
        ceph::is_used(node)?,
        "Ceph is not set up on this cluster: run without pve_ceph_keys to set it up"
    );
    let Some(keys) = Keys::read(node)? else {
        let problem = "the monitors do not support the new key type. They need Ceph 19.2.6 or 20.2.4: run sddc.pve.update, \
             then restart all Ceph daemons";
        return Ok(Plan { problems: vec![problem.to_owned()], ..Plan::default() });
    };
    let mut plan = decide(&keys, step);
    if !plan.actions.is_empty() {
        if !node.exists(MIGRATION_TOOL)
            || !tools::packages::missing(node, &[REQUIRED_PACKAGE.to_owned()])?.is_empty()
        {
            plan.problems
                .push(format!("the Proxmox migration tool needs {REQUIRED_PACKAGE}: run sddc.pve.update"));
        }
        // Skip the health check after an interruption, because only the tool can restart the daemons that it stopped.
        if !keys.is_interrupted {
            plan.problems
                .extend(ceph::risks(node)?.iter().map(|risk| format!("Ceph is not healthy: {risk}")));
        }
        plan.problems.extend(ceph::bulk_restarts(node)?);
    }
    Ok(plan)
}

fn decide(keys: &Keys, step: Step) -> Plan {
    let mut plan = Plan { next_instructions: next_instructions(keys), ..Plan::default() };
    let mut add_action = |option: &'static str, action: String| {
        plan.options.push(option);
        plan.actions.push(action);
    };
    let mut problem = None;
    match step {
        Step::Daemons if keys.needs_daemon_step() => {
            add_action(
                "--rotate-cluster-keys",
                "replace the keys of Ceph's daemons, and restart its monitors in turn".to_owned(),
            );
        }
        Step::Daemons => {}
        _ if keys.has_old_daemon_keys => {
            problem =
                Some("the daemon keys must be replaced first: run with pve_ceph_keys=daemons".to_owned())
        }
        Step::Clients if !keys.storage_users.is_empty() => {
            let action = format!("give {} a new key beside the old one", keys.storage_users.join(", "));
            add_action("--rotate-all-storage-keys", action);
            plan.options.push("--rotate-admin-key");
        }
        Step::Clients if keys.has_stale_mounts => {
            add_action("--rotate-all-storage-keys", REMOUNT_ACTION.to_owned());
        }
        Step::Clients => {}
        Step::ClientsRefreshed if !keys.storage_users.is_empty() => {
            let names = keys.storage_users.join(", ");
            problem =
                Some(format!("there is no new key for {names} yet: run with pve_ceph_keys=clients first"));
        }
        Step::ClientsRefreshed if keys.has_stale_mounts => problem = Some(BUSY_MOUNT_MESSAGE.to_owned()),
        Step::ClientsRefreshed => {
            // The tool fails if there is nothing to confirm.
            if !keys.unconfirmed.is_empty() {
                add_action(
                    "--confirm-all-clients-refreshed",
                    format!("end the old key of {}", keys.unconfirmed.join(", ")),
                );
            }
            if keys.allows_old_key_type && keys.other_clients.is_empty() && keys.orphans.is_empty() {
                add_action("--restrict-ciphers", "let no key of the old type in any more".to_owned());
            }
        }
    }
    plan.problems.extend(problem);
    plan
}

fn next_instructions(keys: &Keys) -> Vec<String> {
    let next_step = if keys.needs_daemon_step() {
        "Next: pve_ceph_keys=daemons.".to_owned()
    } else if !keys.storage_users.is_empty() {
        "Next: pve_ceph_keys=clients, once all clients support the new keys. Containers and CephFS require the node \
         to run kernel 7.0.".to_owned()
    } else if !keys.unconfirmed.is_empty() {
        "Next: migrate each VM on Ceph, stop and start each container, and give the new key to external clients. \
         Only then run with pve_ceph_keys=clients-refreshed, which locks out every client that still uses the old \
         key."
            .to_owned()
    } else if !keys.other_clients.is_empty() {
        format!(
            "No storage in this cluster uses {}, so their old keys were not replaced. Replace them as described in \
             the Ceph manual, then run with pve_ceph_keys=clients-refreshed to disable the old key type.",
            keys.other_clients.join(", ")
        )
    } else if keys.allows_old_key_type {
        "Next: pve_ceph_keys=clients-refreshed, which disables the old key type.".to_owned()
    } else {
        "All keys have been replaced. Earlier archives from sddc.pve.backup contain the old keys, so create a new \
         backup."
            .to_owned()
    };
    let orphans = keys.orphans.iter().map(|name| {
        format!("An encrypted OSD that no longer exists has left an old key behind. Remove it before the last step with \
             \"ceph auth rm {name}\".")
    });
    keys.has_stale_mounts
        .then(|| format!("First: {BUSY_MOUNT_MESSAGE}."))
        .into_iter()
        .chain(orphans)
        .chain([next_step])
        .collect()
}

/// Runs the step. The migration tool automatically resumes any unfinished work from an earlier run.
pub(super) fn execute(run: &mut Run<'_>, request: &Request) -> anyhow::Result<StepLog> {
    let (mut log, pending) = (StepLog::default(), plan(run.node, request.step)?);
    ensure!(pending.problems.is_empty(), "{}", pending.problems.join("; "));
    if !pending.actions.is_empty() {
        log.step(run, pending.actions.join(", "), |run| {
            let args = ["--apply", "--assume-yes"].into_iter().chain(pending.options.iter().copied());
            let output = run
                .node
                .run(&Cmd::new(MIGRATION_TOOL, args, run.deadline.remaining(run.node)).grace(GRACE_PERIOD))?;
            ensure!(
                output.is_success(),
                "the Proxmox migration tool failed: {}. Fix the cause, then run this step again",
                failure_reason(&output)
            );
            let mut remaining = plan(run.node, request.step)?.actions;
            // The tool skips a busy mount, which `next_instructions` reports.
            remaining.retain(|action| action != REMOUNT_ACTION);
            ensure!(
                remaining.is_empty(),
                "the Proxmox migration tool did not {}: {}",
                remaining.join(", "),
                failure_reason(&output)
            );
            Ok(String::new())
        })?;
    }
    Ok(log)
}

/// Extracts the reason for a failure. The tool prints everything on standard output: the reason starts with `FAIL:` and
/// is followed by its details.
fn failure_reason(output: &Output) -> String {
    let lines: Vec<&str> = output.stdout.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    match lines.iter().position(|line| line.starts_with("FAIL:")) {
        Some(first) => lines[first..].iter().take(12).copied().collect::<Vec<_>>().join(" | "),
        None => super::last_lines(output),
    }
}
