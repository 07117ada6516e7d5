//! Runs the tasks that API calls start. From a shell, a task runs in the foreground. Under the daemon, it runs in a
//! separate process that survives a restart of the daemon.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, ExitCode, Stdio};

use serde::{Deserialize, Serialize};

use super::{ApiError, Caller, Params, create, join, lock, qemu, network};
use crate::ceph;
use crate::host::Host;
use crate::tasks::Task;

/// The task that a worker is to run. It is passed on standard input because it may contain a password.
#[derive(Clone, Serialize, Deserialize)]
pub struct Work {
    pub kind: String,
    pub id: String,
    pub user: String,
    pub params: Params,
}

/// Runs the task in the foreground or starts a worker for it, and returns its UPID.
pub fn start(host: &Host, caller: &Caller, work: Work) -> Result<String, ApiError> {
    if caller.is_interactive {
        return Ok(run(host, &work, true, None)?);
    }
    let failed = |error: std::io::Error| ApiError::die(format!("starting worker failed: {error}\n"));
    let program = std::env::current_exe().map_err(failed)?;
    let mut command = Command::new(program);
    command.arg("task-worker").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.spawn().map_err(failed)?;
    let text = serde_json::to_vec(&work).map_err(|error| failed(error.into()))?;
    if let Some(mut pipe) = child.stdin.take() {
        pipe.write_all(&text).map_err(failed)?;
    }
    let mut line = String::new();
    if let Some(pipe) = child.stdout.take() {
        BufReader::new(pipe).read_line(&mut line).map_err(failed)?;
    }
    // Reap the worker whenever it exits.
    std::thread::spawn(move || child.wait());
    Ok(line.trim_end().to_owned())
}

/// The entry point of the `pve-lab task-worker` process.
pub fn run_from_stdin(host: &Host) -> ExitCode {
    let mut text = Vec::new();
    let work = std::io::stdin().read_to_end(&mut text).ok().and_then(|_| serde_json::from_slice(&text).ok());
    let Some(work) = work else { return ExitCode::from(2) };
    let announce = |upid: &str| {
        println!("{upid}");
        let _ = std::io::stdout().flush();
    };
    match run(host, &work, false, Some(&announce)) {
        Ok(_) => ExitCode::SUCCESS,
        Err(_) => ExitCode::from(1),
    }
}

fn run(
    host: &Host,
    work: &Work,
    is_interactive: bool,
    announce: Option<&dyn Fn(&str)>,
) -> std::io::Result<String> {
    let task = Task::start(host, &work.kind, &work.id, &work.user, is_interactive)?;
    let upid = task.upid.to_string();
    if let Some(announce) = announce {
        announce(&upid);
    }
    let result = match work.kind.as_str() {
        kind if kind.starts_with("ceph") => ceph::run(host, &task, kind, &work.params),
        kind if kind.starts_with("qm") => qemu::run(host, &task, kind, &work.params),
        "srvreload" => network::reload(host, &task),
        kind => lock::with_local_lock(host, || {
            let outcome = match kind {
                "clustercreate" => create::run(host, &task, &work.params),
                "clusterjoin" => join::run(host, &task, &work.params),
                other => Err(format!("no such worker '{other}'")),
            };
            outcome.map_err(ApiError::die)
        }),
    };
    task.finish(result.map_err(|error| error.message));
    Ok(upid)
}
