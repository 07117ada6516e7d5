//! Scenarios of one area: the lab as users run it.

pub(crate) mod user_lab;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[user_lab::SCENARIOS];
