//! The state of a simulation: the nodes, their processes, the clock and the trace.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use host::LockKind;

use crate::claims::Configuration;
use crate::faults::Injection;
use crate::node::Machine;
use crate::node::pmxcfs::Database;
use crate::random::Random;
use crate::scheduler::Scheduler;

/// The Unix time at which every simulation starts.
const EPOCH: Duration = Duration::from_secs(1_795_359_600);

/// A running process.
pub struct ProcessState {
    pub node: usize,
    /// The name that the trace shows.
    pub name: String,
    pub started_at: Duration,
    pub has_sigterm: bool,
    /// Whether the process has acknowledged SIGTERM, and ignores it from now on.
    pub ignores_sigterm: bool,
    /// The locks that the process holds, by path.
    pub locks: BTreeMap<String, LockKind>,
    pub environment: BTreeMap<&'static str, String>,
}

/// A bound UDP socket.
pub struct SocketState {
    pub pid: u32,
    pub peer: Option<SocketAddr>,
    pub received: VecDeque<(Vec<u8>, SocketAddr)>,
}

/// Something that pmxcfs or corosync does after a delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    FormRings,
    ConnectPmxcfs(usize),
    ReloadCorosync(usize),
    EndDropout(usize),
    WriteHaStatus,
}

/// A changing operation of a process, at which a fault can be injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    /// The name of the node.
    pub node: String,
    /// The name of the process.
    pub process: String,
    /// The number of tasks that the controller had started.
    pub task: usize,
    /// The virtual time.
    pub time: Duration,
    /// What the process was about to do.
    pub description: String,
}

/// Everything that exists in a simulation.
#[derive(Default)]
pub struct World {
    pub now: Duration,
    pub random: Random,
    pub nodes: Vec<Machine>,
    /// Every version of every pmxcfs database. A config.db file holds an index into this list, so it can be copied,
    /// restored and lost like any other file.
    pub databases: Vec<Arc<Database>>,
    /// The files on the controller, by absolute path.
    pub controller_files: BTreeMap<String, Vec<u8>>,
    pub processes: BTreeMap<u32, ProcessState>,
    pub last_pid: u32,
    pub sockets: BTreeMap<SocketAddr, SocketState>,
    pub events: Vec<(Duration, Event)>,
    pub scheduler: Scheduler,
    /// Counts all changes, so that a polling process need not wake up while nothing changes.
    pub changes: u64,
    pub effects: Vec<Effect>,
    /// The number of tasks that the controller has started.
    pub task_count: usize,
    pub injections: Vec<Injection>,
    /// If set, the next node that loses quorum through a reload drops out of pmxcfs for this long.
    pub dropout: Option<Duration>,
    pub has_new_fault: bool,
    /// The numbers of the tasks in which the last fault struck and the last validation began, or zero.
    pub last_fault_task: usize,
    pub last_validation_task: usize,
    pub is_controller_lost: bool,
    /// The configuration of a node when an operation began, by node and path of the journal.
    pub before_operations: BTreeMap<(usize, String), Configuration>,
    /// The last text that a module put on the screen in addition to its message.
    pub last_shown: String,
    /// The invariants that were broken.
    pub violations: Vec<String>,
    pub trace: Vec<String>,
}

impl World {
    /// Returns a copy of a world in which no process is running.
    pub fn copy(&self) -> Self {
        let (nodes, databases, events) = (self.nodes.clone(), self.databases.clone(), self.events.clone());
        let (now, last_pid, random) = (self.now, self.last_pid, self.random.clone());
        let controller_files = self.controller_files.clone();
        Self { now, random, nodes, databases, controller_files, last_pid, events, ..Self::default() }
    }

    pub fn wall_clock(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + EPOCH + self.now
    }

    pub fn log(&mut self, node: usize, text: &str) {
        self.trace.push(format!("{:9.3} {} {text}", self.now.as_secs_f64(), self.nodes[node].name));
    }

    /// Records a broken invariant.
    pub fn violate(&mut self, text: String) {
        if !self.violations.contains(&text) {
            self.trace.push(format!("{:9.3} VIOLATION {text}", self.now.as_secs_f64()));
            self.violations.push(text);
        }
    }

    pub fn add_process(&mut self, node: usize, name: &str) -> u32 {
        self.last_pid += 1;
        let name = name.to_owned();
        let state = ProcessState {
            node,
            name,
            started_at: self.now,
            has_sigterm: false,
            ignores_sigterm: false,
            locks: BTreeMap::new(),
            environment: BTreeMap::new(),
        };
        self.processes.insert(self.last_pid, state);
        self.last_pid
    }

    /// Removes a process, with its locks, its sockets and its unit. Its threads can have no further effect.
    pub fn end_process(&mut self, pid: u32) {
        if let Some(process) = self.processes.remove(&pid) {
            self.sockets.retain(|_, socket| socket.pid != pid);
            self.process_ended(process.node, pid);
            self.changes += 1;
        }
    }

    pub fn node_at(&self, address: IpAddr) -> Option<usize> {
        self.nodes.iter().position(|node| node.addresses.contains(&address))
    }

    /// Whether packets pass between two nodes.
    pub fn can_reach(&self, from: usize, to: usize) -> bool {
        let is_connected = |node: usize| self.nodes[node].is_on && !self.nodes[node].is_cut_off;
        from == to || is_connected(from) && is_connected(to)
    }

    pub fn schedule(&mut self, delay: Duration, event: Event) {
        self.events.push((self.now + delay, event));
        self.events.sort();
    }

    pub fn next_event(&self) -> Option<Duration> {
        self.events.first().map(|(time, _)| *time)
    }

    pub fn run_event(&mut self) {
        self.changes += 1;
        match self.events.remove(0).1 {
            Event::FormRings => self.form_rings(),
            Event::ConnectPmxcfs(node) => self.connect_pmxcfs(node),
            Event::ReloadCorosync(node) => _ = self.reload_corosync(node),
            Event::EndDropout(node) => self.end_dropout(node),
            Event::WriteHaStatus => self.write_ha_status(),
        }
    }
}
