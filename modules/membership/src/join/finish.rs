//! What makes a quorate member complete: its certificate of the cluster's CA, root's keys as PVE sets them up,
//! the API restarted with the new certificate. Also what a join leaves undone when it dies late.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::SHARED_CONF;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use operation::Run;
use operation::snapshot::Snapshot;
use tools::{names, services};

use super::{logins, watch};
use crate::belongings;
use crate::guests::staging;

/// How often PVE's certificate run is repeated: it loses races on /etc/pve/priv/authorized_keys with the other
/// nodes, and then leaves a member without certificate.
const CERTIFICATE_TRIES: u32 = 3;
/// What is restarted once the node is a member: the second one shows the certificate.
pub(super) const UNITS: [&str; 2] = ["pvedaemon", "pveproxy"];
/// systemd takes a job that nobody waits for at once.
const QUEUED: Duration = Duration::from_secs(30);
const KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts";
const AUTHORITY: &str = "/etc/pve/pve-root-ca.pem";
const PROXY_PID: &str = "/run/pveproxy/pveproxy.pid";

/// Mark of a node that has been a quorate member in this join: its database is the cluster's, and others count on it.
pub(super) const MEMBER: &str = "member";

/// How far the API's restart belongs to the join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    /// To its end.
    Awaited,
    /// To its beginning: others may join meanwhile, and validation sees how it ended.
    Begun,
}

/// Whether a member has its guests, and what the last step of PVE's own join leaves behind.
pub fn is_complete(node: &Node, name: &str) -> bool {
    let own = format!("/etc/pve/nodes/{name}");
    // updatecerts writes the certificate first and the known hosts last (`updatecerts_and_ssh`); PVE 7 knows no
    // ssh_known_hosts of a node, so there only the certificate counts.
    let has_others = node
        .list("/etc/pve/nodes")
        .unwrap_or_default()
        .iter()
        .any(|other| other != name && node.exists(&format!("/etc/pve/nodes/{other}/ssh_known_hosts")));
    node.exists(&format!("{own}/pve-ssl.pem"))
        && !staging::is_pending(node)
        && (!has_others || node.exists(&format!("{own}/ssh_known_hosts")))
}

/// Waits until this node is a quorate member and has the cluster's files.
pub(super) fn wait_for_membership(run: &mut Run<'_>, cluster_name: &str, name: &str) -> anyhow::Result<()> {
    run.step("wait for quorum", |run| {
        let view = wait_until_quorate(run.node, cluster_name, run.deadline)?;
        let others = wait_for_files(run, name)?;
        run.mark(MEMBER, cluster_name)?;
        Ok(((), format!("config version {}, files of {}", view.config_version, others.join(", "))))
    })?;
    logins::let_in(run)
}

/// Waits until corosync, which has been started, and pmxcfs have quorum.
pub(super) fn wait_until_quorate(
    node: &Node,
    cluster_name: &str,
    deadline: Deadline,
) -> anyhow::Result<observe::ClusterView> {
    watch::while_running(node, deadline, |soon| observe::wait_until_quorate(node, cluster_name, &[], soon))
}

fn wait_for_files(run: &Run<'_>, own: &str) -> anyhow::Result<Vec<String>> {
    let node = run.node;
    run.deadline.wait(node, "/etc/pve to show the cluster's files", Duration::from_millis(100), || {
        // Nodes that join together may have quorum among themselves for a moment, with corosync.conf and nothing else.
        if let Some(lacking) = [SHARED_CONF, AUTHORITY].into_iter().find(|path| !node.exists(path)) {
            return Ok(Progress::Pending(format!("no {lacking}")));
        }
        let mut others = node.list("/etc/pve/nodes")?;
        others.retain(|name| name != own);
        match others.is_empty() {
            true => Ok(Progress::Pending("no other node in /etc/pve/nodes".to_owned())),
            false => Ok(Progress::Done(others)),
        }
    })
}

/// Gives the member its guests, certificate and keys, and the API the new certificate.
pub(super) fn complete(run: &mut Run<'_>, name: &str, api: Api) -> anyhow::Result<()> {
    staging::import(run)?;
    let known_hosts = linked_known_hosts(run.node)?;
    // It shows no certificate, so it need not wait for one. Refused, it is asked again with the proxy.
    run.mark("api", "restarted")?;
    let is_begun = begin_reload(run.node, "pvedaemon").is_ok();
    run.step("pvecm updatecerts --force", |run| {
        let mut last = String::new();
        for attempt in 1..=CERTIFICATE_TRIES {
            observe::wait_until_writable(run.node, run.deadline)?;
            let cmd = Cmd::new("pvecm", ["updatecerts", "--force"], run.deadline.remaining(run.node));
            let output = run.node.run(&cmd)?;
            last = output.tail().replace('\n', " | ");
            if is_complete(run.node, name) && output.is_success() {
                return Ok(((), format!("attempt {attempt}: {last}")));
            }
        }
        ensure!(
            is_complete(run.node, name),
            "this node has no certificate of the cluster after {CERTIFICATE_TRIES} runs of \"pvecm updatecerts \
             --force\": {last}"
        );
        Ok(((), last))
    })?;
    if let Some(text) = known_hosts {
        // PVE takes its link out of the way (`ssh_unmerge_known_hosts`): the list belongs to this node again.
        run.node.remove(KNOWN_HOSTS)?;
        run.node.write(KNOWN_HOSTS, text.as_bytes(), FileMode::Public)?;
    }
    put_back(run, name)?;
    let units = if is_begun { &UNITS[1..] } else { &UNITS };
    match api {
        Api::Awaited => restart_api(run, units),
        Api::Begun => begin_restart(run, units),
    }
}

