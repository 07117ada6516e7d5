//! Completes a join once the node is a quorate member: obtains a certificate from the cluster's CA, sets up root's keys
//! as PVE does, and restarts the API with the new certificate. These are also the steps that remain when a join is
//! interrupted late.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::SHARED_CONF;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use observe::node_certificate::CA_REMEDY;
use operation::Run;
use operation::snapshot::Snapshot;
use tools::{names, services};

use super::{database, root_keys, watch};
use crate::guests::{local_config, staging};

/// Maximum number of attempts to run `pvecm updatecerts`. The command can lose a race with other nodes on
/// /etc/pve/priv/authorized_keys, and then leaves the member without a certificate.
const CERTIFICATE_ATTEMPTS: u32 = 3;
/// The units that are restarted once the node is a member. Only pveproxy serves the certificate.
pub(super) const API_UNITS: [&str; 2] = ["pvedaemon", "pveproxy"];
/// Timeout for commands that only trigger an action and return without waiting for it to complete.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts";
const ROOT_CA: &str = "/etc/pve/pve-root-ca.pem";
const PROXY_PID: &str = "/run/pveproxy/pveproxy.pid";

/// The journal mark for a node that has been a quorate member during this join. From then on it has the cluster's
/// database, and other members depend on it.
pub(super) const MEMBER_MARK: &str = "member";

/// Whether the join waits for the API to restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApiRestart {
    /// The join waits until the restart has finished.
    Awaited,
    /// The join only triggers the restart. Other nodes can join in the meantime, and `pve_cluster_validate` checks the
    /// result.
    Triggered,
}

/// Returns whether a member has imported its guests and has the files that the last step of PVE's own join creates.
pub fn is_complete(node: &Node, name: &str) -> bool {
    let node_dir = format!("/etc/pve/nodes/{name}");
    // updatecerts writes the certificate first and the known hosts last (`updatecerts_and_ssh`). PVE 7 has no per-node
    // ssh_known_hosts, so only the certificate is checked there.
    let others_have_known_hosts = node
        .list("/etc/pve/nodes")
        .unwrap_or_default()
        .iter()
        .any(|other| other != name && node.exists(&format!("/etc/pve/nodes/{other}/ssh_known_hosts")));
    node.files().metadata(&format!("{node_dir}/pve-ssl.pem")).is_ok_and(|metadata| metadata.len > 0)
        && !staging::is_pending(node)
        && (!others_have_known_hosts || node.exists(&format!("{node_dir}/ssh_known_hosts")))
}

/// Waits until this node is a quorate member and has the cluster's files.
pub(super) fn wait_for_membership(run: &mut Run<'_>, cluster_name: &str, name: &str) -> anyhow::Result<()> {
    run.step("wait for quorum", |run| {
        let view = wait_until_quorate(run.node, cluster_name, run.deadline)?;
        let other_nodes = wait_for_files(run, name)?;
        run.mark(MEMBER_MARK, cluster_name)?;
        Ok((
            (),
            format!(
                "config version {}, received the files of {}",
                view.config_version,
                other_nodes.join(", ")
            ),
        ))
    })?;
    root_keys::unblock(run)
}

/// Waits until corosync and pmxcfs have quorum. corosync must already have been started.
pub(super) fn wait_until_quorate(
    node: &Node,
    cluster_name: &str,
    deadline: Deadline,
) -> anyhow::Result<observe::ClusterView> {
    watch::while_running(node, deadline, |short_deadline| {
        observe::wait_until_quorate(node, cluster_name, &[], short_deadline)
    })
}

