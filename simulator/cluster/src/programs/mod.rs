//! The programs of a simulated node. A command that is not modelled is a violation, so that it cannot go unnoticed.
//!
//! A program runs in the process of its caller, so it is killed together with it.

mod access;
mod archives;
pub mod certificates;
mod corosync_tools;
mod guests;
pub mod pvecm;
pub mod pvecm_add;
pub mod shell;
pub mod ssh;
pub mod sshd;
mod system;
mod systemctl;

use std::io;
use std::time::Duration;

use ::programs::commands::{self, Streams};
use host::{Cmd, Host, Output, PromptResponder, RunError};

use crate::node::install::is_program;
use crate::process::Process;

/// How long it takes to start a program.
const START_TIME: Duration = Duration::from_millis(5);
/// Programs that the product looks for, but that a simulated node does not have.
const NOT_INSTALLED: [&str; 8] =
    ["ip6tables", "ip6tables-save", "ipset", "iptables", "iptables-save", "nft", "ping", "zfs"];

/// The result of a modelled command. `None` means that the command is not modelled.
type Ran = io::Result<Option<Output>>;

pub fn run(process: &Process, cmd: &Cmd) -> Result<Output, RunError> {
    run_model(process, cmd, |process| dispatch(process, cmd))
}

/// Runs a program on a terminal.
pub fn run_interactive(
    process: &Process,
    cmd: &Cmd,
    responder: &mut PromptResponder<'_>,
) -> Result<Output, RunError> {
    run_model(process, cmd, |process| {
        if cmd.line().starts_with("pvecm add ") {
            pvecm_add::run_on_terminal(process, cmd, responder).map(Some)
        } else {
            Ok(None)
        }
    })
}

fn run_model(process: &Process, cmd: &Cmd, model: impl FnOnce(&Process) -> Ran) -> Result<Output, RunError> {
    let not_found = || RunError::NotFound { program: cmd.program.clone() };
    if NOT_INSTALLED.contains(&cmd.program.as_str()) {
        return Err(not_found());
    }
    let deadline = process.monotonic().saturating_add(cmd.timeout);
    let program_deadline = Some(process.program_deadline.map_or(deadline, |outer| outer.min(deadline)));
    match process.pause(START_TIME).and_then(|()| model(&Process { program_deadline, ..process.clone() })) {
        Ok(Some(output)) => Ok(output),
        Ok(None) => {
            process
                .simulation
                .world()
                .violate(format!("the simulator does not model the command {:?}", cmd.line()));
            Err(not_found())
        }
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() })
        }
        Err(error) => Ok(output(255, "", &error.to_string())),
    }
}

fn dispatch(process: &Process, cmd: &Cmd) -> Ran {
    let args: Vec<_> = cmd.args.iter().map(String::as_str).collect();
    if let Some(output) = access::run(process, &cmd.program, &args, cmd.input())? {
        return Ok(Some(output));
    }
    match cmd.program.as_str() {
        "base64" | "tar" => archives::run(process, &cmd.program, &args, cmd.input()),
        "find" if matches!(args[..], ["-H" | "-L", ..]) => archives::run(process, "find", &args, ""),
        "corosync-cfgtool" | "corosync-cmapctl" | "corosync-cpgtool" | "corosync-quorumtool" => {
            corosync_tools::run(process, &cmd.program, &args)
        }
        "openssl" => certificates::openssl(process, &args, cmd.input()),
        "pvecm" if args.first() == Some(&"add") => pvecm_add::run(process, cmd).map(Some),
        "pvecm" => pvecm::run(process, &args),
        "ssh" => ssh::run(process, cmd, &args),
        "pct" | "pvesm" | "qm" => guests::run(process, &cmd.program, &args),
        "systemctl" => systemctl::run(process, cmd, &args),
        "systemd-run" => systemctl::run_transient(process, &args),
        path if path.starts_with('/') && is_program(process.text(path)) => {
            Ok(Some(run_subcommand(process, &cmd.args, cmd.input())))
        }
        program => system::run(process, program, &args),
    }
}

/// Runs a subcommand of the product's program.
pub fn run_subcommand(process: &Process, args: &[String], input: &str) -> Output {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    let streams = Streams { input: &mut input.as_bytes(), output: &mut stdout, errors: &mut stderr };
    let code = commands::run(&process.as_node(), args, streams).unwrap_or(2);
    let result = output(code.into(), &String::from_utf8_lossy(&stdout), &String::from_utf8_lossy(&stderr));
    process
        .simulation
        .world()
        .log(process.node, &format!("pve {} exits with {code} {}", args.join(" "), result.stderr.trim()));
    result
}

fn output(code: i32, stdout: &str, stderr: &str) -> Output {
    Output { code: Some(code), stdout: stdout.to_owned(), stderr: stderr.to_owned() }
}

fn print(stdout: &str) -> Ran {
    Ok(Some(output(0, stdout, "")))
}

fn fail(code: i32, stderr: &str) -> Ran {
    Ok(Some(output(code, "", stderr)))
}

/// Returns the argument that follows an option.
fn option<'a>(args: &[&'a str], name: &str) -> Option<&'a str> {
    args.get(args.iter().position(|arg| *arg == name)? + 1).copied()
}
