//! Runs a program, captures its output, and kills it if it times out.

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

/// The search path for programs. It is fixed, so that neither a login profile nor a task's environment affects which
/// program runs.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Maximum captured size of each output stream. It exceeds the normal output of any tool, and stops a runaway program
/// from exhausting memory. More output is an error.
pub(super) const OUTPUT_LIMIT: usize = 16 << 20;
/// How often the cancellation flag is checked while a program prints nothing.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for a program to exit after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn run(cmd: &Cmd) -> Result<Output, RunError> {
    let io_error = |source: io::Error| RunError::Io { line: cmd.line(), source };
    let mut command = command(cmd)?;
    let mut deadline = Instant::now() + cmd.timeout;
    // Use a separate process group, so that a timeout also kills the program's children.
    let mut child = command
        .stdin(if cmd.stdin.is_some() { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .spawn()
        .map_err(io_error)?;
    write_stdin(&mut child, cmd.input().as_bytes().to_vec());
    let stdout = drain(child.stdout.take());
    let stderr = drain(child.stderr.take());

    // Both streams normally close when the program exits. The deadline is needed because a daemon that it started may
    // keep them open.
    let (out, out_timed_out) = receive(&stdout, cmd, &mut deadline);
    let (err, err_timed_out) = receive(&stderr, cmd, &mut deadline);
    // A program may keep running after it has closed its streams.
    let status = if out_timed_out || err_timed_out {
        None
    } else {
        wait_until(|| child.try_wait(), deadline).map_err(io_error)?
    };
    let is_cut = out.len().max(err.len()) > OUTPUT_LIMIT;
    let [out, err] = [out, err].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let output = match status {
        Some(status) => {
            Output { code: status.code().filter(|_| status.signal().is_none()), stdout: out, stderr: err }
        }
        None => handle_timeout(cmd, &mut child, out, err).map_err(io_error)??,
    };
    if is_cut { Err(RunError::TooMuchOutput { line: cmd.line() }) } else { Ok(output) }
}

/// Builds the command with a clean environment. `LC_ALL=C` ensures that parsers get English output. The working
/// directory is `/` because pvecm refuses to run below /etc/pve (pvecm.pm).
pub(super) fn command(cmd: &Cmd) -> Result<Command, RunError> {
    let lookup = WhichConfig::new_with_sys(ProgramLookup).binary_name((&cmd.program).into()).first_result();
    let program = lookup.map_err(|_| RunError::NotFound { program: cmd.program.clone() })?;
    let mut command = Command::new(program);
    command
        .arg0(&cmd.program)
        .args(&cmd.args)
        .env_clear()
        .envs([("PATH", PATH), ("LC_ALL", "C"), ("HOME", "/root")])
        .current_dir("/");
    Ok(command)
}

/// The system interface for looking up programs. The `which` crate's default implementation looks up the user's home
/// directory, which a statically linked binary cannot do.
struct ProgramLookup;

impl Sys for ProgramLookup {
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

/// Writes `input` to the child's standard input. Write errors are ignored, because a program may exit without reading
/// its input.
fn write_stdin(child: &mut Child, input: Vec<u8>) {
    if let Some(mut stdin) = child.stdin.take() {
        thread::spawn(move || {
            let mut input = zeroize::Zeroizing::new(input);
            let _ = stdin.write_all(&input);
            input.clear();
        });
    }
}

/// Reads a stream to its end. Passes on one byte more than [`OUTPUT_LIMIT`], which shows that the rest was discarded.
pub(super) fn drain(stream: Option<impl Read + Send + 'static>) -> mpsc::Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let Some(mut stream) = stream else { return };
        let mut remaining = OUTPUT_LIMIT + 1;
        let mut buffer = [0; 8192];
        loop {
            let kept_bytes = match stream.read(&mut buffer) {
                Ok(count @ 1..) => count.min(remaining),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                // A terminal reports its end as an error.
                Ok(0) | Err(_) => return,
            };
            remaining -= kept_bytes;
            if sender.send(buffer[..kept_bytes].to_vec()).is_err() {
                return;
            }
        }
    });
    receiver
}

/// Collects output until the stream closes or the program times out. Returns the bytes and whether the program timed
/// out.
fn receive(stream: &mpsc::Receiver<Vec<u8>>, cmd: &Cmd, deadline: &mut Instant) -> (Vec<u8>, bool) {
    let mut bytes = Vec::new();
    loop {
        match stream
            .recv_timeout(deadline.saturating_duration_since(Instant::now()).min(CANCEL_POLL_INTERVAL))
        {
            Ok(chunk) => {
                bytes.extend(chunk);
                if cmd.has_idle_timeout {
                    *deadline = Instant::now() + cmd.timeout;
                }
            }
            Err(mpsc::RecvTimeoutError::Timeout) if Instant::now() < *deadline && !cmd.is_cancelled() => {}
            Err(error) => {
                let timed_out = error == mpsc::RecvTimeoutError::Timeout;
                return (bytes, timed_out);
            }
        }
    }
}

