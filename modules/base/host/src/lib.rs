//! The host abstraction, through which every effect passes: files, programs, the network, threads, clocks and
//! randomness. Unit tests implement the same trait with a stateful fake, and the simulator with a whole cluster.

mod datagrams;
pub mod deadline;
mod file_system;
mod files;
pub mod https;
mod lock;
pub mod paths;
pub mod pmxcfs;
pub mod pmxcfs_group;
mod process;
mod random;
mod read_back;
mod real;
mod real_files;
mod terminal;
pub mod threads;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

pub use secrecy::{ExposeSecret, SecretString};

use crate::https::{Exchange, HttpsError, Reply};
pub use datagrams::{Socket, UdpSocket};
pub use deadline::{Deadline, Progress};
pub use file_system::{Access, File, FileKind, FileSystem, LockKind, Metadata};
pub use files::{FileMode, WriteOutcome, explain_write_error, is_temp_file};
pub use lock::Lock;
pub use random::Random;
pub use real::RealHost;
pub use real_files::RealFiles;

/// A node's access to everything outside this process.
pub trait Host: Send + Sync {
    /// Returns the file system.
    fn files(&self) -> &dyn FileSystem;
    /// Runs a program until it exits or times out.
    fn run(&self, cmd: &Cmd) -> Result<Output, RunError>;
    /// Runs a program on its own pseudo-terminal, with echo disabled, and lets `responder` answer its prompts.
    fn run_interactive(&self, cmd: &Cmd, _responder: &mut PromptResponder<'_>) -> Result<Output, RunError> {
        Err(RunError::NotFound { program: cmd.program.clone() })
    }
    /// Replaces this process with a program, which inherits standard input and output. Returns only on failure.
    fn exec(&self, cmd: &Cmd) -> RunError {
        RunError::NotFound { program: cmd.program.clone() }
    }
    /// Opens and closes a TCP connection, and returns how long the handshake took.
    fn connect(&self, address: SocketAddr, timeout: Duration) -> std::io::Result<Duration>;
    /// Binds a UDP socket to an address of this node.
    fn bind(&self, _address: SocketAddr) -> std::io::Result<Socket> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
    /// Waits until one of the sockets is readable or `timeout` has elapsed. A signal may end the wait early.
    fn wait_for_datagram(&self, sockets: &[Socket], timeout: Duration) {
        datagrams::poll_sockets(sockets, timeout);
    }
    /// Fills a buffer with random bytes that are suitable for keys.
    fn fill_random(&self, bytes: &mut [u8]) {
        getrandom::fill(bytes).expect("the kernel provides random bytes");
    }
    /// Returns the ID of this process.
    fn process_id(&self) -> u32 {
        std::process::id()
    }
    /// Returns the wall-clock time.
    fn now(&self) -> SystemTime;
    /// Returns the time of a monotonic clock.
    fn monotonic(&self) -> Duration;
    /// Whether this process has received a SIGTERM that it has not yet acknowledged. While this is true, every wait
    /// ends immediately.
    fn is_terminating(&self) -> bool {
        false
    }
    /// Acknowledges SIGTERM, so that later waits, such as those of a rollback, get their full time. Further SIGTERMs
    /// are ignored.
    fn acknowledge_termination(&self) {}
    /// Sleeps for `duration`. Call this only from a loop that polls a condition; see [`crate::Deadline::wait`].
    fn sleep(&self, duration: Duration);
    /// Runs `worker` on up to `threads` threads, including the calling one, and waits for all of them. The workers share
    /// one queue, so by default a single one does all the work.
    fn run_workers(&self, _threads: usize, worker: &(dyn Fn() + Sync)) {
        worker();
    }
    /// Runs `watch` concurrently with `work`; see [`Node::run_with_watcher`]. By default, the work finishes before the
    /// watcher's first interval.
    fn run_with_watcher(&self, _interval: Duration, watch: Watcher<'_>, work: Box<dyn FnOnce() + '_>) {
        work();
        watch(&|| false);
    }
    /// Sends an HTTPS request to another node, or only fetches the certificate that it presents.
    fn https(&self, _exchange: &Exchange) -> Result<Reply, HttpsError> {
        Err(HttpsError::Unsupported)
    }
    /// Returns the path of the running executable, so that a copy of it can keep running after this process exits.
    /// Returns `None` if the host cannot start detached processes.
    fn current_exe(&self) -> Option<String> {
        None
    }
    /// Returns an environment variable of this process. Use it only to identify the caller, never to configure
    /// behaviour.
    fn env_var(&self, _name: &str) -> Option<String> {
        None
    }
}

