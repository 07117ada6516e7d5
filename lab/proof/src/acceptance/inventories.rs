//! Inventories as people write them: every ordinary one forms the cluster, a wrong one is refused with nothing changed,
//! and names in arguments may be the inventory's or the cluster's. This file owns the list of these scenarios.

mod arguments;
mod book;
mod controller;
mod faults;
mod forms;
mod members;
mod on_node;
mod wrong;

use super::Scenario;

/// What is proven of inventories.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "inventories",
        what: "every ordinary form of inventory forms a cluster: addresses, FQDNs, other groups, a local node, ports, a jump host, sudo, a vault",
        run: forms::all,
    },
    Scenario {
        name: "wrong-inventories",
        what: "inventories with a fault in one host are refused on one screen, with nothing changed on any node",
        run: wrong::all,
    },
    Scenario {
        name: "inventory-names",
        what: "playbooks take a node's name as the inventory or the cluster has it, and name the group that is empty",
        run: arguments::all,
    },
];
