//! Replaces the keys that Ceph calls insecure (CVE-2025-30156), in the three steps of Proxmox's manual ("Migrate Cephx Keys"). Proxmox's
//! own program does the work. It ends with 0 also where it did nothing, and its words change: what counts is what Ceph shows afterwards.

mod look;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::ensure;
use host::{Cmd, Node, Output};
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::ceph;

use super::did::Did;
use look::Keys;
pub(super) use look::{JOURNAL, staged};

/// Of pve-manager.
const PROGRAM: &str = "/usr/share/pve-manager/migrations/pve-cephx-rotate-service-keys";
/// The manual wants this one; earlier ones lack options.
const MANAGER: &str = "pve-manager>=9.2.19";
/// After SIGTERM it takes its locks and flags back. Killed, it leaves them for hours.
const GRACE: Duration = Duration::from_secs(120);

const REMOUNT: &str = "mount CephFS with its new key where it was busy";
const BUSY: &str = "a CephFS is busy, and still mounted with the old key: eject its ISOs from VMs, and run pve_ceph_keys=clients again";

/// A step, in their order.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// The keys that only the cluster itself uses. No client notices.
    #[default]
    Daemons,
    /// New keys for Proxmox VE's storages, beside the old ones.
    Clients,
    /// The old keys of clients end.
    ClientsRefreshed,
}

/// What is wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// Which step.
    pub step: Step,
}

/// What a step has to do now.
#[derive(Debug, Default)]
pub struct Plan {
    /// In words; empty where it is done.
    pub lines: Vec<String>,
    /// What prevents it.
    pub faults: Vec<String>,
    /// What a person has to do next.
    pub next: Vec<String>,
    options: Vec<&'static str>,
}

/// What the operation is about.
pub fn target(own: &str) -> String {
    format!("the keys of Ceph, from {own}")
}

/// Looks at the keys, and at what would prevent their change. Proxmox's own preview is not asked for: it takes a lock, and may write.
pub fn plan(node: &Node, step: Step) -> anyhow::Result<Plan> {
    ensure!(ceph::is_used(node)?, "this cluster has no Ceph: leave pve_ceph_keys out to set it up");
    let Some(keys) = Keys::look(node)? else {
        let fault = "its monitors know no newer keys. They need Ceph 19.2.6 or 20.2.4: run sddc.pve.update, and restart all daemons";
        return Ok(Plan { faults: vec![fault.to_owned()], ..Plan::default() });
    };
    let mut plan = decide(&keys, step);
    if !plan.lines.is_empty() {
        if !node.exists(PROGRAM) || !tools::packages::missing(node, &[MANAGER.to_owned()])?.is_empty() {
            plan.faults.push(format!("Proxmox's program for it needs {MANAGER}: run sddc.pve.update"));
        }
        // What an interrupted run has stopped, only that program can start again.
        if !keys.is_interrupted {
            plan.faults.extend(ceph::risks(node)?.iter().map(|risk| format!("Ceph is not healthy: {risk}")));
        }
        plan.faults.extend(ceph::bulk_restarts(node)?);
    }
    Ok(plan)
}

