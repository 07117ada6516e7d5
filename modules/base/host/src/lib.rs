//! The host seam: the one way to the machine. Files are below a root, programs are argv vectors with a
//! time-out, time comes from a clock; tests put a stateful fake behind the same trait.

mod datagrams;
pub mod deadline;
mod files;
pub mod https;
mod lock;
pub mod paths;
pub mod pmxcfs;
mod process;
mod real;
mod terminal;
pub mod threads;
pub mod web;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

pub use secrecy::{ExposeSecret, SecretString};

use crate::https::{Exchange, HttpsError, Reply};
pub use datagrams::Socket;
pub use deadline::{Deadline, Progress};
pub use files::{FileMode, Replaced};
pub use files::{replace, unwritten};
pub use lock::{Lock, PasswordLock};
pub use real::RealHost;

/// The outside world as one node sees it, files apart.
pub trait Host: Send + Sync {
    /// Runs a program to its end or its time-out.
    fn run(&self, cmd: &Cmd) -> Result<Output, RunError>;
    /// Runs a program on a terminal of its own, without echo, and lets `partner` answer what it shows.
    fn converse(&self, cmd: &Cmd, _partner: &mut Partner<'_>) -> Result<Output, RunError> {
        Err(RunError::NotFound { program: cmd.program.clone() })
    }
    /// Runs a program in place of this one, with this one's standard input and output; returns only what kept it from it.
    fn become_program(&self, cmd: &Cmd) -> RunError {
        RunError::NotFound { program: cmd.program.clone() }
    }
    /// Opens and closes a TCP connection; returns how long the handshake took.
    fn connect(&self, address: SocketAddr, timeout: Duration) -> std::io::Result<Duration>;
    /// Binds a UDP socket to an address of this node.
    fn bind(&self, _address: SocketAddr) -> std::io::Result<Socket> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
    /// Wall clock.
    fn now(&self) -> SystemTime;
    /// A clock that never goes back.
    fn monotonic(&self) -> Duration;
    /// Whether this process was told to end (SIGTERM) and has not said yet that it heard it: no wait lasts any longer.
    fn is_terminating(&self) -> bool {
        false
    }
    /// What is done from now on takes its time, whoever tells it to end.
    fn hear_end(&self) {}
    /// Lets time pass. Only waits on a condition call this, see [`crate::Deadline::wait`].
    fn sleep(&self, duration: Duration);
    /// Whether work that may overlap is done in order by the calling thread instead. A fake says so to make tests repeatable.
    fn is_sequential(&self) -> bool {
        false
    }
    /// Speaks HTTPS to another node, or only sees which certificate it shows.
    fn https(&self, _exchange: &Exchange) -> Result<Reply, HttpsError> {
        Err(HttpsError::Unsupported)
    }
    /// This program's own file, so that a copy of it can go on when this process ends; `None` where nothing
    /// can be started apart from this process.
    fn own_program(&self) -> Option<PathBuf> {
        None
    }
    /// A variable of this process's environment: who called, never how to behave.
    fn variable(&self, _name: &str) -> Option<String> {
        None
    }
}

/// Who answers a program on a terminal: given what it has shown since the last answer, and whether it has been silent
/// for some seconds since.
pub type Partner<'a> = dyn FnMut(&str, bool) -> Turn + 'a;

/// What is done about what a program has shown.
pub enum Turn {
    /// Nothing yet.
    Wait,
    /// This is typed.
    Say(SecretString),
    /// It is killed.
    HangUp,
}

/// A program to run. Never a shell; secrets go to standard input, never into `args`.
pub struct Cmd {
    /// Bare program name, looked up in the fixed PATH.
    pub program: String,
    /// Its arguments.
    pub args: Vec<String>,
    /// What it reads on standard input; nothing (`/dev/null`) when absent.
    pub stdin: Option<SecretString>,
    /// After this the whole process group is killed.
    pub timeout: Duration,
    /// Its time begins anew whenever it prints to standard output.
    pub is_timed_by_silence: bool,
    /// How long it may take to end by itself, once it is told to at the time-out.
    pub grace: Duration,
    /// Once this is raised, its time is up.
    pub cancel: Option<Arc<AtomicBool>>,
}

impl Cmd {
    /// A program with arguments and a time-out.
    pub fn new<A: Into<String>>(program: &str, args: impl IntoIterator<Item = A>, timeout: Duration) -> Self {
        Self {
            program: program.to_owned(),
            args: args.into_iter().map(Into::into).collect(),
            stdin: None,
            timeout,
            is_timed_by_silence: false,
            grace: Duration::ZERO,
            cancel: None,
        }
    }

    /// Has it told to end at the time-out, by SIGTERM, and killed only if it does not in this time.
    #[must_use]
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Lets it run for as long as it reports progress: the time-out is that of its silence.
    #[must_use]
    pub fn while_it_prints(mut self) -> Self {
        self.is_timed_by_silence = true;
        self
    }

    /// Ends it as at its time-out when another thread raises the flag.
    #[must_use]
    pub fn cancelled_by(mut self, flag: &Arc<AtomicBool>) -> Self {
        self.cancel = Some(flag.clone());
        self
    }

    fn is_cancelled(&self) -> bool {
        self.cancel.as_ref().is_some_and(|flag| flag.load(Ordering::SeqCst))
    }

