//! Lists the scenarios for realistic inventories: every common inventory style produces a cluster, an invalid
//! inventory is refused without any change, and arguments accept both inventory host names and cluster node names.

mod arguments;
mod builder;
mod controller;
mod faults;
mod forms;
mod invalid;
mod members;
mod on_node;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

/// The inventory scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "inventories",
        description: "every common inventory style produces a cluster: addresses, FQDNs, other groups, a local node, ports, a \
             jump host, sudo, a vault",
        run: forms::run_all,
    },
    Scenario {
        name: "wrong-inventories",
        description: "an inventory with a mistake in one host is refused with an error that fits on one screen, and no node \
             is changed",
        run: invalid::run_all,
    },
    Scenario {
        name: "inventory-names",
        description: "playbooks accept a node's inventory name or its cluster name, and report an empty group",
        run: arguments::run_all,
    },
];
