//! Scenarios of one area: forming a cluster.

pub(crate) mod batches;
pub(crate) mod cluster_formation;
pub(crate) mod concurrent_controllers;
pub(crate) mod concurrent_runs;
pub(crate) mod link_networks;
pub(crate) mod previews;
pub(crate) mod simulated;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] =
    &[SCENARIOS, concurrent_controllers::SCENARIOS, previews::SCENARIOS, simulated::SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "fresh",
        description: "--check --diff shows the plan without changing anything, fresh nodes form one cluster, and a second run \
             changes nothing",
        run: cluster_formation::fresh,
    },
    Scenario {
        name: "fourth",
        description: "a node added to the inventory joins, and the existing members do not change",
        run: cluster_formation::add_fourth_node,
    },
    Scenario {
        name: "waves",
        description: "nine nodes join in batches and lose quorum only while the second node joins, and a failed batch is \
             rolled back",
        run: batches::nine_nodes,
    },
    Scenario {
        name: "first-wave",
        description: "the first node keeps quorum when all joining nodes fail, and they join in the next run",
        run: batches::first_batch_fails,
    },
    Scenario {
        name: "links-by-network",
        description: "each node selects its only address in a link's network",
        run: link_networks::links_by_network,
    },
    Scenario {
        name: "never-two",
        description: "neither --limit nor a host that is down leads to a second cluster",
        run: cluster_formation::no_second_cluster,
    },
    Scenario {
        name: "reset",
        description: "the nodes of a dissolved cluster can form a cluster again",
        run: cluster_formation::reset,
    },
];
