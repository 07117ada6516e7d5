//! Lists the scenarios that start from a broken state, inject a failure at every step, or use an unusual network.

use super::{Scenario, ipv6, stuck, undone};

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "stuck-creations",
        what: "recover.yml repairs stuck single-node clusters: an unreachable address, an admitted node that never \
             joined, and a duplicate node ID",
        run: stuck::creations,
    },
    Scenario {
        name: "stuck-members",
        what: "recover.yml repairs stuck members: IDs, certificates, node lists, removals, and a last member without \
             quorum",
        run: stuck::members,
    },
    Scenario {
        name: "undone",
        what: "a failed cluster creation or join leaves the node unchanged, byte for byte",
        run: undone::joins,
    },
    Scenario {
        name: "ipv6",
        what: "the link probe reports problems on IPv6 links, and a cluster forms over them",
        run: ipv6::cluster,
    },
];
