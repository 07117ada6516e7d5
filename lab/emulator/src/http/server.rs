//! The `pveproxy` process (TLS on port 8006) and the `pvedaemon` process (only its service state matters). A
//! reload starts new workers with the current certificate, while the old workers keep serving the previous one for a
//! few seconds. A client can therefore see either certificate.

use std::io::{self, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use super::message::{self, Request};
use super::{handler, tls};
use crate::certificates;
use crate::corosync;
use crate::delays::Step;
use crate::host::Host;
use crate::tasks::epoch;

/// Interval between two rounds of the local resource manager.
const LRM_INTERVAL: Duration = Duration::from_secs(5);
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// One generation of workers: its certificate, and the time at which it stops serving.
struct Generation {
    config: Arc<ServerConfig>,
    serves_until: Option<Instant>,
}

#[derive(Default)]
struct Generations {
    list: Mutex<Vec<Generation>>,
    next_index: AtomicUsize,
}

impl Generations {
    /// Picks the generation for a new connection, round-robin among those that are still serving.
    fn pick(&self) -> Option<Arc<ServerConfig>> {
        let mut list = self.list.lock().unwrap_or_else(PoisonError::into_inner);
        list.retain(|generation| generation.serves_until.is_none_or(|deadline| deadline > Instant::now()));
        let index = self.next_index.fetch_add(1, Ordering::Relaxed);
        list.get(index.checked_rem(list.len())?).map(|generation| Arc::clone(&generation.config))
    }

    /// Starts new workers with the current certificate. The previous ones keep serving until `old_workers_deadline`. As
    /// on PVE, the server keeps running if the certificate is missing.
    fn load(&self, host: &Host, old_workers_deadline: Instant) {
        match load(host) {
            Ok(config) => self.renew(config, old_workers_deadline),
            Err(error) => eprintln!("failed to load local private key: {error}"),
        }
    }

    fn renew(&self, config: Arc<ServerConfig>, old_workers_deadline: Instant) {
        let mut list = self.list.lock().unwrap_or_else(PoisonError::into_inner);
        for previous in list.iter_mut() {
            previous.serves_until.get_or_insert(old_workers_deadline);
        }
        list.push(Generation { config, serves_until: None });
    }
}

fn load(host: &Host) -> Result<Arc<ServerConfig>, String> {
    let (certificate, key) = certificates::served_files(host, &host.nodename());
    let read = |path: &str| host.read_text(path).map_err(|error| format!("{path}: {error}"));
    tls::server(&read(&certificate)?, &read(&key)?)
}

const PROXY_PID: &str = "/run/pveproxy.pid";
const DAEMON_PID: &str = "/run/pvedaemon.pid";

/// Implements `pveproxy start`.
pub fn run_proxy(host: Host) -> ExitCode {
    let Ok(mut signals) = signal_hook::iterator::Signals::new([SIGHUP, SIGTERM, SIGINT]) else {
        return ExitCode::from(255);
    };
    let generations = Arc::new(Generations::default());
    generations.load(&host, Instant::now());
    let listener = match TcpListener::bind(("::", 8006)).or_else(|_| TcpListener::bind(("0.0.0.0", 8006))) {
        Ok(listener) => listener,
        Err(error) => {
            eprintln!("unable to create socket - port 8006: {error}");
            return ExitCode::from(255);
        }
    };
    let acceptor_generations = Arc::clone(&generations);
    let acceptor_host = host.clone();
    std::thread::spawn(move || accept(&listener, &acceptor_host, &acceptor_generations));
    eprintln!("starting server");
    report_started(&host, PROXY_PID);
    for signal in signals.forever() {
        if signal != SIGHUP {
            break;
        }
        eprintln!("server shutdown (restart)");
        host.delays.sleep(Step::ServerRestart);
        generations.load(&host, Instant::now() + host.delays.duration(Step::OldWorkers));
        eprintln!("restarting server");
    }
    eprintln!("server stopped");
    ExitCode::SUCCESS
}

/// Implements `pvedaemon start`. It occupies port 85 like the real daemon, although the emulated pveproxy handles all
/// requests itself.
pub fn run_daemon(host: &Host) -> ExitCode {
    let Ok(mut signals) = signal_hook::iterator::Signals::new([SIGHUP, SIGTERM, SIGINT]) else {
        return ExitCode::from(255);
    };
    let listener = TcpListener::bind(("127.0.0.1", 85));
    let lrm_host = host.clone();
    std::thread::spawn(move || maintain_lrm_status(&lrm_host));
    report_started(host, DAEMON_PID);
    for signal in signals.forever() {
        if signal != SIGHUP {
            break;
        }
    }
    drop(listener);
    ExitCode::SUCCESS
}

/// Maintains the status file that PVE's local resource manager writes on a node without HA. The file is created soon
/// after the cluster file system becomes writable.
fn maintain_lrm_status(host: &Host) {
    loop {
        let path = host.node_file("lrm_status");
        if !host.exists(&path) && corosync::has_quorum(host) {
            let status = format!(
                "{{\"timestamp\":{},\"results\":{{}},\"mode\":\"active\",\"state\":\"wait_for_agent_lock\"}}\n",
                epoch()
            );
            // The node directory may not exist yet, or quorum may just have been lost. The next round retries.
            let _ = host.write(&path, status.as_bytes(), 0o640);
        }
        std::thread::sleep(LRM_INTERVAL);
    }
}

/// Implements `pveproxy restart` and `pvedaemon restart`, which systemd runs for a reload. Simulates Perl's start-up
/// time, then sends SIGHUP.
pub fn restart(host: &Host, name: &str) -> ExitCode {
    let (step, file) = match name {
        "pveproxy" => (Step::ReloadProxy, PROXY_PID),
        _ => (Step::ReloadDaemon, DAEMON_PID),
    };
    host.delays.sleep(step);
    let pid = host.read_text(file).ok().and_then(|text| text.trim().parse().ok());
    let result = pid.map(|pid| kill(Pid::from_raw(pid), Signal::SIGHUP));
    match result {
        Some(Ok(())) => ExitCode::SUCCESS,
        _ => {
            eprintln!("{name} is not running");
            ExitCode::from(255)
        }
    }
}

/// Writes the PID file that PVE's tools read, and notifies systemd.
fn report_started(host: &Host, pid_file: &str) {
    if let Err(error) = host.write(pid_file, format!("{}\n", std::process::id()).as_bytes(), 0o644) {
        eprintln!("{pid_file}: {error}");
    }
    notify_ready();
}

/// Notifies systemd that the service is up (sd_notify(3)).
fn notify_ready() {
    let Ok(path) = std::env::var("NOTIFY_SOCKET") else { return };
    let result = UnixDatagram::unbound().and_then(|socket| match path.strip_prefix('@') {
        Some(name) => {
            use std::os::linux::net::SocketAddrExt;
            let address = std::os::unix::net::SocketAddr::from_abstract_name(name)?;
            socket.send_to_addr(b"READY=1", &address)
        }
        None => socket.send_to(b"READY=1", &path),
    });
    if let Err(error) = result {
        eprintln!("can't notify systemd: {error}");
    }
}

fn accept(listener: &TcpListener, host: &Host, generations: &Arc<Generations>) {
    for socket in listener.incoming().map_while(Result::ok) {
        let picked = generations.pick().or_else(|| {
            generations.load(host, Instant::now());
            generations.pick()
        });
        let Some(config) = picked else { continue };
        let host = host.clone();
        std::thread::spawn(move || {
            // A client that disconnects or does not use TLS is not worth reporting.
            let _ = serve(socket, config, &host);
        });
    }
}

fn serve(socket: TcpStream, config: Arc<ServerConfig>, host: &Host) -> io::Result<()> {
    socket.set_read_timeout(Some(IDLE_TIMEOUT))?;
    let connection = ServerConnection::new(config).map_err(io::Error::other)?;
    let mut stream = StreamOwned::new(connection, socket);
    while let Some(request) = message::read_request(&mut stream)? {
        let keep_alive = wants_keep_alive(&request);
        let response = handler::handle(host, &request);
        let stays_open = keep_alive && response.status != 401;
        response.write(&mut stream, &message::http_date(epoch()), stays_open)?;
        if !stays_open {
            break;
        }
    }
    stream.conn.send_close_notify();
    stream.flush()
}

fn wants_keep_alive(request: &Request) -> bool {
    request.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("keep-alive"))
}