/// Polls for a program's exit status, and returns `None` if it is still running at the deadline. Its streams are
/// already closed, so it has usually exited.
pub(super) fn wait_until<T>(
    mut poll: impl FnMut() -> io::Result<Option<T>>,
    deadline: Instant,
) -> io::Result<Option<T>> {
    loop {
        if let Some(status) = poll()? {
            return Ok(Some(status));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        thread::sleep(Duration::from_millis(1));
    }
}

/// Handles a timeout. If the program has already exited, returns its output. Otherwise kills it.
fn handle_timeout(
    cmd: &Cmd,
    child: &mut Child,
    out: String,
    err: String,
) -> io::Result<Result<Output, RunError>> {
    if let Some(status) = child.try_wait()? {
        return Ok(Ok(Output { code: status.code(), stdout: out, stderr: err }));
    }
    if let Ok(pid) = i32::try_from(child.id()) {
        // Ignore ESRCH: the program exited in the meantime, which the wait below detects.
        let send = |signal| {
            let _ = killpg(Pid::from_raw(pid), signal);
        };
        if !cmd.grace.is_zero() {
            send(Signal::SIGTERM);
            wait_until(|| child.try_wait(), Instant::now() + cmd.grace)?;
        }
        send(Signal::SIGKILL);
    }
    // A program that is blocked in /etc/pve cannot be killed.
    wait_until(|| child.try_wait(), Instant::now() + KILL_TIMEOUT)?;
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
    fn output_is_complete_or_an_error() {
        let print = |count: usize, stream: u8| format!("head -c {count} /dev/zero >&{stream}");
        assert_eq!(run("sh", &["-c", &print(OUTPUT_LIMIT, 1)], 60_000).unwrap().stdout.len(), OUTPUT_LIMIT);
        for stream in [1, 2] {
            let result = run("sh", &["-c", &print(OUTPUT_LIMIT + 1, stream)], 60_000);
            assert!(matches!(result, Err(RunError::TooMuchOutput { .. })), "stream {stream}");
        }
        let cmd = Cmd::new("sh", ["-c", &print(OUTPUT_LIMIT + 1, 1)], Duration::from_mins(10));
        let result = RealHost::default().run_interactive(&cmd, &mut |_, _| crate::PromptAction::Wait);
        assert!(matches!(result, Err(RunError::TooMuchOutput { .. })));
    }

    #[test]
    fn passes_standard_input_and_defaults_to_dev_null() {
        let cmd = Cmd::new("cat", [""; 0], Duration::from_secs(60)).stdin("secret\n".to_owned().into());
        assert_eq!(RealHost::default().run(&cmd).unwrap().stdout, "secret\n");
        assert_eq!(run("cat", &[], 60_000).unwrap().stdout, "");
    }

    /// Retries with increasing timeouts. The timeout must expire after the shell has started, which takes longer on a
    /// busy machine.
    fn assert_with_increasing_timeouts(condition: impl Fn(u64) -> bool) {
        assert!([300, 3000, 30_000].into_iter().any(condition));
    }

    #[test]
    fn kills_the_whole_process_group_on_timeout() {
        let started = Instant::now();
        assert_with_increasing_timeouts(|timeout_ms| {
            let error = run("sh", &["-c", "echo begun; sleep 600 & wait"], timeout_ms).unwrap_err();
            matches!(&error, RunError::TimedOut { tail, .. } if tail == "begun")
        });
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn a_program_that_reports_progress_outlives_its_idle_timeout() {
        assert_with_increasing_timeouts(|timeout_ms| {
            let script = format!("for step in $(seq {}); do echo $step; sleep 0.05; done", timeout_ms / 25);
            let cmd = Cmd::new("sh", ["-c", &script], Duration::from_millis(timeout_ms)).with_idle_timeout();
            RealHost::default().run(&cmd).is_ok_and(|output| output.is_success())
        });
    }

    #[test]
    fn cancellation_stops_a_silent_program_before_its_timeout() {
        let flag = Arc::new(AtomicBool::new(true));
        let cmd = Cmd::new("sleep", ["600"], Duration::from_mins(15)).cancelled_by(&flag);
        assert!(matches!(RealHost::default().run(&cmd), Err(RunError::TimedOut { .. })));
        assert_eq!(
            RealHost::default().run_interactive(&cmd, &mut |_, _| crate::PromptAction::Wait).unwrap().code,
            None
        );
    }

    #[test]
    fn a_program_with_a_grace_period_can_exit_cleanly() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let script =
            format!("trap 'echo tidied >{}; exit' TERM; while :; do sleep 0.05; done", file.path().display());
        let started = Instant::now();
        assert_with_increasing_timeouts(|timeout_ms| {
            let cmd = Cmd::new("sh", ["-c", &script], Duration::from_millis(timeout_ms))
                .grace(Duration::from_mins(10));
            assert!(matches!(RealHost::default().run(&cmd).unwrap_err(), RunError::TimedOut { .. }));
            std::fs::read_to_string(file.path()).unwrap() == "tidied\n"
        });
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn a_program_that_closes_its_streams_is_still_killed_on_timeout() {
        let started = Instant::now();
        let error = run("sh", &["-c", "exec >&- 2>&-; sleep 600"], 300).unwrap_err();
        assert!(error.to_string().ends_with("and was killed"), "{error}");
        assert!(started.elapsed() < Duration::from_secs(120));
    }

    #[test]
    fn an_exit_is_detected_even_if_a_daemon_keeps_the_streams_open() {
        assert_with_increasing_timeouts(|timeout_ms| {
            let script = format!("echo done; sleep {} & exit 0", timeout_ms / 1000 + 5);
            run("sh", &["-c", &script], timeout_ms)
                .is_ok_and(|output| output.code == Some(0) && output.stdout == "done\n")
        });
    }

    #[test]
    fn reports_a_program_that_is_not_installed() {
        assert!(matches!(run("no-such-program", &[], 500), Err(RunError::NotFound { .. })));
    }
}