/// Work that runs beside other work. Its argument waits for one interval, and returns whether the other work is still
/// running.
pub type Watcher<'a> = Box<dyn FnOnce(&dyn Fn() -> bool) + Send + 'a>;

/// A callback that answers the prompts of an interactive program. It receives the output since the last answer, and
/// whether the program has printed nothing for several seconds.
pub type PromptResponder<'a> = dyn FnMut(&str, bool) -> PromptAction + 'a;

/// How to react to the output of an interactive program.
pub enum PromptAction {
    /// Wait for more output.
    Wait,
    /// Type this line.
    Answer(SecretString),
    /// Kill the program.
    Kill,
}

/// A program to run. It is never run through a shell. Pass secrets on standard input, never in `args`.
pub struct Cmd {
    /// The program name without a directory. It is looked up in the fixed `PATH`.
    pub program: String,
    /// The arguments, without the program name.
    pub args: Vec<String>,
    /// The text for standard input. If `None`, the program reads from `/dev/null`.
    pub stdin: Option<SecretString>,
    /// The time after which the whole process group is killed.
    pub timeout: Duration,
    /// Whether the timeout restarts whenever the program writes to standard output.
    pub has_idle_timeout: bool,
    /// How long the program may take to exit after it is sent SIGTERM at the timeout.
    pub grace: Duration,
    /// A cancellation flag. Setting it makes the program time out immediately.
    pub cancel: Option<Arc<AtomicBool>>,
}

impl Cmd {
    /// Creates a command with arguments and a timeout.
    pub fn new<A: Into<String>>(program: &str, args: impl IntoIterator<Item = A>, timeout: Duration) -> Self {
        Self {
            program: program.to_owned(),
            args: args.into_iter().map(Into::into).collect(),
            stdin: None,
            timeout,
            has_idle_timeout: false,
            grace: Duration::ZERO,
            cancel: None,
        }
    }

    /// Sends SIGTERM at the timeout, and kills the program only if it does not exit within `grace`.
    #[must_use]
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Lets the program run for as long as it keeps producing output. The timeout then applies to the time since its
    /// last output.
    #[must_use]
    pub fn with_idle_timeout(mut self) -> Self {
        self.has_idle_timeout = true;
        self
    }

    /// Stops the program as if it had timed out when another thread sets the flag.
    #[must_use]
    pub fn cancelled_by(mut self, flag: &Arc<AtomicBool>) -> Self {
        self.cancel = Some(flag.clone());
        self
    }

    fn is_cancelled(&self) -> bool {
        self.cancel.as_ref().is_some_and(|flag| flag.load(Ordering::SeqCst))
    }

    /// Sets the text for standard input.
    #[must_use]
    pub fn stdin(mut self, text: SecretString) -> Self {
        self.stdin = Some(text);
        self
    }

    /// Returns the command line for messages: the program and its arguments, but never its standard input.
    pub fn line(&self) -> String {
        std::iter::once(self.program.as_str())
            .chain(self.args.iter().map(String::as_str))
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Returns the text for standard input. Intended for implementations of [`Host`].
    pub fn input(&self) -> &str {
        self.stdin.as_ref().map_or("", |text| text.expose_secret())
    }
}

/// The exit code and output of a program. The exit codes of Proxmox VE's tools are unreliable, so check the resulting
/// state instead.
#[derive(Clone, Debug, Default)]
pub struct Output {
    /// The exit code, or `None` if the program was killed by a signal.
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

    /// Returns the last lines of standard output and standard error, for use in an error message.
    pub fn tail(&self) -> String {
        let text = format!("{}\n{}", self.stdout.trim_end(), self.stderr.trim_end());
        let lines: Vec<&str> = text.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
        lines[lines.len().saturating_sub(12)..].join("\n")
    }
}

/// The reason why a program could not be run to completion.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The program is not installed.
    #[error("program {program:?} is not installed on this node")]
    NotFound {
        /// The name of the program.
        program: String,
    },
    /// The program was killed because it timed out.
    #[error(
        "{line:?} did not finish within {} s and was killed{}{tail}",
        timeout.as_secs(),
        if tail.is_empty() { "" } else { "; last output: " }
    )]
    TimedOut {
        /// The command line.
        line: String,
        /// The timeout that was exceeded.
        timeout: Duration,
        /// The last lines of the program's output.
        tail: String,
    },
    /// The program printed more than is kept, so its output is incomplete.
    #[error("{line:?} printed more than {} MiB, so its output cannot be used", process::OUTPUT_LIMIT >> 20)]
    TooMuchOutput {
        /// The command line.
        line: String,
    },
    /// A system call failed.
    #[error("cannot run {line:?}")]
    Io {
        /// The command line.
        line: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
}

