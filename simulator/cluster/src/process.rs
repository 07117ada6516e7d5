//! A simulated process. It implements `Host`, so the product's code runs in it unchanged.

use std::io;
use std::net::SocketAddr;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::thread;
use std::time::{Duration, SystemTime};

use host::https::{Exchange, HttpsError, Reply};
use host::{Cmd, FileSystem, Host, Node, Output, PromptResponder, RunError, Socket, Watcher};
use nix::errno::Errno;

use crate::node::install::RUNNING_PROGRAM;
use crate::scheduler::{Killed, Simulation, Wait};
use crate::world::World;
use crate::{network, programs};

/// How long a short sleep may be extended while nothing in the world changes. This saves most polls.
const MAX_IDLE_SLEEP: Duration = Duration::from_millis(500);
/// Once a process is this old, it is probably waiting for a timeout, and polls less often.
const LONG_RUNNING: Duration = Duration::from_secs(12);
/// The shortest sleep of such a process.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(4);
/// The longest sleep of a validation. Its inspections take most of a case's processor time, so each of its sleeps is as
/// long as the validation has already run.
const MAX_VALIDATION_INTERVAL: Duration = Duration::from_secs(20);

/// The panic payload that unwinds a program that replaces itself with another.
pub struct Replacement(pub Cmd);

/// A handle to a process on a node.
#[derive(Clone)]
pub struct Process {
    pub simulation: Simulation,
    pub node: usize,
    pub pid: u32,
    /// When the caller of the current program gives up on it. This is `None` in the product's own code, which checks
    /// that pmxcfs is working before each change and therefore does not block.
    pub program_deadline: Option<Duration>,
}

impl Process {
    pub fn new(simulation: &Simulation, node: usize, pid: u32) -> Self {
        Self { simulation: simulation.clone(), node, pid, program_deadline: Some(Duration::MAX) }
    }

    /// Returns the host on which the product's code runs in this process.
    pub fn as_node(&self) -> Node {
        Node::new(Self { program_deadline: None, ..self.clone() })
    }

    /// Starts a process that runs `work`, and returns its ID.
    pub fn spawn(
        simulation: &Simulation,
        node: usize,
        name: &str,
        work: impl FnOnce(&Self) + Send + 'static,
    ) -> u32 {
        let pid = simulation.world().add_process(node, name);
        let process = Self::new(simulation, node, pid);
        simulation.spawn(pid, move || work(&process));
        pid
    }

    /// Returns the world, for a process that is alive. A dead process is unwound instead, and its destructors get an
    /// error, so that they change nothing.
    pub fn enter(&self) -> io::Result<MutexGuard<'_, World>> {
        let world = self.simulation.world();
        if world.processes.contains_key(&self.pid) {
            return Ok(world);
        }
        drop(world);
        if thread::panicking() { Err(Errno::ESRCH.into()) } else { panic::resume_unwind(Box::new(Killed)) }
    }

    /// Announces a change, which gives a fault the chance to strike first.
    pub fn effect(&self, description: String) -> io::Result<MutexGuard<'_, World>> {
        self.enter()?.record_effect(self.pid, description);
        self.enter()
    }

    /// Lets exactly this much time pass.
    pub fn pause(&self, duration: Duration) -> io::Result<()> {
        self.wait_for(duration, |_| false).map(drop)
    }

    pub fn wait_for(
        &self,
        timeout: Duration,
        condition: impl Fn(&World) -> bool + Send + Clone + 'static,
    ) -> io::Result<bool> {
        drop(self.enter()?);
        let holds = self.simulation.wait_for(timeout, condition);
        self.enter().map(|_| holds)
    }

    pub fn node_name(&self) -> String {
        self.simulation.world().nodes[self.node].name.clone()
    }

    pub fn text(&self, path: &str) -> Option<String> {
        self.enter().ok()?.text(self.node, path)
    }

    /// Waits for another thread of this process to end, even if the process is dead.
    fn await_thread(&self, id: u64) {
        while self.simulation.world().scheduler.contains(id) {
            self.simulation.wait_for(MAX_IDLE_SLEEP, move |world| !world.scheduler.contains(id));
        }
    }

    /// Sleeps for at least `duration`, until anything has changed.
    fn idle(&self, duration: Duration) -> io::Result<()> {
        let world = self.enter()?;
        let (now, changes, own) = (world.now, world.changes, &world.processes[&self.pid]);
        let shortest_sleep = match now - own.started_at {
            age if own.name == "pve_cluster_validate" => age.min(MAX_VALIDATION_INTERVAL),
            age if age > LONG_RUNNING => SLOW_POLL_INTERVAL,
            _ => Duration::ZERO,
        };
        drop(world);
        let not_before = now + duration.max(shortest_sleep).max(Duration::from_millis(1));
        let condition = Box::new(move |world: &World| world.changes != changes);
        self.simulation.wait(Wait { not_before, condition, deadline: not_before.max(now + MAX_IDLE_SLEEP) });
        self.enter().map(drop)
    }
}

