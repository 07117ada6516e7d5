//! Scenarios of one area: operations that are interrupted.

pub(crate) mod controller_loss;
pub(crate) mod join_access;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "keys-survive",
        description: "the joining node's own SSH keys work throughout the join, and only on that node",
        run: join_access::keys_survive,
    },
    Scenario {
        name: "join-killed",
        description: "a terminated join rolls back, and the next run succeeds after kill -9",
        run: join_access::join_is_killed,
    },
    Scenario {
        name: "terminated",
        description: "a terminated module reports its termination, and its operation continues",
        run: join_access::module_is_terminated,
    },
    Scenario {
        name: "full-disk",
        description: "a join that runs out of disk space is rolled back, and the node joins in the next run",
        run: join_access::disk_is_full,
    },
];
