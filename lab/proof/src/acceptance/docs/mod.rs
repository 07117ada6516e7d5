//! Scenarios of one area: the commands in the documentation.

pub(crate) mod documented;
pub(crate) mod procedure;
pub(crate) mod runbooks;
pub(crate) mod tutorial;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[documented::SCENARIOS, runbooks::SCENARIOS, tutorial::SCENARIOS];
