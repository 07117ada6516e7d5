//! A stateful fake of one node, for testing everything above the `Host` trait. Its files are stored under a temporary
//! root, and a simulated machine responds to commands and changes state as the real tools would.
//!
//! The fake is a model rather than a script. For example, quorumtool responds once corosync is started, and stopping
//! pve-cluster empties /etc/pve. A test adds any behaviour that is not modelled with [`Fake::on`] or [`Fake::answer`].
//! A hook that panics simulates the process being killed at that point, and the locks in this file remain usable
//! afterwards. Only tests depend on this crate, so it is not part of the binary.
//!
//! Work that a real node does in several threads runs sequentially here, and time is virtual, so a test makes the same
//! calls in the same order on every run.

pub mod boot_disks;
pub mod ceph;
mod conf_cache;
mod corosync;
mod files;
pub mod fixtures;
pub mod golden;
mod guests;
pub mod harness;
mod iptables;
mod machine;
mod network;
mod programs;
mod pve;
mod qdevice;
mod systemctl;
pub mod zfs;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use host::https::{Exchange, Fingerprint, HttpsError, Purpose, Reply};
use host::{Cmd, FileSystem, Host, Node, Output, PromptResponder, RealFiles, RunError};

use files::FakeFiles;
pub use files::UnconfirmedWrite;
pub use guests::Guests;
pub use machine::{FakeUnit, Machine, Port};

/// A function that intercepts commands. It returns `None` to pass a command on to the next hook, and finally to the
/// model.
pub type Hook = Box<dyn FnMut(&mut Machine, &Cmd) -> Option<Result<Output, RunError>> + Send>;

/// A fake node. It must outlive the [`Node`]s created from it, because dropping it removes the root directory.
pub struct Fake {
    root: tempfile::TempDir,
    shared: Arc<Shared>,
}

struct Shared {
    machine: Mutex<Machine>,
    hooks: Mutex<Vec<Hook>>,
    https_hooks: Mutex<Vec<HttpsHook>>,
    unconfirmed_dirs: Mutex<BTreeMap<String, UnconfirmedWrite>>,
}

/// A function that intercepts HTTPS requests. It returns `None` to pass a request on to the next hook, and finally to
/// the model, which presents the node's certificate on the node's own port 8006 and refuses all other connections.
pub type HttpsHook = Box<dyn FnMut(&mut Machine, &Exchange) -> Option<Result<Reply, HttpsError>> + Send>;

struct FakeHost(Arc<Shared>, FakeFiles);

impl Fake {
    /// Creates a freshly installed standalone PVE 9 node. Its services are running, its name resolves and its clock is
    /// synchronised.
    pub fn standalone(name: &str, address: &str) -> Self {
        let root = tempfile::tempdir().expect("a temporary directory should be available");
        let machine = Machine::new(root.path().to_owned(), name, address);
        let fake = Self {
            root,
            shared: Arc::new(Shared {
                machine: Mutex::new(machine),
                hooks: Mutex::new(Vec::new()),
                https_hooks: Mutex::new(Vec::new()),
                unconfirmed_dirs: Mutex::default(),
            }),
        };
        fake.machine().install();
        fake
    }

    /// Creates a cluster member with the given corosync.conf. Corosync is running and all configured nodes are online.
    pub fn member(name: &str, address: &str, corosync_conf: &str) -> Self {
        let fake = Self::standalone(name, address);
        fake.machine().become_member(corosync_conf);
        fake
    }

    /// Returns a `Node` to pass to the code under test.
    pub fn node(&self) -> Node {
        let files = FakeFiles(self.shared.clone(), RealFiles::below(self.root.path()));
        Node::new(FakeHost(self.shared.clone(), files))
    }

    /// Locks the machine state so that a test can inspect or change it. Release the guard before running the code under
    /// test.
    pub fn machine(&self) -> MutexGuard<'_, Machine> {
        self.shared.machine.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Maps an absolute path on the node to its location under the temporary root.
    pub fn path(&self, path: &str) -> PathBuf {
        self.machine().path(path)
    }

