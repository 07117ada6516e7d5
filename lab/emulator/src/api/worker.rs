//! Runs the tasks that API calls start. From a shell, a task runs in the foreground. Under the daemon, it runs in a
//! separate process that survives a restart of the daemon.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, ExitCode, Stdio};

use serde::{Deserialize, Serialize};

use super::{ApiError, Caller, Params, create, join, lock, network, qemu, zfs};
use crate::ceph;
use crate::host::Host;
use crate::tasks::Task;

/// The task that a worker is to run. It is passed on standard input because it may contain a password.
#[derive(Clone, Serialize, Deserialize)]
pub struct TaskRequest {
    pub kind: String,
    pub id: String,
    pub user: String,
    pub params: Params,
}

/// Runs the task in the foreground or starts a worker for it, and returns its UPID.
pub fn start(host: &Host, caller: &Caller, task_request: TaskRequest) -> Result<String, ApiError> {
    if caller.is_interactive {
        return Ok(run(host, &task_request, true, None)?);
    }
    let to_api_error = |error: std::io::Error| ApiError::die(format!("starting worker failed: {error}\n"));
    let program = std::env::current_exe().map_err(to_api_error)?;
    let mut command = Command::new(program);
    command.arg("task-worker").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.spawn().map_err(to_api_error)?;
    let text = serde_json::to_vec(&task_request).map_err(|error| to_api_error(error.into()))?;
    if let Some(mut pipe) = child.stdin.take() {
        pipe.write_all(&text).map_err(to_api_error)?;
    }
    let mut line = String::new();
    if let Some(pipe) = child.stdout.take() {
        BufReader::new(pipe).read_line(&mut line).map_err(to_api_error)?;
    }
    // Reap the worker whenever it exits.
    std::thread::spawn(move || child.wait());
    Ok(line.trim_end().to_owned())
}

/// The entry point of the `pve-lab task-worker` process.
pub fn run_from_stdin(host: &Host) -> ExitCode {
    let mut text = Vec::new();
    let task_request =
        std::io::stdin().read_to_end(&mut text).ok().and_then(|_| serde_json::from_slice(&text).ok());
    let Some(task_request) = task_request else { return ExitCode::from(2) };
    let announce = |upid: &str| {
        println!("{upid}");
        let _ = std::io::stdout().flush();
    };
    match run(host, &task_request, false, Some(&announce)) {
        Ok(_) => ExitCode::SUCCESS,
        Err(_) => ExitCode::from(1),
    }
}

fn run(
    host: &Host,
    task_request: &TaskRequest,
    is_interactive: bool,
    announce: Option<&dyn Fn(&str)>,
) -> std::io::Result<String> {
    let task = Task::start(host, &task_request.kind, &task_request.id, &task_request.user, is_interactive)?;
    let upid = task.upid.to_string();
    if let Some(announce) = announce {
        announce(&upid);
    }
    let result = match task_request.kind.as_str() {
        kind if kind.starts_with("ceph") => ceph::run(host, &task, kind, &task_request.params),
        kind if kind.starts_with("qm") => qemu::run(host, &task, kind, &task_request.params),
        "zfscreate" => zfs::run_create(host, &task_request.params),
        "srvreload" => network::reload(host, &task),
        kind => lock::with_local_lock(host, || {
            let outcome = match kind {
                "clustercreate" => create::run(host, &task, &task_request.params),
                "clusterjoin" => join::run(host, &task, &task_request.params),
                other => Err(format!("no such worker '{other}'")),
            };
            outcome.map_err(ApiError::die)
        }),
    };
    task.finish(result.map_err(|error| error.message));
    Ok(upid)
}
