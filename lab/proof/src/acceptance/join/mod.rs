//! Scenarios of one area: joining a cluster, with and without guests.

pub(crate) mod concurrent_joins;
pub(crate) mod refusals;
pub(crate) mod rollback;
pub(crate) mod shapes;
pub(crate) mod with_guests;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS, concurrent_joins::SCENARIOS, shapes::SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "refused",
        description: "invalid joins are refused, whether they are brokered or use the API",
        run: refusals::run_all,
    },
    Scenario {
        name: "with-guests",
        description: "nodes join with their running guests once all conflicts are resolved",
        run: with_guests::join,
    },
];
