//! Joins with root's password: runs `pvecm add` with the pinned fingerprint and passes the password on standard input.
//!
//! `pvecm add` exits with 0 on every failure and waits for quorum indefinitely. It is therefore killed at the deadline,
//! together with every process that it started, and only the resulting state decides whether the join succeeded.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::Context;
use formats::corosync_conf::{AUTHKEY, by_number};
use host::https::Fingerprint;
use host::pmxcfs::DATABASE;
use host::{Cmd, Node, Output, Progress};
use operation::Run;
use operation::snapshot::Snapshot;
use secrecy::{ExposeSecret, SecretString};
use tools::api::Peer;

use super::expect::PromptResponder;
use super::finish::{self, ApiRestart};
use super::watch::{self, Supervised};
use super::{ApiSecret, LEFTOVER_ENTRY_HINT, Request, backup, database, lock};
use crate::admission::NewNode;

/// How Proxmox VE reports that it could not take a cluster lock (PVE/Cluster.pm, `cfs_lock`).
const LOCK_TIMEOUT_MESSAGE: &str = "got lock request timeout";
const LOCK_TIMEOUT_REMEDY: &str =
    "if a member crashed while it held that lock, run again after the lock expires, which takes 120 s";

/// The parameters of a join through the API, other than the password.
pub(super) struct Options {
    pub secret: ApiSecret,
    pub peer: IpAddr,
    pub fingerprint: Fingerprint,
    pub nodeid: Option<u32>,
    pub votes: Option<u32>,
}

/// Runs `pvecm add` until it exits or the cancellation flag is set.
type PvecmRunner<'a> = dyn FnMut(&Run<'_>, &Arc<AtomicBool>) -> anyhow::Result<Output> + 'a;

impl Options {
    /// Logs in to the member's API.
    pub fn login<'a>(&self, node: &'a Node, password: &SecretString) -> anyhow::Result<Peer<'a>> {
        let secret_kind = if self.secret == ApiSecret::Ticket { "ticket" } else { "password" };
        Peer::login(node, self.peer, self.fingerprint, password, secret_kind)
    }
}

/// Joins through the API. If one of the member's cluster locks is in the way, the error says what to do.
pub(super) fn run(
    run: &mut Run<'_>,
    request: &Request,
    options: &Options,
    password: &SecretString,
    api_restart: ApiRestart,
) -> anyhow::Result<()> {
    join(run, request, options, password, api_restart).map_err(|error| match format!("{error:#}") {
        text if text.contains(LOCK_TIMEOUT_MESSAGE) => anyhow::anyhow!("{text}; {LOCK_TIMEOUT_REMEDY}"),
        _ => error,
    })
}

fn join(
    run: &mut Run<'_>,
    request: &Request,
    options: &Options,
    password: &SecretString,
    api_restart: ApiRestart,
) -> anyhow::Result<()> {
    let name = request.node.clone();
    let links = by_number(&request.links);
    let peer = options.login(run.node, password)?;
    lock::acquire(
        run,
        request,
        &peer,
        &NewNode { name, links, nodeid: options.nodeid, votes: options.votes },
    )?;
    run.set_remote_leftovers(Some(LEFTOVER_ENTRY_HINT));
    add(run, request, api_restart, &mut |run, is_cancelled| {
        run_pvecm_add(run, request, options, password, is_cancelled)
    })?;
    run.step("end this node's turn", |_| {
        // A failure here only delays other nodes, because the lock is also released at the end of the join.
        Ok((
            (),
            lock::release(&peer, &request.node)
                .map_or_else(|error| format!("postponed: {error:#}"), |()| String::new()),
        ))
    })
}

