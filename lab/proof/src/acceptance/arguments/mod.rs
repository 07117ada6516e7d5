//! Scenarios of one area: the arguments of the modules, as the examples and plain plays pass them.

pub(crate) mod examples;
pub(crate) mod plain_plays;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS, examples::SCENARIOS];

const SCENARIOS: &[Scenario] = &[Scenario {
    name: "plain-plays",
    description: "plays without the roles join a node with its guest, add a link, back up, restore, shut down and start",
    run: plain_plays::run_all,
}];
