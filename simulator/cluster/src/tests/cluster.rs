//! Brings simulated nodes into the states in which the transcripts were recorded.

use std::sync::MutexGuard;
use std::time::Duration;

use host::{Cmd, FileSystem, Host, Output};
use pve_lab::corosync_conf::CorosyncConf;

use super::transcript::Transcript;
use crate::case;
use crate::node::corosync::{AUTHKEY, LOCAL_CONF};
use crate::node::pmxcfs::{DATABASE, SHARED_CONF};
use crate::node::systemd;
use crate::process::Process;
use crate::programs;
use crate::scheduler::Simulation;
use crate::world::World;

/// Transcripts that show the corosync.conf of three nodes, with config versions 3 and 10.
pub const THREE_NODES: &str = "12-three-nodes/pve1-files/corosync-conf-pve";
pub const THREE_NODES_LATER: &str = "17-delnode/before";

/// Simulated nodes. Node 0 is `pve1`.
pub struct Cluster(Simulation);

/// Returns the corosync.conf that a transcript prints or writes.
pub fn conf_in(path: &str) -> CorosyncConf {
    let transcript = Transcript::load(path);
    let text = [transcript.command(), &transcript.outcome().stdout].concat();
    let (start, end) = (text.find("logging {").unwrap(), text.find("  version: 2\n}\n").unwrap());
    CorosyncConf::parse(&format!("{}  version: 2\n}}\n", &text[start..end])).unwrap()
}

impl Cluster {
    pub fn standalone(node_count: usize) -> Self {
        let cluster = Self(Simulation::start(World::default()));
        for _ in 0..node_count {
            let node = cluster.world().install_node();
            cluster.boot(node);
        }
        cluster
    }

    /// Returns a cluster with the corosync.conf of a transcript.
    pub fn formed_like(path: &str) -> Self {
        let conf = conf_in(path);
        let cluster = Self::created(conf.nodes().len());
        cluster.configure(&conf);
        (1..conf.nodes().len()).for_each(|node| cluster.join(node, &conf));
        cluster
    }

    /// Returns nodes of which the first has created a cluster.
    pub fn created(node_count: usize) -> Self {
        let cluster = Self::standalone(node_count);
        cluster.run_ok(0, "pvecm create oracle");
        cluster.settle();
        cluster
    }

    /// Replaces the shared corosync.conf through the first node.
    pub fn configure(&self, conf: &CorosyncConf) {
        self.shell(0).write_like_pve(SHARED_CONF, conf.to_string()).unwrap();
        self.settle();
    }

    /// Does what `pvecm add` does after the node has been admitted.
    pub fn join(&self, node: usize, conf: &CorosyncConf) {
        let shell = self.shell(node);
        shell.write_in_place(AUTHKEY, self.shell(0).files().read(AUTHKEY).unwrap()).unwrap();
        shell.write_in_place(LOCAL_CONF, conf.to_string()).unwrap();
        self.run_ok(node, "systemctl stop pve-cluster");
        shell.remove_file(DATABASE).unwrap();
        self.run_ok(node, "systemctl start pve-cluster");
        self.run_ok(node, "systemctl restart pveproxy");
        self.settle();
    }

    pub fn boot(&self, node: usize) {
        systemd::boot(&self.0, node);
        self.settle();
    }

    pub fn power_off(&self, node: usize) {
        self.world().lose_power(node, true);
        self.settle();
    }

    /// Lets enough time pass for rings to form, for jobs to end, and for all files to reach the disks.
    pub fn settle(&self) {
        self.wait(Duration::from_secs(100));
    }

    pub fn wait(&self, duration: Duration) {
        self.0.wait_for(duration, |_| false);
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.0.world()
    }

    /// Returns a process that runs on the test's own thread.
    pub fn shell(&self, node: usize) -> Process {
        let pid = self.world().add_process(node, "shell");
        Process::new(&self.0, node, pid)
    }

    /// Runs a modelled program, or `cat` with one file.
    pub fn run(&self, node: usize, command: &str) -> Output {
        let (shell, (program, args)) = (self.shell(node), command.split_once(' ').unwrap());
        if program == "cat" {
            return Output { code: Some(0), stdout: shell.text(args).expect(args), stderr: String::new() };
        }
        programs::run(&shell, &Cmd::new(program, args.split(' '), Duration::from_secs(200))).expect(command)
    }

    pub fn run_ok(&self, node: usize, command: &str) {
        let output = self.run(node, command);
        assert_eq!(output.code, Some(0), "{command}: {}", output.stderr);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        case::end(&self.0);
    }
}
