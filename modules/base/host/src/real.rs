//! The implementation of the host abstraction for a real machine: processes, threads, sockets and clocks.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};
use std::{io, thread};

use signal_hook::consts::signal::SIGTERM;

use super::{Cmd, FileSystem, Host, Output, PromptResponder, RealFiles, RunError, Socket, Watcher};
use super::{datagrams, process, threads};
use crate::https::{Exchange, HttpsError, Reply};

/// The machine on which this process runs.
pub struct RealHost {
    files: RealFiles,
    started: Instant,
    terminating: Arc<AtomicBool>,
    is_termination_acknowledged: AtomicBool,
}

impl RealHost {
    /// Creates a host whose files are below `root`, for tests.
    pub fn with_root(root: impl Into<PathBuf>) -> Self {
        Self { files: RealFiles::below(root), ..Self::default() }
    }

    /// Creates a host on which SIGTERM sets a flag instead of killing the process.
    pub(super) fn with_sigterm_handler() -> Self {
        let host = Self::default();
        if let Err(error) = signal_hook::flag::register(SIGTERM, host.terminating.clone()) {
            // SIGTERM will then kill the process, and the next run will recover the operation.
            eprintln!("cannot install the SIGTERM handler: {error}");
        }
        host
    }
}

impl Default for RealHost {
    fn default() -> Self {
        Self {
            files: RealFiles::below("/"),
            started: Instant::now(),
            terminating: Arc::default(),
            is_termination_acknowledged: AtomicBool::new(false),
        }
    }
}

impl Host for RealHost {
    fn files(&self) -> &dyn FileSystem {
        &self.files
    }

    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        process::run(cmd)
    }

    fn exec(&self, cmd: &Cmd) -> RunError {
        match process::command(cmd) {
            Ok(mut command) => RunError::Io { line: cmd.line(), source: command.exec() },
            Err(error) => error,
        }
    }

    fn run_interactive(&self, cmd: &Cmd, responder: &mut PromptResponder<'_>) -> Result<Output, RunError> {
        super::terminal::run_interactive(cmd, responder)
    }

    fn connect(&self, address: SocketAddr, timeout: Duration) -> io::Result<Duration> {
        let started = Instant::now();
        TcpStream::connect_timeout(&address, timeout)?;
        Ok(started.elapsed())
    }

    fn bind(&self, address: SocketAddr) -> io::Result<Socket> {
        Ok(Box::new(datagrams::bind(address)?))
    }

    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    fn is_terminating(&self) -> bool {
        self.terminating.load(Ordering::SeqCst) && !self.is_termination_acknowledged.load(Ordering::SeqCst)
    }

    fn acknowledge_termination(&self) {
        self.is_termination_acknowledged.store(true, Ordering::SeqCst);
    }

    fn sleep(&self, duration: Duration) {
        thread::sleep(duration);
    }

    fn run_workers(&self, threads: usize, worker: &(dyn Fn() + Sync)) {
        threads::run_workers(threads, worker);
    }

    fn run_with_watcher(&self, interval: Duration, watch: Watcher<'_>, work: Box<dyn FnOnce() + '_>) {
        threads::run_with_watcher(interval, watch, work);
    }

    fn https(&self, exchange: &Exchange) -> Result<Reply, HttpsError> {
        crate::https::client::exchange(exchange)
    }

    fn current_exe(&self) -> Option<String> {
        Some("/proc/self/exe".to_owned())
    }

    fn env_var(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }
}