/// Gives the member the files again that were its own. Returns whether the API has another certificate by that.
pub(super) fn put_back(run: &mut Run<'_>, name: &str) -> anyhow::Result<bool> {
    let Some(snapshot) = Snapshot::open(run.node, run.id())? else { return Ok(false) };
    let mut files = Vec::new();
    for path in belongings::own_files(name) {
        files.extend(snapshot.content(&path)?.map(|content| (path, content)));
    }
    if files.is_empty() {
        return Ok(false);
    }
    run.step("put this node's own files back", |run| {
        observe::wait_until_writable(run.node, run.deadline)?;
        // pmxcfs gives them their mode.
        files
            .iter()
            .try_for_each(|(path, content)| run.node.write(path, content, FileMode::Private).map(drop))?;
        let paths: Vec<&str> = files.iter().map(|(path, _)| path.as_str()).collect();
        Ok((paths.iter().any(|path| path.ends_with(".pem")), paths.join(", ")))
    })
}

fn begin_restart(run: &mut Run<'_>, units: &[&str]) -> anyhow::Result<()> {
    run.step("begin to restart the API", |run| {
        // The node is a member, and validation looks at what the API serves.
        for error in units.iter().filter_map(|unit| begin_reload(run.node, unit).err()) {
            run.warn(format!("the API may not have been restarted: {error:#}"));
        }
        let late = retire_workers(run.node).err().map(|error| format!(" | its old workers stay: {error:#}"));
        Ok(((), units.join(", ") + &late.unwrap_or_default()))
    })
}

/// Tells the workers of a pveproxy that restarts to finish their connections and take no more. It would do that itself five seconds
/// after its restart (PVE/Daemon.pm, `$terminate_old_workers`), and until then they show the former certificate now and then. New
/// connections wait at its socket.
fn retire_workers(node: &Node) -> anyhow::Result<()> {
    let Some(pid) = node.read(PROXY_PID)? else { return Ok(()) };
    let output =
        node.run(&Cmd::new("pkill", ["--parent", pid.trim(), "--full", "^pveproxy worker"], QUEUED))?;
    // With 1 there was none (pkill(1)).
    ensure!(matches!(output.code, Some(0 | 1)), "{}", output.tail());
    Ok(())
}

/// Has a daemon of the API restart, and does not wait for it. To reload one that runs, systemd would load all of the API's Perl once
/// more only to send this signal (PVE/Daemon.pm, `$reload_daemon`), and for pveproxy only after pvedaemon.
fn begin_reload(node: &Node, unit: &str) -> anyhow::Result<()> {
    match services::query(node, &[unit], QUEUED)?[unit].is_active() {
        // systemd 247 of PVE 7 has no `--kill-whom`; later ones take this as short for it.
        true => services::systemctl(node, &["kill", "--signal=HUP", "--kill-who=main", unit], QUEUED),
        false => services::systemctl(node, &["reload-or-restart", "--no-block", unit], QUEUED),
    }
}

/// Restarts the API and waits until it serves the certificate that is in /etc/pve.
pub(super) fn restart_api(run: &mut Run<'_>, units: &[&str]) -> anyhow::Result<()> {
    let complaint = run.step("restart the API", |run| {
        run.mark("api", "restarted")?;
        let args = std::iter::once("reload-or-restart").chain(units.iter().copied());
        let output = run.node.run(&Cmd::new("systemctl", args, run.deadline.remaining(run.node)))?;
        // What counts is which certificate is served in the end, and a failed reload may be over by then.
        let complaint = (!output.is_success()).then(|| output.tail().replace('\n', " | "));
        Ok((complaint.clone(), complaint.unwrap_or_else(|| units.join(", "))))
    })?;
    wait_for_api(run)
        .with_context(|| complaint.unwrap_or_else(|| "pvedaemon and pveproxy were restarted".to_owned()))
}

/// Waits until the API serves the certificate that is in /etc/pve.
pub(super) fn wait_for_api(run: &mut Run<'_>) -> anyhow::Result<()> {
    run.step("wait for the API", |run| {
        let address = names::own_address(run.node)?;
        Ok(((), observe::wait_for_api(run.node, address, run.deadline)?.to_string()))
    })
}

/// The known hosts where they are a link into pmxcfs, as older versions made it.
fn linked_known_hosts(node: &Node) -> anyhow::Result<Option<String>> {
    let is_link = std::fs::symlink_metadata(node.path(KNOWN_HOSTS)).is_ok_and(|meta| meta.is_symlink());
    if !is_link {
        return Ok(None);
    }
    node.read("/etc/pve/priv/known_hosts")
        .map(|text| Some(text.unwrap_or_default()))
        .context("cannot read the cluster's known hosts")
}