/// Copies the database, runs `pvecm add` through `run_pvecm`, and monitors the join until it is complete.
pub(super) fn add(
    run: &mut Run<'_>,
    request: &Request,
    api_restart: ApiRestart,
    run_pvecm: &mut PvecmRunner<'_>,
) -> anyhow::Result<()> {
    run.step("copy the database", |run| {
        let id = run.id().to_owned();
        let mut snapshot = Snapshot::open(run.node, &id)?.context("the snapshot is missing")?;
        copy_idle_database(run, &mut snapshot)?;
        backup::create_directory(run.node)?;
        Ok(((), "copied while pmxcfs was idle".to_owned()))
    })?;
    let has_used_cluster_files = run.step("pvecm add", |run| {
        run.mark("pvecm", "add")?;
        let output = match watch::supervise(run.node, &request.node, |is_cancelled| {
            run_pvecm(run, is_cancelled)
        }) {
            Ok(Supervised::Finished(output)) => output,
            Ok(Supervised::Stopped) => {
                remove_temporary_directories(run.node)?;
                return Ok((false, "stopped early, because no member could send /etc/pve yet".to_owned()));
            }
            Err(error) => {
                kill_unit_processes(run.node);
                return Err(with_task_log(run, error));
            }
        };
        let message = output.tail().replace('\n', " | ");
        // A missing authkey means that pvecm failed before it configured corosync, so waiting for quorum would be
        // pointless.
        if !run.node.exists(AUTHKEY) {
            anyhow::bail!("pvecm add failed to join the cluster: {message}{}", task_log(run));
        }
        run.mark("api", "restarted")?;
        Ok((database::is_received(run.node, &request.node), message))
    })?;
    // A short wait is enough, because corosync has either had quorum or failed.
    run.step("wait for quorum", |run| {
        let deadline = run.deadline.within(run.node, Duration::from_secs(30));
        let view = finish::wait_until_quorate(run.node, &request.cluster_name, deadline)
            .map_err(|error| with_task_log(run, error))?;
        finish::wait_for_files(run, &request.node)?;
        run.mark(finish::MEMBER_MARK, &request.cluster_name)?;
        Ok(((), format!("config version {}", view.config_version)))
    })?;
    match (has_used_cluster_files && finish::is_complete(run.node, &request.node), api_restart) {
        (false, _) => finish::complete(run, &request.node, api_restart),
        (true, _) if finish::restore_own_files(run, &request.node)? => {
            finish::restart_api(run, &["pveproxy"])
        }
        (true, ApiRestart::Awaited) => finish::wait_for_api(run),
        (true, ApiRestart::Triggered) => Ok(()),
    }
}

/// Runs `pvecm add` and passes it the password, either on standard input or on a terminal. On a terminal, pvecm also
/// prompts for confirmation of the fingerprint.
fn run_pvecm_add(
    run: &Run<'_>,
    request: &Request,
    options: &Options,
    password: &SecretString,
    is_cancelled: &Arc<AtomicBool>,
) -> anyhow::Result<Output> {
    let fingerprint_args = match options.secret {
        ApiSecret::InteractivePassword => Vec::new(),
        _ => vec!["--fingerprint".to_owned(), options.fingerprint.to_string()],
    };
    let args = pvecm_add_args(request, options.peer, &fingerprint_args, options.nodeid, options.votes);
    let cmd = Cmd::new("pvecm", args, run.deadline.remaining(run.node)).cancelled_by(is_cancelled);
    if options.secret != ApiSecret::InteractivePassword {
        let line = SecretString::from(format!("{}\n", password.expose_secret()));
        return Ok(run.node.run(&cmd.stdin(line))?);
    }
    let peer = options.peer.to_string();
    let mut responder = PromptResponder::new(&peer, options.fingerprint, password);
    let output = run.node.run_interactive(&cmd, &mut |terminal_output, is_silent| {
        responder.respond(terminal_output, is_silent)
    })?;
    match responder.abort_reason() {
        Some(reason) => anyhow::bail!("{reason}"),
        None => Ok(output),
    }
}

/// Builds the arguments for `pvecm add`.
pub(super) fn pvecm_add_args(
    request: &Request,
    peer: IpAddr,
    extra_args: &[String],
    nodeid: Option<u32>,
    votes: Option<u32>,
) -> Vec<String> {
    let mut args = vec!["add".to_owned(), peer.to_string()];
    args.extend(extra_args.iter().cloned());
    for link in &request.links {
        args.extend([format!("--link{}", link.number), link.to_option_value()]);
    }
    let mut push_option = |name: &str, value: Option<u32>| {
        args.extend(value.into_iter().flat_map(|value| [name.to_owned(), value.to_string()]));
    };
    push_option("--nodeid", nodeid);
    push_option("--votes", votes);
    args
}

