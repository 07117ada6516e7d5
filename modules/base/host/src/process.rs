//! Starts a program, reads what it prints, and ends it when its time is up.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{AccessFlags, Pid, access};
use which::WhichConfig;
use which::sys::Sys;

use super::{Cmd, Output, RunError};

/// Fixed, so that neither a login profile nor a task's environment decides which program runs.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// More than any tool here prints; a runaway one must not fill memory.
const OUTPUT_LIMIT: u64 = 16 << 20;
/// How often a silent program's flag is looked at.
const CANCEL_LOOK: Duration = Duration::from_millis(200);

pub(super) fn run(cmd: &Cmd) -> Result<Output, RunError> {
    let failed = |source: io::Error| RunError::Io { line: cmd.line(), source };
    let mut command = command(cmd)?;
    let mut deadline = Instant::now() + cmd.timeout;
    // Own process group, so that a time-out reaches the children too.
    let mut child = command
        .stdin(if cmd.stdin.is_some() { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .spawn()
        .map_err(failed)?;
    feed(&mut child, cmd.input().as_bytes().to_vec());
    let stdout = drain(child.stdout.take());
    let stderr = drain(child.stderr.take());

    // Both streams end when the program does; a daemon it left behind may hold them open, hence the limit.
    let (out, out_over) = receive(&stdout, cmd, &mut deadline);
    let (err, err_over) = receive(&stderr, cmd, &mut deadline);
    // One that closes its streams may run on.
    let status = match out_over || err_over {
        true => None,
        false => wait_until(|| child.try_wait(), deadline).map_err(failed)?,
    };
    let Some(status) = status else {
        return finish_late(cmd, &mut child, out, err).map_err(failed)?;
    };
    Ok(Output { code: status.code().filter(|_| status.signal().is_none()), stdout: out, stderr: err })
}

/// `LC_ALL=C`, so that parsers read English; `/` as working directory, since pvecm refuses to run below /etc/pve
/// (pvecm.pm).
pub(super) fn command(cmd: &Cmd) -> Result<Command, RunError> {
    let found = WhichConfig::new_with_sys(Programs).binary_name((&cmd.program).into()).first_result();
    let program = found.map_err(|_| RunError::NotFound { program: cmd.program.clone() })?;
    let mut command = Command::new(program);
    command
        .arg0(&cmd.program)
        .args(&cmd.args)
        .env_clear()
        .envs([("PATH", PATH), ("LC_ALL", "C"), ("HOME", "/root")])
        .current_dir("/");
    Ok(command)
}

/// Where programs are looked for. The crate's own answers ask for the home directory of a user, which a static program
/// can't.
struct Programs;

impl Sys for Programs {
    type ReadDirEntry = fs::DirEntry;
    type Metadata = fs::Metadata;

    fn is_windows(&self) -> bool {
        false
    }

    fn current_dir(&self) -> io::Result<PathBuf> {
        Ok(PathBuf::from("/"))
    }

    fn home_dir(&self) -> Option<PathBuf> {
        None
    }

    fn env_split_paths(&self, paths: &OsStr) -> Vec<PathBuf> {
        std::env::split_paths(paths).collect()
    }

    fn env_path(&self) -> Option<OsString> {
        Some(PATH.into())
    }

    fn env_path_ext(&self) -> Option<OsString> {
        None
    }

    fn metadata(&self, path: &Path) -> io::Result<fs::Metadata> {
        fs::metadata(path)
    }

    fn symlink_metadata(&self, path: &Path) -> io::Result<fs::Metadata> {
        fs::symlink_metadata(path)
    }

    fn read_dir(&self, _: &Path) -> io::Result<Box<dyn Iterator<Item = io::Result<fs::DirEntry>>>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn is_valid_executable(&self, path: &Path) -> io::Result<bool> {
        Ok(access(path, AccessFlags::X_OK).is_ok())
    }
}

/// A program that ends without reading is no error here, so a failed write says nothing.
fn feed(child: &mut Child, input: Vec<u8>) {
    if let Some(mut stdin) = child.stdin.take() {
        thread::spawn(move || {
            let mut input = zeroize::Zeroizing::new(input);
            let _ = stdin.write_all(&input);
            input.clear();
        });
    }
}

pub(super) fn drain(stream: Option<impl Read + Send + 'static>) -> mpsc::Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let Some(mut stream) = stream else { return };
        let mut left = OUTPUT_LIMIT;
        let mut buffer = [0; 8192];
        while let Ok(count @ 1..) = stream.read(&mut buffer) {
            let keep = (count as u64).min(left) as usize;
            left -= keep as u64;
            if sender.send(buffer[..keep].to_vec()).is_err() {
                return;
            }
        }
    });
    receiver
}

/// Everything received until the stream ended or the program's time was up; returns which.
fn receive(stream: &mpsc::Receiver<Vec<u8>>, cmd: &Cmd, deadline: &mut Instant) -> (String, bool) {
    let mut bytes = Vec::new();
    loop {
        match stream.recv_timeout(deadline.saturating_duration_since(Instant::now()).min(CANCEL_LOOK)) {
            Ok(chunk) => {
                bytes.extend(chunk);
                if cmd.is_timed_by_silence {
                    *deadline = Instant::now() + cmd.timeout;
                }
            }
            Err(mpsc::RecvTimeoutError::Timeout) if Instant::now() < *deadline && !cmd.is_cancelled() => {}
            Err(error) => {
                let over = error == mpsc::RecvTimeoutError::Timeout;
                return (String::from_utf8_lossy(&bytes).into_owned(), over);
            }
        }
    }
}