/// Waits until /etc/pve has the cluster's files, and returns the other nodes in it. Until then, nothing may be written
/// to /etc/pve: see [`database`].
pub(super) fn wait_for_files(run: &Run<'_>, own_name: &str) -> anyhow::Result<Vec<String>> {
    let node = run.node;
    // Only a database that this join has created may be discarded.
    let mut may_discard = run.mark_value("snapshot").is_some() && run.mark_value(MEMBER_MARK).is_none();
    // `pvecm add` may have been stopped at any point. pveproxy's own `pvecm updatecerts` is given time to create the CA,
    // because it would otherwise write into the mount point.
    let sign_of_change = if run.mark_value("pvecm").is_some() { database::NODES_DIR } else { ROOT_CA };
    run.deadline.wait(node, "the cluster's files to appear in /etc/pve", Duration::from_millis(100), || {
        if !node.exists(SHARED_CONF) {
            return Ok(Progress::Pending(format!("{SHARED_CONF} is missing")));
        }
        // This is checked first, because the cluster's database may arrive at any moment.
        let is_changed = node.exists(sign_of_change);
        if !database::is_received(node, own_name) {
            if is_changed && std::mem::take(&mut may_discard) {
                database::discard(run)?;
            }
            return Ok(Progress::Pending(format!(
                "the members are missing from {}: on a member, read \"journalctl -u pve-cluster\"",
                database::NODES_DIR
            )));
        }
        if !node.exists(ROOT_CA) {
            return Ok(Progress::Pending(format!(
                "{ROOT_CA} is missing; if the members lack it too, {CA_REMEDY}"
            )));
        }
        let mut other_nodes = node.list(database::NODES_DIR)?;
        other_nodes.retain(|name| name != own_name);
        Ok(Progress::Done(other_nodes))
    })
}

/// Imports the member's guests, creates its certificate and keys, and restarts the API with the new certificate.
pub(super) fn complete(run: &mut Run<'_>, name: &str, api_restart: ApiRestart) -> anyhow::Result<()> {
    staging::import(run)?;
    let known_hosts = linked_known_hosts(run.node)?;
    // pvedaemon does not serve a certificate, so it can be reloaded before there is one. If that fails, it is retried
    // along with pveproxy.
    run.mark("api", "restarted")?;
    let is_pvedaemon_reloaded = trigger_reload(run.node, "pvedaemon").is_ok();
    run.step("pvecm updatecerts --force", |run| {
        let mut last_output = String::new();
        for attempt in 1..=CERTIFICATE_ATTEMPTS {
            observe::wait_until_writable(run.node, run.deadline)?;
            if attempt > 1 {
                remove_empty_key(run.node, name)?;
            }
            let cmd = Cmd::new("pvecm", ["updatecerts", "--force"], run.deadline.remaining(run.node));
            let output = run.node.run(&cmd)?;
            last_output = output.tail().replace('\n', " | ");
            if is_complete(run.node, name) && output.is_success() {
                return Ok(((), format!("attempt {attempt}: {last_output}")));
            }
        }
        ensure!(
            is_complete(run.node, name),
            "this node still has no certificate from the cluster's CA after {CERTIFICATE_ATTEMPTS} runs of \"pvecm \
             updatecerts --force\": {last_output}"
        );
        Ok(((), last_output))
    })?;
    if let Some(text) = known_hosts {
        // PVE removes its symlink (`ssh_unmerge_known_hosts`), so the known hosts become a local file again.
        run.node.remove(KNOWN_HOSTS)?;
        run.node.write(KNOWN_HOSTS, text.as_bytes(), FileMode::Public)?;
    }
    restore_own_files(run, name)?;
    let units = if is_pvedaemon_reloaded { &API_UNITS[1..] } else { &API_UNITS };
    trigger_restart(run, units)?;
    match api_restart {
        ApiRestart::Awaited => wait_for_api(run),
        ApiRestart::Triggered => Ok(()),
    }
}

/// Removes a key that an interrupted `pvecm updatecerts` has left empty. Even with `--force`, the command never replaces
/// an existing key (PVE/Cluster/Setup.pm, `gen_pve_ssl_key`).
fn remove_empty_key(node: &Node, name: &str) -> anyhow::Result<()> {
    let path = format!("/etc/pve/nodes/{name}/pve-ssl.key");
    if node.files().metadata(&path).is_ok_and(|metadata| metadata.len == 0) {
        node.remove(&path)?;
    }
    Ok(())
}

/// Restores the node's own files from the snapshot. Returns whether this changed the API's certificate.
pub(super) fn restore_own_files(run: &mut Run<'_>, name: &str) -> anyhow::Result<bool> {
    let Some(snapshot) = Snapshot::open(run.node, run.id())? else { return Ok(false) };
    let mut files = Vec::new();
    for path in local_config::own_files(name) {
        files.extend(snapshot.content(&path)?.map(|content| (path, content)));
    }
    if files.is_empty() {
        return Ok(false);
    }
    run.step("put this node's own files back", |run| {
        observe::wait_until_writable(run.node, run.deadline)?;
        // pmxcfs determines the mode of these files.
        for (path, content) in &files {
            run.node.write(path, content, FileMode::Private)?;
        }
        let paths: Vec<&str> = files.iter().map(|(path, _)| path.as_str()).collect();
        Ok((paths.iter().any(|path| path.ends_with(".pem")), paths.join(", ")))
    })
}