/// Copies the database and its write-ahead log between two writes by pmxcfs. Since pmxcfs keeps running, a copy is only
/// valid if neither file changed while it was made. The shared-memory index is omitted, because SQLite recreates it.
fn copy_idle_database(run: &Run<'_>, snapshot: &mut Snapshot<'_>) -> anyhow::Result<()> {
    let files = &DATABASE[..2];
    let sizes_and_mtimes = || -> Vec<Option<(u64, std::time::SystemTime)>> {
        let metadata_of = |path: &&str| run.node.files().metadata(path).ok();
        files.iter().map(|path| metadata_of(path).map(|meta| (meta.len, meta.modified))).collect()
    };
    run.deadline.wait(run.node, "pmxcfs to be idle for a moment", Duration::from_millis(50), || {
        let before = sizes_and_mtimes();
        snapshot.take(files)?;
        if sizes_and_mtimes() == before {
            Ok(Progress::Done(()))
        } else {
            Ok(Progress::Pending("its database changed while it was being copied".to_owned()))
        }
    })
}

/// Removes the copy of corosync's key that `pvecm add --use_ssh` keeps until it exits (PVE/CLI/pvecm.pm).
fn remove_temporary_directories(node: &Node) -> anyhow::Result<()> {
    const PARENT: &str = "/var/lib/pve-cluster";
    for name in node.list(PARENT)?.iter().filter(|name| name.starts_with(".pvecm_add.tmp.")) {
        node.remove_tree(&format!("{PARENT}/{name}"))?;
    }
    Ok(())
}

/// Kills all other processes in this operation's unit. This is necessary because PVE's worker leaves the process group
/// of the `pvecm` that started it.
pub(super) fn kill_unit_processes(node: &Node) {
    let cgroups = node.read("/proc/self/cgroup").ok().flatten().unwrap_or_default();
    let Some(group) = cgroups.lines().find_map(|line| line.strip_prefix("0::")) else { return };
    if !group.ends_with(operation::UNIT) {
        return;
    }
    let own_pid = node.process_id().to_string();
    let pids = node.read(&format!("/sys/fs/cgroup{group}/cgroup.procs")).ok().flatten().unwrap_or_default();
    let other_pids = pids.lines().filter(|pid| *pid != own_pid).map(str::to_owned);
    let args: Vec<String> = ["-KILL".to_owned()].into_iter().chain(other_pids).collect();
    if args.len() > 1 {
        // The error is ignored, because a process may have exited in the meantime.
        let _ = node.run(&Cmd::new("kill", args, Duration::from_secs(5)));
    }
}

/// Adds the end of PVE's task log to an error. If corosync has exited, that is the cause, and the log adds nothing.
fn with_task_log(run: &Run<'_>, error: anyhow::Error) -> anyhow::Error {
    match task_log(run) {
        log if log.is_empty() || error.is::<watch::Exited>() => error,
        log => error.context(format!("this node did not become a member{log}")),
    }
}

/// Returns the last lines of the log of the latest PVE join task on this node, if that task started during this
/// operation.
fn task_log(run: &Run<'_>) -> String {
    let node = run.node;
    let started = run.started();
    let dir = "/var/log/pve/tasks";
    let mut latest: Option<(u64, String)> = None;
    for subdir in node.list(dir).unwrap_or_default() {
        for upid in node.list(&format!("{dir}/{subdir}")).unwrap_or_default() {
            // The format is `UPID:node:pid:pstart:starttime:type:id:user:`, with hexadecimal numbers.
            let fields: Vec<&str> = upid.split(':').collect();
            let start =
                fields.get(4).and_then(|start| u64::from_str_radix(start, 16).ok()).unwrap_or_default();
            let is_later =
                start >= started && latest.as_ref().is_none_or(|(latest_start, _)| *latest_start < start);
            if fields.get(5) == Some(&"clusterjoin") && is_later {
                latest = Some((start, format!("{dir}/{subdir}/{upid}")));
            }
        }
    }
    let text = latest.and_then(|(_, path)| node.read(&path).ok().flatten()).unwrap_or_default();
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    match lines[lines.len().saturating_sub(5)..].join(" | ") {
        tail if tail.is_empty() => String::new(),
        tail => format!("; last lines of the task log: {tail}"),
    }
}
