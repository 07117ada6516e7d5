//! Scenarios of one area: removing nodes from a cluster.

pub(crate) mod leave;
pub(crate) mod retire;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS, retire::SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "remove",
        description: "a powered-off node is removed without leftovers, and every reason to refuse a removal is detected",
        run: leave::remove,
    },
    Scenario {
        name: "rejoin",
        description: "a node leaves and rejoins under the same name while the other members stay quorate",
        run: leave::rejoin,
    },
];