impl Host for Process {
    fn files(&self) -> &dyn FileSystem {
        self
    }

    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        programs::run(self, cmd)
    }

    fn run_interactive(&self, cmd: &Cmd, responder: &mut PromptResponder<'_>) -> Result<Output, RunError> {
        programs::run_interactive(self, cmd, responder)
    }

    fn exec(&self, cmd: &Cmd) -> RunError {
        panic::resume_unwind(Box::new(Replacement(Cmd::new(&cmd.program, &cmd.args, cmd.timeout))))
    }

    fn env_var(&self, name: &str) -> Option<String> {
        self.simulation.world().processes.get(&self.pid)?.environment.get(name).cloned()
    }

    fn connect(&self, address: SocketAddr, timeout: Duration) -> io::Result<Duration> {
        network::connect(self, address, timeout).map(|_| network::ROUND_TRIP)
    }

    fn bind(&self, address: SocketAddr) -> io::Result<Socket> {
        network::bind(self, address)
    }

    fn wait_for_datagram(&self, _: &[Socket], timeout: Duration) {
        let pid = self.pid;
        let _ = self.wait_for(timeout.max(network::ROUND_TRIP), move |world| {
            world.sockets.values().any(|socket| socket.pid == pid && !socket.received.is_empty())
        });
    }

    fn https(&self, exchange: &Exchange) -> Result<Reply, HttpsError> {
        network::https(self, exchange)
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        bytes.copy_from_slice(&self.simulation.world().random.bytes(bytes.len()));
    }

    fn process_id(&self) -> u32 {
        self.pid
    }

    fn now(&self) -> SystemTime {
        self.simulation.world().wall_clock()
    }

    fn monotonic(&self) -> Duration {
        self.simulation.world().now
    }

    /// A dead process counts as terminating, so that no destructor waits for anything.
    fn is_terminating(&self) -> bool {
        self.simulation
            .world()
            .processes
            .get(&self.pid)
            .is_none_or(|own| own.has_sigterm && !own.ignores_sigterm)
    }

    fn acknowledge_termination(&self) {
        self.simulation
            .world()
            .processes
            .get_mut(&self.pid)
            .into_iter()
            .for_each(|own| own.ignores_sigterm = true);
    }

    fn sleep(&self, duration: Duration) {
        // The only error is that this process is dead, which its next call reports.
        let _ = self.idle(duration);
    }

    fn run_workers(&self, threads: usize, worker: &(dyn Fn() + Sync)) {
        let ids: Vec<_> =
            (1..threads).map(|_| self.simulation.world().scheduler.add(Some(self.pid))).collect();
        let result = thread::scope(|scope| {
            ids.iter().for_each(|id| _ = scope.spawn(|| self.simulation.run_thread(*id, worker)));
            let result = panic::catch_unwind(AssertUnwindSafe(worker));
            ids.iter().for_each(|id| self.await_thread(*id));
            result
        });
        result.unwrap_or_else(|payload| panic::resume_unwind(payload));
        // The other workers have no results if the process has died.
        drop(self.enter());
    }

    fn run_with_watcher(&self, interval: Duration, watch: Watcher<'_>, work: Box<dyn FnOnce() + '_>) {
        // Without an interval, the two parts are independent queries, and their order does not matter.
        if interval.is_zero() {
            work();
            return watch(&|| false);
        }
        let is_done = Arc::new(AtomicBool::new(false));
        let id = self.simulation.world().scheduler.add(Some(self.pid));
        let result = thread::scope(|scope| {
            let is_running = || self.idle(interval).is_ok() && !is_done.load(Ordering::SeqCst);
            scope.spawn(move || self.simulation.run_thread(id, || watch(&is_running)));
            let result = panic::catch_unwind(AssertUnwindSafe(work));
            is_done.store(true, Ordering::SeqCst);
            self.simulation.world().changes += 1;
            self.await_thread(id);
            result
        });
        result.unwrap_or_else(|payload| panic::resume_unwind(payload));
    }

    fn current_exe(&self) -> Option<String> {
        Some(RUNNING_PROGRAM.to_owned())
    }
}
