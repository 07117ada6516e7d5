//! The scenarios: each is a starting state, a playbook, and the state that the playbook must reach.

mod identity;
mod join_methods;
mod membership;
mod outage;

use std::sync::{LazyLock, Mutex, OnceLock, PoisonError};

use host::FileKind;
use interpreter::Play;
use serde_json::{Value, json};

use crate::case::{self, Case};
use crate::node::systemd;
use crate::scheduler::Simulation;
use crate::world::{Effect, World};

/// A playbook run to inject faults into.
pub struct Scenario {
    /// The name in case IDs.
    pub name: &'static str,
    /// What the playbook does.
    pub description: &'static str,
    /// The scenario whose result is the starting state. Without one, there are no nodes yet.
    after: Option<&'static str>,
    /// The total number of nodes. The missing ones are freshly installed.
    node_count: usize,
    /// Completes the starting state, once all nodes have booted.
    prepare: fn(&Simulation),
    /// What the user does just before the first run.
    pub(crate) begin: fn(&Simulation),
    playbook: &'static str,
    variables: Value,
    /// The variables of single hosts, by host name.
    host_variables: Value,
    /// The nodes that must end up in the cluster. All others must end up standalone.
    pub(crate) members: &'static [usize],
    /// The links that the cluster must end up with.
    links: &'static [u8],
    /// Returns why the world is not in the state that the playbook must reach.
    goal: fn(&Self, &World) -> Option<String>,
    /// Whether the user runs the playbook again after a fault. If not, only the goal of the sequel must be reached.
    pub(crate) is_repeated: bool,
    /// The scenario that follows in a case with faults, in the world that this one leaves.
    pub(crate) sequel: Option<&'static str>,
    prepared: OnceLock<Prepared>,
}

/// What is computed once for a scenario.
struct Prepared {
    start: Mutex<World>,
    /// The result and the effects of a run without faults.
    clean: OnceLock<(Mutex<World>, Vec<Effect>)>,
}

/// All scenarios.
pub static SCENARIOS: LazyLock<Vec<Scenario>> = LazyLock::new(|| {
    let groups =
        [membership::scenarios(), join_methods::scenarios(), outage::scenarios(), identity::scenarios()];
    groups.into_iter().flatten().collect()
});

/// Returns a scenario in which `site` forms a cluster from fresh nodes. The first node has a guest.
fn site(name: &'static str, description: &'static str, members: &'static [usize]) -> Scenario {
    Scenario {
        name,
        description,
        after: None,
        node_count: members.len(),
        prepare: |simulation| add_guest(simulation, 0),
        begin: |_| (),
        playbook: "site",
        variables: json!({}),
        host_variables: json!({}),
        members,
        links: &[0],
        goal: cluster_goal,
        is_repeated: true,
        sequel: None,
        prepared: OnceLock::new(),
    }
}

/// Returns a scenario that starts with a cluster of three nodes.
fn after_three(name: &'static str, description: &'static str, members: &'static [usize]) -> Scenario {
    let node_count = members.len().max(3);
    Scenario { after: Some("three-nodes"), node_count, prepare: |_| (), ..site(name, description, members) }
}

/// Gives a node a guest that is not running. Its ID is 101 on the first node, 102 on the second, and so on.
fn add_guest(simulation: &Simulation, node: usize) {
    let path = format!("/etc/pve/nodes/pve{}/qemu-server/{}.conf", node + 1, 101 + node);
    simulation.world().put(
        node,
        &path,
        FileKind::File,
        &format!("memory: 512\nname: guest-of-node-{node}\n"),
    );
}

/// The usual goal: the scenario's members form a healthy cluster, and all other nodes are standalone.
fn cluster_goal(Scenario { members, links, .. }: &Scenario, world: &World) -> Option<String> {
    let mut others = (0..world.nodes.len()).filter(|node| !members.contains(node));
    world.cluster_problem(members, links).or_else(|| others.find_map(|node| world.standalone_problem(node)))
}

impl Scenario {
    /// Returns the scenario with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        SCENARIOS.iter().find(|scenario| scenario.name == name)
    }

    /// Returns the scenario's playbook run.
    pub fn play(&self) -> Play {
        self.play_with(self.playbook, self.variables.clone())
    }

    /// Returns a run of any playbook on the scenario's inventory.
    pub(crate) fn play_with(&self, playbook: &str, variables: Value) -> Play {
        let host = |number: usize| {
            let name = format!("pve{number}");
            let mut variables = self.host_variables[&name].as_object().cloned().unwrap_or_default();
            variables.insert("ansible_host".to_owned(), json!(format!("10.88.0.{}", 10 + number)));
            (name, variables)
        };
        let mut extra_vars = variables.as_object().cloned().unwrap_or_default();
        // The simulated nodes have no packet filter.
        extra_vars.insert("pve_firewall_manage".to_owned(), false.into());
        // A longer period would only repeat the same inspection more often.
        extra_vars.insert("pve_validate_stable_for".to_owned(), 1.into());
        Play {
            playbook: playbook.to_owned(),
            hosts: (1..=self.node_count).map(host).collect(),
            extra_vars,
            ..Play::default()
        }
    }

    /// Returns why the world is not in the state that the playbook must reach.
    pub(crate) fn goal_problem(&self, world: &World) -> Option<String> {
        (self.goal)(self, world)
    }

    /// Returns the effects of a run without faults.
    pub fn effects(&'static self) -> &'static [Effect] {
        &self.clean_run().1
    }

    fn clean_run(&'static self) -> &'static (Mutex<World>, Vec<Effect>) {
        self.prepared().clean.get_or_init(|| {
            let (report, world) = Case { scenario: self, faults: Vec::new(), seed: 0 }.run_and_keep_world();
            assert!(
                report.violations.is_empty(),
                "{}\n{} fails without any fault: {:?}",
                report.trace.join("\n"),
                self.name,
                report.violations
            );
            (Mutex::new(world), report.effects)
        })
    }

    pub(crate) fn starting_state(&self) -> World {
        copy(&self.prepared().start)
    }

    fn prepared(&self) -> &Prepared {
        self.prepared.get_or_init(|| {
            let previous = self.after.and_then(Self::named).map(|previous| copy(&previous.clean_run().0));
            let simulation = Simulation::start(previous.unwrap_or_default());
            while simulation.world().nodes.len() < self.node_count {
                let node = simulation.world().install_node();
                systemd::boot(&simulation, node);
            }
            case::settle(&simulation);
            (self.prepare)(&simulation);
            // Let everything reach the disks.
            simulation.wait_for(std::time::Duration::from_mins(10), |_| false);
            let start = Mutex::new(case::end(&simulation).copy());
            Prepared { start, clean: OnceLock::new() }
        })
    }
}

fn copy(world: &Mutex<World>) -> World {
    world.lock().unwrap_or_else(PoisonError::into_inner).copy()
}