fn trigger_restart(run: &mut Run<'_>, units: &[&str]) -> anyhow::Result<()> {
    run.step("begin to restart the API", |run| {
        // A failure is only a warning: the node is a member, and validation checks which certificate the API serves.
        for error in units.iter().filter_map(|unit| trigger_reload(run.node, unit).err()) {
            run.warn(format!("the API may not have been restarted: {error:#}"));
        }
        let worker_error = retire_workers(run.node)
            .err()
            .map(|error| format!(" | cannot stop the old pveproxy workers: {error:#}"));
        Ok(((), units.join(", ") + &worker_error.unwrap_or_default()))
    })
}

/// Tells the workers of a restarting pveproxy to finish their connections and accept no new ones.
///
/// pveproxy would do this itself five seconds after its restart (PVE/Daemon.pm, `$terminate_old_workers`), but until
/// then the workers would occasionally serve the old certificate. New connections queue at the socket.
fn retire_workers(node: &Node) -> anyhow::Result<()> {
    let Some(pid) = node.read(PROXY_PID)? else { return Ok(()) };
    let output = node.run(&Cmd::new(
        "pkill",
        ["--parent", pid.trim(), "--full", "^pveproxy worker"],
        COMMAND_TIMEOUT,
    ))?;
    // Exit code 1 means that no process matched (pkill(1)).
    ensure!(matches!(output.code, Some(0 | 1)), "{}", output.tail());
    Ok(())
}

/// Triggers the restart of an API daemon without waiting for it.
///
/// A running daemon is signalled directly. A reload through systemd would load all of the API's Perl code again just to
/// send this signal (PVE/Daemon.pm, `$reload_daemon`), and would not reload pveproxy until pvedaemon is done.
fn trigger_reload(node: &Node, unit: &str) -> anyhow::Result<()> {
    if services::query(node, &[unit], COMMAND_TIMEOUT)?[unit].is_active() {
        // systemd 247 in PVE 7 does not have `--kill-whom`. Later versions accept this option as an abbreviation of it.
        services::systemctl(node, &["kill", "--signal=HUP", "--kill-who=main", unit], COMMAND_TIMEOUT)
    } else {
        services::systemctl(node, &["reload-or-restart", "--no-block", unit], COMMAND_TIMEOUT)
    }
}

/// Restarts the API and waits until it serves the certificate that is in /etc/pve.
pub(super) fn restart_api(run: &mut Run<'_>, units: &[&str]) -> anyhow::Result<()> {
    let reload_error = run.step("restart the API", |run| {
        run.mark("api", "restarted")?;
        let args = std::iter::once("reload-or-restart").chain(units.iter().copied());
        let output = run.node.run(&Cmd::new("systemctl", args, run.deadline.remaining(run.node)))?;
        // Only the certificate that is eventually served matters, and the API may have recovered from a failed reload
        // by then.
        let reload_error = (!output.is_success()).then(|| output.tail().replace('\n', " | "));
        Ok((reload_error.clone(), reload_error.unwrap_or_else(|| units.join(", "))))
    })?;
    wait_for_api(run)
        .with_context(|| reload_error.unwrap_or_else(|| "pvedaemon and pveproxy were restarted".to_owned()))
}

/// Waits until the API serves the certificate that is in /etc/pve.
pub(super) fn wait_for_api(run: &mut Run<'_>) -> anyhow::Result<()> {
    run.step("wait for the API", |run| {
        let address = names::own_address(run.node)?;
        Ok(((), observe::wait_for_api(run.node, address, run.deadline)?.to_string()))
    })
}

/// Returns the known hosts if their file is a symlink into pmxcfs, as older PVE versions set it up.
fn linked_known_hosts(node: &Node) -> anyhow::Result<Option<String>> {
    if !node.files().is_symlink(KNOWN_HOSTS) {
        return Ok(None);
    }
    node.read("/etc/pve/priv/known_hosts")
        .map(|text| Some(text.unwrap_or_default()))
        .context("cannot read the cluster's known hosts")
}