/// How a program ended, unless it still runs when the time is up. Its streams have ended, so it mostly has too.
pub(super) fn wait_until<T>(
    mut look: impl FnMut() -> io::Result<Option<T>>,
    deadline: Instant,
) -> io::Result<Option<T>> {
    loop {
        if let Some(status) = look()? {
            return Ok(Some(status));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        thread::sleep(Duration::from_millis(1));
    }
}

/// The time is up: a program that has ended counts with what it printed, one that still runs is killed.
fn finish_late(
    cmd: &Cmd,
    child: &mut Child,
    out: String,
    err: String,
) -> io::Result<Result<Output, RunError>> {
    if let Some(status) = child.try_wait()? {
        return Ok(Ok(Output { code: status.code(), stdout: out, stderr: err }));
    }
    if let Ok(pid) = i32::try_from(child.id()) {
        // ESRCH: it ended in between, which the wait below sees.
        let send = |signal| {
            let _ = killpg(Pid::from_raw(pid), signal);
        };
        if !cmd.grace.is_zero() {
            send(Signal::SIGTERM);
            wait_until(|| child.try_wait(), Instant::now() + cmd.grace)?;
        }
        send(Signal::SIGKILL);
    }
    child.wait()?;
    let tail = Output { code: None, stdout: out, stderr: err }.tail();
    Ok(Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail }))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use super::*;
    use crate::Host;
    use crate::real::RealHost;

    fn run(program: &str, args: &[&str], timeout_ms: u64) -> Result<Output, RunError> {
        RealHost::default().run(&Cmd::new(program, args.iter().copied(), Duration::from_millis(timeout_ms)))
    }

    #[test]
    fn captures_both_streams_and_the_exit_code() {
        let output = run("sh", &["-c", "echo out; echo err >&2; exit 3"], 60_000).unwrap();
        assert_eq!(
            (output.code, output.stdout.as_str(), output.stderr.as_str()),
            (Some(3), "out\n", "err\n")
        );
    }

    #[test]
    fn feeds_standard_input_and_is_null_without() {
        let cmd = Cmd::new("cat", [""; 0], Duration::from_secs(60)).stdin("secret\n".to_owned().into());
        assert_eq!(RealHost::default().run(&cmd).unwrap().stdout, "secret\n");
        assert_eq!(run("cat", &[], 60_000).unwrap().stdout, "");
    }

    /// A time-out must come after the shell has begun, which on a busy machine takes a longer one.
    fn with_some_time_out(holds: impl Fn(u64) -> bool) {
        assert!([300, 3000, 30_000].into_iter().any(holds));
    }

    #[test]
    fn kills_the_whole_group_at_the_time_out() {
        let started = Instant::now();
        with_some_time_out(|limit| {
            let error = run("sh", &["-c", "echo begun; sleep 600 & wait"], limit).unwrap_err();
            matches!(&error, RunError::TimedOut { tail, .. } if tail == "begun")
        });
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn one_that_reports_progress_outlasts_its_time_out() {
        with_some_time_out(|limit| {
            let line = format!("for step in $(seq {}); do echo $step; sleep 0.05; done", limit / 25);
            let cmd = Cmd::new("sh", ["-c", &line], Duration::from_millis(limit)).while_it_prints();
            RealHost::default().run(&cmd).is_ok_and(|output| output.is_success())
        });
    }

    #[test]
    fn a_raised_flag_ends_a_silent_program_long_before_its_time_out() {
        let flag = Arc::new(AtomicBool::new(true));
        let cmd = Cmd::new("sleep", ["600"], Duration::from_secs(900)).cancelled_by(&flag);
        assert!(matches!(RealHost::default().run(&cmd), Err(RunError::TimedOut { .. })));
        assert_eq!(RealHost::default().converse(&cmd, &mut |_, _| crate::Turn::Wait).unwrap().code, None);
    }

    #[test]
    fn one_that_may_end_by_itself_does() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let line =
            format!("trap 'echo tidied >{}; exit' TERM; while :; do sleep 0.05; done", file.path().display());
        let started = Instant::now();
        with_some_time_out(|limit| {
            let cmd =
                Cmd::new("sh", ["-c", &line], Duration::from_millis(limit)).grace(Duration::from_secs(600));
            assert!(matches!(RealHost::default().run(&cmd).unwrap_err(), RunError::TimedOut { .. }));
            std::fs::read_to_string(file.path()).unwrap() == "tidied\n"
        });
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn one_that_closes_its_streams_and_runs_on_is_killed_too() {
        let started = Instant::now();
        let error = run("sh", &["-c", "exec >&- 2>&-; sleep 600"], 300).unwrap_err();
        assert!(matches!(error, RunError::TimedOut { .. }), "{error}");
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn a_daemon_that_keeps_the_streams_does_not_hide_the_end() {
        with_some_time_out(|limit| {
            let script = format!("echo done; sleep {} & exit 0", limit / 1000 + 5);
            run("sh", &["-c", &script], limit)
                .is_ok_and(|output| output.code == Some(0) && output.stdout == "done\n")
        });
    }

    #[test]
    fn names_a_program_that_is_not_installed() {
        assert!(matches!(run("no-such-program", &[], 500), Err(RunError::NotFound { .. })));
    }
}
