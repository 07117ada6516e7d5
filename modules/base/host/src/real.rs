//! The real machine behind the host seam: processes, sockets, clocks.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};
use std::{io, thread};

use signal_hook::consts::signal::SIGTERM;

use super::{Cmd, Host, Output, Partner, RunError, Socket, process};
use crate::https::{Exchange, HttpsError, Reply};

/// The machine this process runs on.
pub struct RealHost {
    started: Instant,
    terminating: Arc<AtomicBool>,
    has_heard: AtomicBool,
}

impl RealHost {
    /// SIGTERM does not kill this process, but is noted.
    pub(super) fn that_listens() -> Self {
        let host = Self::default();
        if let Err(error) = signal_hook::flag::register(SIGTERM, host.terminating.clone()) {
            // It is killed by it then, which the next run settles.
            eprintln!("SIGTERM can't be listened for: {error}");
        }
        host
    }
}

impl Default for RealHost {
    fn default() -> Self {
        Self { started: Instant::now(), terminating: Arc::default(), has_heard: AtomicBool::new(false) }
    }
}

impl Host for RealHost {
    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        process::run(cmd)
    }

    fn become_program(&self, cmd: &Cmd) -> RunError {
        match process::command(cmd) {
            Ok(mut command) => RunError::Io { line: cmd.line(), source: command.exec() },
            Err(error) => error,
        }
    }

    fn converse(&self, cmd: &Cmd, partner: &mut Partner<'_>) -> Result<Output, RunError> {
        super::terminal::converse(cmd, partner)
    }

    fn connect(&self, address: SocketAddr, timeout: Duration) -> io::Result<Duration> {
        let started = Instant::now();
        TcpStream::connect_timeout(&address, timeout)?;
        Ok(started.elapsed())
    }

    fn bind(&self, address: SocketAddr) -> io::Result<Socket> {
        Socket::bind(address)
    }

    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    fn is_terminating(&self) -> bool {
        self.terminating.load(Ordering::SeqCst) && !self.has_heard.load(Ordering::SeqCst)
    }

    fn hear_end(&self) {
        self.has_heard.store(true, Ordering::SeqCst);
    }

    fn sleep(&self, duration: Duration) {
        thread::sleep(duration);
    }

    fn https(&self, exchange: &Exchange) -> Result<Reply, HttpsError> {
        crate::https::client::exchange(exchange)
    }

    fn own_program(&self) -> Option<PathBuf> {
        Some(PathBuf::from("/proc/self/exe"))
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }
}
