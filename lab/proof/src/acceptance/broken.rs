//! The list of scenarios in which something has gone wrong already or is made to at every turn, and of unusual networks.

use super::{Scenario, ipv6, stuck, undone};

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "stuck-creations",
        what: "recover.yml brings back clusters of one as PVE leaves them: on no address, waiting, with an id taken",
        run: stuck::creations,
    },
    Scenario {
        name: "stuck-members",
        what: "the same for members: ids, certificates, lists, removals, and the last one without quorum",
        run: stuck::members,
    },
    Scenario {
        name: "undone",
        what: "a creation or a join that fails leaves the node byte for byte as it was",
        run: undone::joins,
    },
    Scenario {
        name: "ipv6",
        what: "the probe names what is wrong on IPv6 links, and a cluster forms over them",
        run: ipv6::cluster,
    },
];
