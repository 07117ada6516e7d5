//! Runs an interactive program on its own pseudo-terminal, and passes its output to a callback that answers the
//! prompts. Echo is disabled, so even an answer that is typed too early never appears in the output.
//!
//! Only `PtyProcess` is used from rexpect, because that crate's reader treats every byte as a character and its writer
//! keeps typed text in memory that is never zeroed.

use std::fs::File;
use std::io::{self, Write};
use std::process::Command;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use nix::sys::signal::killpg;
use nix::sys::termios::tcgetsid;
use rexpect::process::{PtyProcess, Signal, WaitStatus};
use secrecy::ExposeSecret;
use zeroize::Zeroizing;

use super::process::{OUTPUT_LIMIT, command, drain, wait_until};
use super::{Cmd, Output, PromptAction, PromptResponder, RunError};

/// How long a program must be silent before unrecognised output is treated as a prompt.
const PROMPT_SILENCE: Duration = Duration::from_secs(5);

pub(super) fn run_interactive(cmd: &Cmd, responder: &mut PromptResponder<'_>) -> Result<Output, RunError> {
    let io_error = |source: io::Error| RunError::Io { line: cmd.line(), source };
    let mut command = command(cmd)?;
    command.env("TERM", "dumb");
    let started = Instant::now();
    let mut process = spawn(command).map_err(io_error)?;
    let open_terminal = || process.get_file_handle().map_err(io::Error::other);
    let mut terminal_input = open_terminal().map_err(io_error)?;
    let terminal_output = drain(Some(open_terminal().map_err(io_error)?));
    let mut last_activity = started;
    // The output since the last answer, and the complete output.
    let (mut unanswered, mut transcript) = (String::new(), String::new());
    // The program is a session leader, so its process group ID equals the session ID. It is only available once the
    // program has started.
    let mut process_group = None;
    let mut received_bytes = 0;
    let must_kill = loop {
        match terminal_output.recv_timeout(Duration::from_millis(200)) {
            Ok(bytes) => {
                received_bytes += bytes.len();
                let text = String::from_utf8_lossy(&bytes).replace('\r', "");
                unanswered.push_str(&text);
                transcript.push_str(&text);
                last_activity = Instant::now();
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break false,
        }
        process_group = process_group.or_else(|| tcgetsid(&terminal_input).ok());
        match responder(&unanswered, last_activity.elapsed() > PROMPT_SILENCE) {
            PromptAction::Wait => {}
            PromptAction::Answer(text) => {
                unanswered.clear();
                last_activity = Instant::now();
                type_line(&mut terminal_input, text.expose_secret());
            }
            PromptAction::Kill => break true,
        }
        if started.elapsed() > cmd.timeout || cmd.is_cancelled() {
            break true;
        }
    };
    let early_status = if must_kill {
        None
    } else {
        wait_until(|| Ok(exit_status(&process)), started + cmd.timeout).map_err(io_error)?
    };
    let status = match early_status {
        Some(status) => status,
        None => {
            // rexpect kills only the program itself, which would leave its children running.
            let _ = process_group.map(|process_group| killpg(process_group, Signal::SIGKILL));
            let _ = process.signal(Signal::SIGKILL);
            process.wait().map_err(io::Error::other).map_err(io_error)?
        }
    };
    let code = if let WaitStatus::Exited(_, code) = status { Some(code) } else { None };
    let output = Output { code, stdout: transcript, stderr: String::new() };
    if started.elapsed() > cmd.timeout {
        return Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: output.tail() });
    }
    if received_bytes > OUTPUT_LIMIT { Err(RunError::TooMuchOutput { line: cmd.line() }) } else { Ok(output) }
}

/// Spawns the program. If the program cannot be executed, rexpect also returns in the forked child. That child is a
/// second copy of this process, and must exit.
fn spawn(command: Command) -> io::Result<PtyProcess> {
    let parent_pid = std::process::id();
    let spawned = PtyProcess::new(command);
    if std::process::id() != parent_pid {
        std::process::exit(127);
    }
    let mut process = spawned.map_err(io::Error::other)?;
    // Without a timeout, dropping a process that is still running would block forever.
    process.set_kill_timeout(Some(1000));
    Ok(process)
}