    /// Feeds standard input.
    #[must_use]
    pub fn stdin(mut self, text: SecretString) -> Self {
        self.stdin = Some(text);
        self
    }

    /// The command line for messages: program and arguments, never what it is fed.
    pub fn line(&self) -> String {
        std::iter::once(self.program.as_str())
            .chain(self.args.iter().map(String::as_str))
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// What it is fed, for the host that runs it.
    pub fn input(&self) -> &str {
        self.stdin.as_ref().map_or("", |text| text.expose_secret())
    }
}

/// What a program left behind. An exit code proves nothing about PVE's tools: look at the state.
#[derive(Clone, Debug, Default)]
pub struct Output {
    /// Exit code; `None` when a signal ended it.
    pub code: Option<i32>,
    /// Standard output, lossily decoded.
    pub stdout: String,
    /// Standard error, lossily decoded.
    pub stderr: String,
}

impl Output {
    /// Whether the exit code is 0.
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }

    /// The last lines of both streams, for an error message.
    pub fn tail(&self) -> String {
        let text = format!("{}\n{}", self.stdout.trim_end(), self.stderr.trim_end());
        let lines: Vec<&str> = text.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
        lines[lines.len().saturating_sub(12)..].join("\n")
    }
}

/// A program could not be run to its end.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Not installed.
    #[error("program {program:?} is not installed on this node")]
    NotFound {
        /// Its name.
        program: String,
    },
    /// Killed at its time-out.
    #[error("{line:?} did not finish within {} s and was killed; last output: {tail}", timeout.as_secs())]
    TimedOut {
        /// Command line.
        line: String,
        /// Its limit.
        timeout: Duration,
        /// The end of what it printed.
        tail: String,
    },
    /// The system refused.
    #[error("cannot run {line:?}")]
    Io {
        /// Command line.
        line: String,
        /// Why.
        source: std::io::Error,
    },
}

/// One machine: its files below `root`, its programs, its network and its clock behind [`Host`].
pub struct Node {
    host: Box<dyn Host>,
    root: PathBuf,
    /// The last read through [`Node::pmxcfs`] waited for it in vain.
    is_pmxcfs_down: AtomicBool,
}

impl Node {
    /// The machine this process runs on.
    pub fn real() -> Self {
        Self::new(Box::new(RealHost::default()), PathBuf::from("/"))
    }

    /// The same for a process of which SIGTERM is a wish that it obeys when it has tidied up.
    pub fn real_that_undoes() -> Self {
        Self::new(Box::new(RealHost::that_listens()), PathBuf::from("/"))
    }

    /// A machine behind another host and root, for tests.
    pub fn new(host: Box<dyn Host>, root: PathBuf) -> Self {
        Self { host, root, is_pmxcfs_down: AtomicBool::new(false) }
    }

    /// Where an absolute path of the node lies.
    pub fn path(&self, path: &str) -> PathBuf {
        self.root.join(Path::new(path).strip_prefix("/").unwrap_or(Path::new(path)))
    }

    /// Runs a program to its end; a non-zero exit code is no error here.
    pub fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        self.host.run(cmd)
    }

    /// Runs a program on a terminal of its own.
    pub fn converse(&self, cmd: &Cmd, partner: &mut Partner<'_>) -> Result<Output, RunError> {
        self.host.converse(cmd, partner)
    }

    /// Runs a program whose failure is an error: that of a tool that is reliable about it.
    pub fn run_ok(&self, cmd: &Cmd) -> anyhow::Result<Output> {
        let output = self.run(cmd)?;
        anyhow::ensure!(
            output.is_success(),
            "{:?} ended with {}: {}",
            cmd.line(),
            output.code.map_or("a signal".to_owned(), |code| format!("exit code {code}")),
            output.tail()
        );
        Ok(output)
    }

    /// Runs a program in place of this one.
    pub fn become_program(&self, cmd: &Cmd) -> RunError {
        self.host.become_program(cmd)
    }

    /// Opens and closes a TCP connection.
    pub fn connect(&self, address: SocketAddr, timeout: Duration) -> std::io::Result<Duration> {
        self.host.connect(address, timeout)
    }

    /// Speaks HTTPS to another node.
    pub fn https(&self, exchange: &Exchange) -> Result<Reply, HttpsError> {
        self.host.https(exchange)
    }

    /// This program's own file, where a copy of it can be started apart from this process.
    pub fn own_program(&self) -> Option<PathBuf> {
        self.host.own_program()
    }

    /// A variable of this process's environment.
    pub fn variable(&self, name: &str) -> Option<String> {
        self.host.variable(name)
    }

    /// Wall clock.
    pub fn now(&self) -> SystemTime {
        self.host.now()
    }

    /// A clock that never goes back.
    pub fn monotonic(&self) -> Duration {
        self.host.monotonic()
    }

    /// Whether this process was told to end and has not said yet that it heard it.
    pub fn is_terminating(&self) -> bool {
        self.host.is_terminating()
    }

    /// What is done from now on takes its time.
    pub fn hear_end(&self) {
        self.host.hear_end();
    }

    /// Lets time pass, for [`crate::Deadline::wait`] only.
    pub fn sleep(&self, duration: Duration) {
        self.host.sleep(duration);
    }
}
