//! Applies the planned repairs. Each step is self-contained, so the next run completes an interrupted one.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formation::credential::authorized_keys;
use formats::root_keys;
use host::{Cmd, Deadline, FileMode, Node};
use observe::node_certificate::BAD_KEY;
use operation::cluster_lock::ClusterLock;
use tools::{names, sshd};

use super::{Edit, Plan, Request, inspect, plan};
use crate::trust::member_keys;

const LOCK: &str = "sddc-pve-trust";
/// Maximum number of attempts to run `pvecm updatecerts`. The command can lose a race with other nodes for the shared
/// authorized_keys.
const MAX_ATTEMPTS: u32 = 3;

/// Repairs this node and returns the plan that was applied. The node is inspected again under the cluster lock, because
/// other members also repair the shared files.
pub fn apply(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Plan> {
    let lock = ClusterLock::acquire(node, LOCK, deadline)?;
    let facts = inspect(node, request, deadline)?;
    let repairs = plan(&facts)?;
    for edit in &repairs.edits {
        apply_edit(node, edit)?;
    }
    if !repairs.cloud_init_blocks.is_empty() {
        let keys: Vec<String> = repairs.cloud_init_blocks.iter().map(|block| block.key.clone()).collect();
        authorized_keys::remove_cloud_init_blocks(node, &keys, deadline)?;
        lock.renew();
    }
    if !repairs.key_problems.is_empty() || repairs.certificate_problem.is_some() {
        lock.renew();
        if !node.files().is_symlink(sshd::AUTHORIZED_KEYS) {
            sshd::link_to_shared_keys(node, root_keys::SHARED, &facts.former_keys)?;
        }
        if repairs.certificate_problem.as_ref().is_some_and(|problem| problem.id == BAD_KEY) {
            node.remove(&format!("/etc/pve/nodes/{}/pve-ssl.key", facts.node_name))?;
        }
        update_certificates(node, request, &repairs, &lock, deadline)?;
    }
    member_keys::record_own_key(node, &facts.node_name)?;
    drop(lock);
    if repairs.certificate_problem.is_some() || repairs.api_problem.is_some() {
        reload_api(node, deadline)?;
    }
    Ok(repairs)
}

fn apply_edit(node: &Node, edit: &Edit) -> anyhow::Result<()> {
    let is_world_readable =
        node.files().metadata(&edit.path).is_ok_and(|metadata| metadata.mode & 0o004 != 0);
    let mode = if is_world_readable { FileMode::Public } else { FileMode::Private };
    node.write(&edit.path, &edit.after, mode)?;
    ensure!(
        node.read_bytes(&edit.path)?.as_deref() == Some(&edit.after),
        "{:?} was changed by another process right after it was written: run this again",
        edit.path
    );
    Ok(())
}

/// Runs `pvecm updatecerts` until the problems are gone. The result is checked directly, because the exit code is
/// unreliable.
fn update_certificates(
    node: &Node,
    request: &Request,
    repairs: &Plan,
    lock: &ClusterLock<'_>,
    deadline: Deadline,
) -> anyhow::Result<()> {
    let mut args = vec!["updatecerts"];
    args.extend(repairs.certificate_problem.as_ref().map(|_| "--force"));
    let (mut problems, mut last_output) = (Vec::new(), String::new());
    for _ in 0..MAX_ATTEMPTS {
        let cmd =
            Cmd::new("pvecm", args.iter().copied(), deadline.remaining(node).max(Duration::from_secs(1)));
        last_output = node.run(&cmd)?.tail().replace('\n', " | ");
        lock.renew();
        let current_facts = inspect::inspect_files(node, request)?;
        problems = current_facts.key_problems;
        problems.extend(current_facts.certificate.problem.map(|problem| problem.finding));
        if problems.is_empty() {
            return Ok(());
        }
        if deadline.is_expired(node) {
            break;
        }
    }
    bail!(
        "\"pvecm {}\" did not fix these problems: {}; its output was: {last_output}",
        args.join(" "),
        problems.join("; ")
    )
}

/// Reloads pveproxy and waits until it serves the node's certificate.
fn reload_api(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    let cmd = Cmd::new(
        "systemctl",
        ["reload-or-restart", "pveproxy"],
        deadline.remaining(node).max(Duration::from_secs(1)),
    );
    let output = node.run(&cmd)?;
    let address = names::own_address(node)?;
    observe::wait_for_api(node, address, deadline).map(drop).with_context(|| {
        if output.is_success() {
            "pveproxy was reloaded".to_owned()
        } else {
            format!("pveproxy could not be reloaded: {}", output.tail().replace('\n', " | "))
        }
    })
}
