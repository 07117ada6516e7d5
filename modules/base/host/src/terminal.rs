//! A program on a terminal of its own, for those that ask a person: what it shows is handed to who answers for that
//! person. The terminal does not echo, so an answer that is typed early shows nowhere either.
//!
//! Of rexpect only the process on a terminal is used. Its reader takes each byte for a character, and its writer keeps
//! what is typed in memory that nobody clears.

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

use super::process::{command, drain, wait_until};
use super::{Cmd, Output, Partner, RunError, Turn};

/// Silence after which a question that nobody knows is taken for one.
const SILENCE: Duration = Duration::from_secs(5);

pub(super) fn converse(cmd: &Cmd, partner: &mut Partner<'_>) -> Result<Output, RunError> {
    let failed = |source: io::Error| RunError::Io { line: cmd.line(), source };
    let mut command = command(cmd)?;
    command.env("TERM", "dumb");
    let begun = Instant::now();
    let mut process = spawn(command).map_err(failed)?;
    let end = || process.get_file_handle().map_err(io::Error::other);
    let mut keyboard = end().map_err(failed)?;
    let screen = drain(Some(end().map_err(failed)?));
    let mut last = begun;
    // Since the last answer, and as a whole.
    let (mut fresh, mut shown) = (String::new(), String::new());
    // The program leads a session, whose number its process group has too. It is known once the program has begun.
    let mut group = None;
    let is_over = loop {
        match screen.recv_timeout(Duration::from_millis(200)) {
            Ok(bytes) => {
                let text = String::from_utf8_lossy(&bytes).replace('\r', "");
                fresh.push_str(&text);
                shown.push_str(&text);
                last = Instant::now();
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break false,
        }
        group = group.or_else(|| tcgetsid(&keyboard).ok());
        match partner(&fresh, last.elapsed() > SILENCE) {
            Turn::Wait => {}
            Turn::Say(text) => {
                fresh.clear();
                last = Instant::now();
                type_line(&mut keyboard, text.expose_secret());
            }
            Turn::HangUp => break true,
        }
        if begun.elapsed() > cmd.timeout || cmd.is_cancelled() {
            break true;
        }
    };
    let ended = match is_over {
        true => None,
        false => wait_until(|| Ok(ended(&process)), begun + cmd.timeout).map_err(failed)?,
    };
    let status = match ended {
        Some(status) => status,
        None => {
            // rexpect ends the program only, and what the program has started would go on.
            let _ = group.map(|group| killpg(group, Signal::SIGKILL));
            let _ = process.signal(Signal::SIGKILL);
            process.wait().map_err(io::Error::other).map_err(failed)?
        }
    };
    let code = if let WaitStatus::Exited(_, code) = status { Some(code) } else { None };
    let output = Output { code, stdout: shown, stderr: String::new() };
    match begun.elapsed() > cmd.timeout {
        true => Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: output.tail() }),
        false => Ok(output),
    }
}

/// Where the program can't be started, rexpect returns from the process that was to become it as well: a second one of
/// this program, which must not go on.
fn spawn(command: Command) -> io::Result<PtyProcess> {
    let own = std::process::id();
    let spawned = PtyProcess::new(command);
    if std::process::id() != own {
        std::process::exit(127);
    }
    let mut process = spawned.map_err(io::Error::other)?;
    // Dropping one that still runs would else wait for it without end.
    process.set_kill_timeout(Some(1000));
    Ok(process)
}

/// A program that has ended meanwhile is seen at the next look, so a failed write says nothing.
fn type_line(keyboard: &mut File, text: &str) {
    let line = Zeroizing::new(format!("{text}\n"));
    let _ = keyboard.write_all(line.as_bytes());
}

fn ended(process: &PtyProcess) -> Option<WaitStatus> {
    process.status().filter(|status| *status != WaitStatus::StillAlive)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cmd(script: &str, seconds: u64) -> Cmd {
        Cmd::new("sh", ["-c", script], Duration::from_secs(seconds))
    }

    #[test]
    fn a_question_is_answered_on_a_terminal_that_does_not_echo() {
        let mut asked = Vec::new();
        let script = "test -t 0 && printf 'Password: '; read x; printf 'Sure? '; read y; echo \"got $x $y\" | tr a-z A-Z";
        let output = converse(&cmd(script, 100), &mut |text, _| match text {
            "Password: " | "Sure? " => {
                asked.push(text.to_owned());
                Turn::Say(if asked.len() == 1 { "geheim" } else { "yes" }.into())
            }
            _ => Turn::Wait,
        });
        let output = output.unwrap();
        assert_eq!((output.code, output.stdout.as_str()), (Some(0), "Password: Sure? GOT GEHEIM YES\n"));
    }

    #[test]
    fn one_that_is_hung_up_on_or_overdue_is_killed() {
        let started = Instant::now();
        let output = converse(&cmd("printf 'Token: '; read x; sleep 600", 100), &mut |text, _| match text {
            "Token: " => Turn::HangUp,
            _ => Turn::Wait,
        });
        assert_eq!(output.unwrap().code, None);
        let error = converse(&cmd("sleep 600", 1), &mut |_, _| Turn::Wait).unwrap_err();
        assert!(matches!(error, RunError::TimedOut { .. }));
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn one_that_is_killed_takes_its_children_along() {
        let script = "trap '' HUP TERM; sleep 600 & printf \"$! Token: \"; sleep 600";
        let output = converse(&cmd(script, 100), &mut |text, _| match text.ends_with("Token: ") {
            true => Turn::HangUp,
            false => Turn::Wait,
        });
        let child: u32 = output.unwrap().stdout.split(' ').next().unwrap().parse().unwrap();
        // A zombie has no program.
        let is_gone = || Ok(std::fs::read_link(format!("/proc/{child}/exe")).is_err().then_some(()));
        assert!(wait_until(is_gone, Instant::now() + Duration::from_secs(60)).unwrap().is_some());
    }

    #[test]
    fn text_beyond_ascii_is_read_as_it_is() {
        let output = converse(&cmd("printf 'Schlüssel\\n'", 100), &mut |_, _| Turn::Wait).unwrap();
        assert_eq!(output.stdout, "Schlüssel\n");
    }

    #[test]
    fn a_program_that_cannot_start_leaves_no_second_one_of_this() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("program");
        std::fs::write(&program, "#!/no/such/interpreter\n").unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let cmd = Cmd::new(program.to_str().unwrap(), [""; 0], Duration::from_secs(100));
        let ended = converse(&cmd, &mut |_, _| Turn::Wait);
        // Whoever comes this far writes a line; a second process would have ended before the first goes on.
        let returned = dir.path().join("returned");
        let mut log = std::fs::OpenOptions::new().create(true).append(true).open(&returned).unwrap();
        log.write_all(b"here\n").unwrap();
        assert_eq!(std::fs::read_to_string(&returned).unwrap(), "here\n");
        assert_ne!(ended.unwrap().code, Some(0));
        let missing = Cmd::new("no-such-program", [""; 0], Duration::from_secs(100));
        let error = converse(&missing, &mut |_, _| Turn::Wait).unwrap_err();
        assert_eq!(error.to_string(), "program \"no-such-program\" is not installed on this node");
    }
}