fn decide(keys: &Keys, step: Step) -> Plan {
    let mut plan = Plan { next: next(keys), ..Plan::default() };
    let mut add = |option: &'static str, line: String| {
        plan.options.push(option);
        plan.lines.push(line);
    };
    let mut fault = None;
    match step {
        Step::Daemons if keys.are_daemons_due() => {
            add(
                "--rotate-cluster-keys",
                "replace the keys of Ceph's daemons, and restart its monitors in turn".to_owned(),
            );
        }
        Step::Daemons => {}
        _ if keys.has_old_daemons => fault = Some("the daemons go first: pve_ceph_keys=daemons".to_owned()),
        Step::Clients if !keys.of_storages.is_empty() => {
            let line = format!("give {} a new key beside the old one", keys.of_storages.join(", "));
            add("--rotate-all-storage-keys", line);
            plan.options.push("--rotate-admin-key");
        }
        Step::Clients if keys.has_stale_mounts => {
            add("--rotate-all-storage-keys", REMOUNT.to_owned());
        }
        Step::Clients => {}
        Step::ClientsRefreshed if !keys.of_storages.is_empty() => {
            let names = keys.of_storages.join(", ");
            fault = Some(format!("{names} has no new key yet: pve_ceph_keys=clients goes first"));
        }
        Step::ClientsRefreshed if keys.has_stale_mounts => fault = Some(BUSY.to_owned()),
        Step::ClientsRefreshed => {
            // The program fails where there is nothing to confirm.
            if !keys.unconfirmed.is_empty() {
                add(
                    "--confirm-all-clients-refreshed",
                    format!("end the old key of {}", keys.unconfirmed.join(", ")),
                );
            }
            if keys.allows_old && keys.of_others.is_empty() && keys.orphans.is_empty() {
                add("--restrict-ciphers", "let no key of the old type in any more".to_owned());
            }
        }
    }
    plan.faults.extend(fault);
    plan
}

fn next(keys: &Keys) -> Vec<String> {
    let text = if keys.are_daemons_due() {
        "Next: pve_ceph_keys=daemons.".to_owned()
    } else if !keys.of_storages.is_empty() {
        "Next: pve_ceph_keys=clients, once all clients can use new keys. Containers and CephFS need a running kernel 7.0.".to_owned()
    } else if !keys.unconfirmed.is_empty() {
        "Next: migrate each VM on Ceph, stop and start each container, and give the new key to clients elsewhere. Only then: \
         pve_ceph_keys=clients-refreshed, which locks out each client that still has the old key."
            .to_owned()
    } else if !keys.of_others.is_empty() {
        format!(
            "No storage of this cluster uses {}, so their old keys stay. Replace them as Ceph's manual says; then \
             pve_ceph_keys=clients-refreshed ends the old type.",
            keys.of_others.join(", ")
        )
    } else if keys.allows_old {
        "Next: pve_ceph_keys=clients-refreshed ends the old type of keys.".to_owned()
    } else {
        "All keys are new. Archives of sddc.pve.backup from before have the old ones: make a new one."
            .to_owned()
    };
    let orphans = keys.orphans.iter().map(|name| {
        format!("An encrypted OSD that no longer exists has left an old key. Before the last step, remove it: \"ceph auth rm {name}\".")
    });
    keys.has_stale_mounts
        .then(|| format!("First: {BUSY}."))
        .into_iter()
        .chain(orphans)
        .chain([text])
        .collect()
}

/// Does the step. The program goes on by itself with what an earlier run of it has left.
pub(super) fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let (mut did, due) = (Did::default(), plan(run.node, request.step)?);
    ensure!(due.faults.is_empty(), "{}", due.faults.join("; "));
    if !due.lines.is_empty() {
        did.step(run, due.lines.join(", "), |run| {
            let args = ["--apply", "--assume-yes"].into_iter().chain(due.options.iter().copied());
            let output = run.node.run(&Cmd::new(PROGRAM, args, run.deadline.remaining(run.node)).grace(GRACE))?;
            ensure!(
                output.is_success(),
                "Proxmox's program stops: {}. Settle that, and run this again",
                reason(&output)
            );
            let mut left = plan(run.node, request.step)?.lines;
            // The program leaves a busy mount alone, and `next` says so.
            left.retain(|line| line != REMOUNT);
            ensure!(left.is_empty(), "Proxmox's program did not {}: {}", left.join(", "), reason(&output));
            Ok(String::new())
        })?;
    }
    Ok(did.into_result())
}

/// It prints all on standard output: a reason begins with `FAIL:`, and its details follow.
fn reason(output: &Output) -> String {
    let lines: Vec<&str> = output.stdout.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    match lines.iter().position(|line| line.starts_with("FAIL:")) {
        Some(first) => lines[first..].iter().take(12).copied().collect::<Vec<_>>().join(" | "),
        None => super::last_lines(output),
    }
}