    /// Writes a file, creating its parent directories.
    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        self.machine().write(path, content);
    }

    /// Adds a hook that handles commands before the model does. The most recently added hook runs first.
    pub fn on(
        &self,
        hook: impl FnMut(&mut Machine, &Cmd) -> Option<Result<Output, RunError>> + Send + 'static,
    ) {
        self.shared.hooks.lock().unwrap_or_else(PoisonError::into_inner).insert(0, Box::new(hook));
    }

    /// Adds a hook that handles HTTPS requests before the model does.
    pub fn on_https(
        &self,
        hook: impl FnMut(&mut Machine, &Exchange) -> Option<Result<Reply, HttpsError>> + Send + 'static,
    ) {
        self.shared.https_hooks.lock().unwrap_or_else(PoisonError::into_inner).insert(0, Box::new(hook));
    }

    /// Makes the next creation of a directory fail with EIO, as when pmxcfs loses its connection during the write.
    pub fn interrupt_creation_of(&self, directory: &str, outcome: UnconfirmedWrite) {
        let mut directories = self.shared.unconfirmed_dirs.lock().unwrap_or_else(PoisonError::into_inner);
        directories.insert(directory.to_owned(), outcome);
    }

    /// Makes one exact command line return the given exit code and output.
    pub fn answer(&self, line: &str, code: i32, stdout: &str) {
        let (line, stdout) = (line.to_owned(), stdout.to_owned());
        self.on(move |_, cmd| {
            let output = Output { code: Some(code), stdout: stdout.clone(), stderr: String::new() };
            (cmd.line() == line).then_some(Ok(output))
        });
    }

    /// Sets the date that the API of the node at `address` reports.
    pub fn set_peer_date(&self, address: &'static str, date: &str) {
        let date = date.to_owned();
        self.on_https(move |_, exchange| {
            let is_match =
                matches!(exchange.purpose, Purpose::Date) && exchange.address.ip().to_string() == address;
            let certificate = Fingerprint([0; 32]);
            let reply = Reply { certificate, status: None, date: Some(date.clone()), body: String::new() };
            is_match.then_some(Ok(reply))
        });
    }

    /// Returns every command line that has been run so far.
    pub fn calls(&self) -> Vec<String> {
        self.machine().calls.clone()
    }
}

impl Host for FakeHost {
    fn files(&self) -> &dyn FileSystem {
        &self.1
    }

    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        let mut machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        machine.calls.push(cmd.line());
        for hook in self.0.hooks.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
            if let Some(result) = hook(&mut machine, cmd) {
                machine.sync_pmxcfs();
                return result;
            }
        }
        let result = programs::run(&mut machine, cmd);
        machine.sync_pmxcfs();
        result
    }

    fn run_interactive(&self, cmd: &Cmd, responder: &mut PromptResponder<'_>) -> Result<Output, RunError> {
        let mut machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        machine.calls.push(cmd.line());
        for hook in self.0.hooks.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
            if let Some(result) = hook(&mut machine, cmd) {
                machine.sync_pmxcfs();
                return result;
            }
        }
        let result = pve::run_interactive(&mut machine, cmd, responder);
        machine.sync_pmxcfs();
        result
    }

    fn connect(&self, address: SocketAddr, timeout: Duration) -> std::io::Result<Duration> {
        let machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        match machine.ports.get(&address) {
            Some(Port::Open) => Ok(Duration::from_millis(1)),
            Some(Port::Silent) => {
                let text = format!("connection timed out after {} ms", timeout.as_millis());
                Err(std::io::Error::new(std::io::ErrorKind::TimedOut, text))
            }
            None => Err(std::io::ErrorKind::ConnectionRefused.into()),
        }
    }

    fn https(&self, exchange: &Exchange) -> Result<Reply, HttpsError> {
        let mut machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        for hook in self.0.https_hooks.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
            if let Some(result) = hook(&mut machine, exchange) {
                return result;
            }
        }
        machine.serve_local_api(exchange)
    }

    fn current_exe(&self) -> Option<String> {
        self.0.machine.lock().unwrap_or_else(PoisonError::into_inner).own_program.clone()
    }

    fn now(&self) -> SystemTime {
        let machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        machine.booted + machine.clock
    }

    fn monotonic(&self) -> Duration {
        self.0.machine.lock().unwrap_or_else(PoisonError::into_inner).clock
    }

    fn is_terminating(&self) -> bool {
        let machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        machine.is_terminating && !machine.is_termination_acknowledged
    }

    fn acknowledge_termination(&self) {
        self.0.machine.lock().unwrap_or_else(PoisonError::into_inner).is_termination_acknowledged = true;
    }

    fn sleep(&self, duration: Duration) {
        let mut machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        // Even a zero-length sleep must advance the clock, or a wait would never time out. Virtual time does not pass
        // on its own.
        machine.clock += duration.max(Duration::from_millis(1));
        machine.sync_pmxcfs();
    }
}

fn success(stdout: String) -> Output {
    Output { code: Some(0), stdout, stderr: String::new() }
}

#[cfg(test)]
mod tests;
