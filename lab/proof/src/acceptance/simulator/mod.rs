//! Scenarios of one area: comparing the simulator with the lab.

pub(crate) mod cross_check;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[cross_check::SCENARIOS];
