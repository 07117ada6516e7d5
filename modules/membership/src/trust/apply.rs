//! Repairs what was planned. Each step is whole in itself, so a run that is cut off is taken up by the next.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::root_keys;
use host::{Cmd, Deadline, FileMode, Node};
use observe::node_certificate::BAD_KEY;
use operation::cluster_lock::ClusterLock;
use tools::{names, sshd};

use super::{Edit, Plan, Request, look, plan};
use crate::credential::authorized_keys;

const LOCK: &str = "sddc-pve-trust";
/// PVE's run loses races on the shared authorized_keys with other nodes.
const TRIES: u32 = 3;

/// Looks again under the cluster's lock, since other members repair the shared files too, and does what is to be done;
/// returns that.
pub fn apply(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Plan> {
    let lock = ClusterLock::acquire(node, LOCK, deadline)?;
    let facts = look(node, request, deadline)?;
    let todo = plan(&facts)?;
    for edit in &todo.edits {
        write(node, edit)?;
    }
    if !todo.refusals.is_empty() {
        let keys: Vec<String> = todo.refusals.iter().map(|refusal| refusal.key.clone()).collect();
        authorized_keys::drop_refusals(node, &keys, deadline)?;
        lock.renew();
    }
    if !todo.keys.is_empty() || todo.certificate.is_some() {
        lock.renew();
        if !node.path(sshd::AUTHORIZED_KEYS).is_symlink() {
            sshd::link_to_shared_keys(node, root_keys::SHARED, &facts.former_keys)?;
        }
        if todo.certificate.as_ref().is_some_and(|fault| fault.id == BAD_KEY) {
            node.remove(&format!("/etc/pve/nodes/{}/pve-ssl.key", facts.own))?;
        }
        update_certificates(node, request, &todo, &lock, deadline)?;
    }
    drop(lock);
    if todo.certificate.is_some() || todo.api.is_some() {
        reload_api(node, deadline)?;
    }
    Ok(todo)
}

fn write(node: &Node, edit: &Edit) -> anyhow::Result<()> {
    let is_for_all =
        std::fs::metadata(node.path(&edit.path)).is_ok_and(|found| found.permissions().mode() & 0o004 != 0);
    let mode = if is_for_all { FileMode::Public } else { FileMode::Private };
    node.write(&edit.path, &edit.after, mode)?;
    ensure!(
        node.read_bytes(&edit.path)?.as_deref() == Some(&edit.after),
        "{:?} was written and holds something else now: somebody else writes it; run this again",
        edit.path
    );
    Ok(())
}

/// Runs PVE's own set-up until what it should repair is repaired: its exit code proves nothing.
fn update_certificates(
    node: &Node,
    request: &Request,
    todo: &Plan,
    lock: &ClusterLock<'_>,
    deadline: Deadline,
) -> anyhow::Result<()> {
    let mut args = vec!["updatecerts"];
    args.extend(todo.certificate.as_ref().map(|_| "--force"));
    let (mut left, mut message) = (Vec::new(), String::new());
    for _ in 0..TRIES {
        let cmd = Cmd::new("pvecm", args.iter().copied(), deadline.remaining(node).max(Duration::from_secs(1)));
        message = node.run(&cmd)?.tail().replace('\n', " | ");
        lock.renew();
        let observed = look::look_at_files(node, request)?;
        left = observed.key_faults;
        left.extend(observed.certificate.problem.map(|fault| fault.finding));
        if left.is_empty() {
            return Ok(());
        }
        if deadline.is_expired(node) {
            break;
        }
    }
    bail!("\"pvecm {}\" did not repair it: {}; it said: {message}", args.join(" "), left.join("; "))
}

/// Proven by the certificate that it shows afterwards.
fn reload_api(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    let cmd = Cmd::new(
        "systemctl",
        ["reload-or-restart", "pveproxy"],
        deadline.remaining(node).max(Duration::from_secs(1)),
    );
    let output = node.run(&cmd)?;
    let address = names::own_address(node)?;
    observe::wait_for_api(node, address, deadline).map(drop).with_context(|| match output.is_success() {
        true => "pveproxy was reloaded".to_owned(),
        false => format!("pveproxy could not be reloaded: {}", output.tail().replace('\n', " | ")),
    })
}