/// Types a line. Write errors are ignored, because the next poll detects that the program has exited.
fn type_line(terminal_input: &mut File, text: &str) {
    let line = Zeroizing::new(format!("{text}\n"));
    let _ = terminal_input.write_all(line.as_bytes());
}

fn exit_status(process: &PtyProcess) -> Option<WaitStatus> {
    process.status().filter(|status| *status != WaitStatus::StillAlive)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cmd(script: &str, seconds: u64) -> Cmd {
        Cmd::new("sh", ["-c", script], Duration::from_secs(seconds))
    }

    #[test]
    fn a_prompt_is_answered_without_echo() {
        let mut prompts = Vec::new();
        let script = "test -t 0 && printf 'Password: '; read x; printf 'Sure? '; read y; echo \"got $x $y\" | tr a-z A-Z";
        let output = run_interactive(&cmd(script, 100), &mut |text, _| match text {
            "Password: " | "Sure? " => {
                prompts.push(text.to_owned());
                PromptAction::Answer(if prompts.len() == 1 { "geheim" } else { "yes" }.into())
            }
            _ => PromptAction::Wait,
        });
        let output = output.unwrap();
        assert_eq!((output.code, output.stdout.as_str()), (Some(0), "Password: Sure? GOT GEHEIM YES\n"));
    }

    #[test]
    fn a_program_is_killed_on_request_or_on_timeout() {
        let started = Instant::now();
        let output =
            run_interactive(&cmd("printf 'Token: '; read x; sleep 600", 100), &mut |text, _| match text {
                "Token: " => PromptAction::Kill,
                _ => PromptAction::Wait,
            });
        assert_eq!(output.unwrap().code, None);
        let error = run_interactive(&cmd("sleep 600", 1), &mut |_, _| PromptAction::Wait).unwrap_err();
        assert!(matches!(error, RunError::TimedOut { .. }));
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn killing_a_program_also_kills_its_children() {
        let script = "trap '' HUP TERM; sleep 600 & printf \"$! Token: \"; sleep 600";
        let output = run_interactive(&cmd(script, 100), &mut |text, _| {
            if text.ends_with("Token: ") { PromptAction::Kill } else { PromptAction::Wait }
        });
        let child: u32 = output.unwrap().stdout.split(' ').next().unwrap().parse().unwrap();
        // A zombie has no `exe` link.
        let has_exited = || Ok(std::fs::read_link(format!("/proc/{child}/exe")).is_err().then_some(()));
        assert!(wait_until(has_exited, Instant::now() + Duration::from_secs(60)).unwrap().is_some());
    }

    #[test]
    fn non_ascii_output_is_read_correctly() {
        let output =
            run_interactive(&cmd("printf 'Schlüssel\\n'", 100), &mut |_, _| PromptAction::Wait).unwrap();
        assert_eq!(output.stdout, "Schlüssel\n");
    }

    #[test]
    fn a_failed_exec_leaves_no_forked_copy_of_this_process() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("program");
        std::fs::write(&program, "#!/no/such/interpreter\n").unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let cmd = Cmd::new(program.to_str().unwrap(), [""; 0], Duration::from_secs(100));
        let result = run_interactive(&cmd, &mut |_, _| PromptAction::Wait);
        // Every process that reaches this point writes a line. A forked copy would have exited before the original
        // continues.
        let log_path = dir.path().join("returned");
        let mut log = std::fs::OpenOptions::new().create(true).append(true).open(&log_path).unwrap();
        log.write_all(b"here\n").unwrap();
        assert_eq!(std::fs::read_to_string(&log_path).unwrap(), "here\n");
        assert_ne!(result.unwrap().code, Some(0));
        let missing_cmd = Cmd::new("no-such-program", [""; 0], Duration::from_secs(100));
        let error = run_interactive(&missing_cmd, &mut |_, _| PromptAction::Wait).unwrap_err();
        assert_eq!(error.to_string(), "program \"no-such-program\" is not installed on this node");
    }
}
