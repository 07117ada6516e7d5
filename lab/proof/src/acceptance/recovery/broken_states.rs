//! Lists the scenarios that start from a broken state, inject a failure at every step, or use an unusual network.

use crate::acceptance::Scenario;
use crate::acceptance::join::rollback;
use crate::acceptance::preparation::ipv6;
use crate::acceptance::recovery::stuck_states;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "stuck-creations",
        description: "recover.yml repairs stuck single-node clusters: an unreachable address, an admitted node that never \
             joined, and a duplicate node ID",
        run: stuck_states::creations,
    },
    Scenario {
        name: "stuck-members",
        description: "recover.yml repairs stuck members: IDs, certificates, node lists, removals, and a last member without \
             quorum",
        run: stuck_states::members,
    },
    Scenario {
        name: "undone",
        description: "a failed cluster creation or join leaves the node unchanged, byte for byte",
        run: rollback::joins,
    },
    Scenario {
        name: "ipv6",
        description: "the link probe reports problems on IPv6 links, and a cluster forms over them",
        run: ipv6::cluster,
    },
];