/// One machine, accessed through [`Host`].
pub struct Node {
    host: Box<dyn Host>,
    /// Whether the last read through [`Node::pmxcfs`] timed out waiting for pmxcfs.
    is_pmxcfs_down: AtomicBool,
}

impl Node {
    /// Returns the machine on which this process runs.
    pub fn real() -> Self {
        Self::new(RealHost::default())
    }

    /// Like [`Self::real`], but SIGTERM only requests termination, so the process can clean up before it exits.
    pub fn real_with_sigterm_handler() -> Self {
        Self::new(RealHost::with_sigterm_handler())
    }

    /// Creates a node on any host.
    pub fn new(host: impl Host + 'static) -> Self {
        Self { host: Box::new(host), is_pmxcfs_down: AtomicBool::new(false) }
    }

    /// Returns the node's file system, for what the other methods of `Node` do not cover.
    pub fn files(&self) -> &dyn FileSystem {
        self.host.files()
    }

    /// Returns the path under which an external program finds a file of the node.
    pub fn path(&self, path: &str) -> PathBuf {
        self.files().external_path(path)
    }

    /// Runs a program to completion. A non-zero exit code is not treated as an error.
    pub fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        self.host.run(cmd)
    }

    /// Runs a program on its own pseudo-terminal and lets `responder` answer its prompts.
    pub fn run_interactive(
        &self,
        cmd: &Cmd,
        responder: &mut PromptResponder<'_>,
    ) -> Result<Output, RunError> {
        self.host.run_interactive(cmd, responder)
    }

    /// Runs a program and returns an error unless it exits with code 0. Use this only for tools whose exit code is
    /// reliable.
    pub fn run_ok(&self, cmd: &Cmd) -> anyhow::Result<Output> {
        let output = self.run(cmd)?;
        anyhow::ensure!(
            output.is_success(),
            "{:?} failed with {}: {}",
            cmd.line(),
            output.code.map_or("a signal".to_owned(), |code| format!("exit code {code}")),
            output.tail()
        );
        Ok(output)
    }

    /// Replaces this process with a program. Returns only on failure.
    pub fn exec(&self, cmd: &Cmd) -> RunError {
        self.host.exec(cmd)
    }

    /// Opens and closes a TCP connection.
    pub fn connect(&self, address: SocketAddr, timeout: Duration) -> std::io::Result<Duration> {
        self.host.connect(address, timeout)
    }

    /// Sends an HTTPS request to another node.
    pub fn https(&self, exchange: &Exchange) -> Result<Reply, HttpsError> {
        self.host.https(exchange)
    }

    /// Returns the path of the running executable, or `None` if the host cannot start a detached copy of it.
    pub fn current_exe(&self) -> Option<String> {
        self.host.current_exe()
    }

    /// Returns the ID of this process.
    pub fn process_id(&self) -> u32 {
        self.host.process_id()
    }

    /// Returns an environment variable of this process.
    pub fn env_var(&self, name: &str) -> Option<String> {
        self.host.env_var(name)
    }

    /// Returns the wall-clock time.
    pub fn now(&self) -> SystemTime {
        self.host.now()
    }

    /// Returns the time of a monotonic clock.
    pub fn monotonic(&self) -> Duration {
        self.host.monotonic()
    }

    /// Whether this process has received a SIGTERM that it has not yet acknowledged.
    pub fn is_terminating(&self) -> bool {
        self.host.is_terminating()
    }

    /// Acknowledges SIGTERM, so that later waits get their full time.
    pub fn acknowledge_termination(&self) {
        self.host.acknowledge_termination();
    }

    /// Sleeps for `duration`. Call this only from a loop that polls a condition; see [`crate::Deadline::wait`].
    pub fn sleep(&self, duration: Duration) {
        self.host.sleep(duration);
    }
}
