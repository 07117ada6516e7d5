//! Scenarios of one area: backup, restore, and shutdown of the whole cluster.

pub(crate) mod disaster_recovery;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[disaster_recovery::SCENARIOS];
