//! The scenarios: each is a starting state, a playbook, and the state that the playbook must reach.

use std::sync::{Mutex, OnceLock, PoisonError};

use host::FileKind;
use interpreter::Play;
use serde_json::{Map, Value, json};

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
    /// The nodes that get a guest before the playbook runs.
    with_guests: &'static [usize],
    playbook: &'static str,
    variables: fn() -> Value,
    /// The nodes that must end up in the cluster. All others must end up standalone.
    pub(crate) members: &'static [usize],
    /// The links that the cluster must end up with.
    pub(crate) links: &'static [u8],
    prepared: OnceLock<Prepared>,
}

/// What is computed once for a scenario.
struct Prepared {
    start: Mutex<World>,
    /// The result and the effects of a run without faults.
    clean: OnceLock<(Mutex<World>, Vec<Effect>)>,
}

const fn site(name: &'static str, description: &'static str, members: &'static [usize]) -> Scenario {
    let node_count = members.len();
    let prepared = OnceLock::new();
    let variables = || json!({});
    Scenario {
        name,
        description,
        after: None,
        node_count,
        with_guests: &[0],
        playbook: "site",
        variables,
        members,
        links: &[0],
        prepared,
    }
}

const fn after_three(
    name: &'static str,
    description: &'static str,
    playbook: &'static str,
    variables: fn() -> Value,
    members: &'static [usize],
) -> Scenario {
    let mut scenario = site(name, description, members);
    (scenario.after, scenario.with_guests) = (Some("three-nodes"), &[]);
    (scenario.playbook, scenario.variables) = (playbook, variables);
    scenario.node_count = if members.len() > 3 { members.len() } else { 3 };
    scenario
}

/// All scenarios.
pub static SCENARIOS: [Scenario; 7] = [
    site("two-nodes", "`site` creates a cluster and joins one node", &[0, 1]),
    site("three-nodes", "`site` creates a cluster and joins two nodes at once", &[0, 1, 2]),
    after_three("fourth-node", "`site` adds a node", "site", || json!({}), &[0, 1, 2, 3]),
    {
        let variables = || json!({"pve_join_with_guests": ["pve4"]});
        let mut scenario = after_three(
            "with-guests",
            "`site` adds a node that has a guest",
            "site",
            variables,
            &[0, 1, 2, 3],
        );
        scenario.with_guests = &[3];
        scenario
    },
    {
        let variables = || json!({"pve_links": {"0": "10.88.0.0/24", "1": "10.89.0.0/24"}});
        let mut scenario = after_three("links", "`links` adds a second link", "links", variables, &[0, 1, 2]);
        scenario.links = &[0, 1];
        scenario
    },
    after_three("remove", "`remove` removes a node", "remove", || json!({"pve_remove": "pve3"}), &[0, 1]),
    after_three(
        "reset",
        "`reset` dissolves the cluster",
        "reset",
        || json!({"pve_reset_confirm": "sddc-cluster", "pve_reset_guests": [101]}),
        &[],
    ),
];

impl Scenario {
    /// Returns the scenario with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        SCENARIOS.iter().find(|scenario| scenario.name == name)
    }

    /// Returns the scenario's playbook run.
    pub fn play(&self) -> Play {
        self.play_with(self.playbook, (self.variables)())
    }

    /// Returns a run of any playbook on the scenario's inventory.
    pub(crate) fn play_with(&self, playbook: &str, variables: Value) -> Play {
        let host = |number: usize| {
            (
                format!("pve{number}"),
                Map::from_iter([("ansible_host".to_owned(), json!(format!("10.88.0.{}", 10 + number)))]),
            )
        };
        let mut extra_vars = variables.as_object().cloned().unwrap_or_default();
        // The simulated nodes have no packet filter.
        extra_vars.insert("pve_firewall_manage".to_owned(), false.into());
        Play {
            playbook: playbook.to_owned(),
            hosts: (1..=self.node_count).map(host).collect(),
            extra_vars,
            ..Play::default()
        }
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
            for &node in self.with_guests {
                let path = format!("/etc/pve/nodes/pve{}/qemu-server/{}.conf", node + 1, 101 + node);
                simulation.world().put(
                    node,
                    &path,
                    FileKind::File,
                    &format!("memory: 512\nname: guest-of-node-{node}\n"),
                );
            }
            // Let everything reach the disks.
            simulation.wait_for(std::time::Duration::from_secs(600), |_| false);
            let start = Mutex::new(case::end(&simulation).copy());
            Prepared { start, clean: OnceLock::new() }
        })
    }
}

fn copy(world: &Mutex<World>) -> World {
    world.lock().unwrap_or_else(PoisonError::into_inner).copy()
}
