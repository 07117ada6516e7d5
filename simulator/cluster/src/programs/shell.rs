//! The shell that runs a command for `ssh`. It knows `;`, `||`, `|`, `exit`, `test` and `2>/dev/null`, but no quotes.

use std::panic::{self, AssertUnwindSafe};
use std::time::Duration;

use host::{Cmd, Output};

use super::output;
use crate::process::{Process, Replacement};

pub fn run(session: &Process, script: &str, input: &str, timeout: Duration) -> Output {
    let mut result = Output::default();
    for list in script.split(';') {
        for pipeline in list.split(" || ") {
            if pipeline.trim() == "exit 0" {
                return Output { code: Some(0), ..result };
            }
            let mut piped = input.to_owned();
            for command in pipeline.split(" | ") {
                let output = run_command(session, command, &piped, timeout);
                (result.code, piped) = (output.code, output.stdout);
                result.stderr += &output.stderr;
            }
            result.stdout += &piped;
            if result.is_success() {
                break;
            }
        }
    }
    result
}

fn run_command(session: &Process, command: &str, input: &str, timeout: Duration) -> Output {
    if let Some(command) = command.strip_suffix(" 2>/dev/null") {
        return Output { stderr: String::new(), ..run_command(session, command, input, timeout) };
    }
    // Every process of a simulation runs as root.
    let mut words = command.trim_start_matches("sudo -n ").trim_start_matches("LC_ALL=C ").split_whitespace();
    let program = words.next().unwrap_or_default().trim_start_matches("/usr/sbin/");
    match (program, words.collect::<Vec<_>>().as_slice()) {
        ("test", ["-e", first, "-o", "-e", second]) => {
            output(i32::from(!session.exists(first) && !session.exists(second)), "", "")
        }
        (_, args) => {
            run_program(session, &Cmd::new(program, args.iter().copied(), timeout).stdin(input.into()))
        }
    }
}

/// Runs a program, and then the program with which it replaces itself, if any.
fn run_program(session: &Process, cmd: &Cmd) -> Output {
    match panic::catch_unwind(AssertUnwindSafe(|| super::run(session, cmd))) {
        Ok(result) => result.unwrap_or_else(|error| output(127, "", &error.to_string())),
        Err(payload) => match payload.downcast::<Replacement>() {
            Ok(replacement) => run_program(session, &replacement.0),
            Err(payload) => panic::resume_unwind(payload),
        },
    }
}
