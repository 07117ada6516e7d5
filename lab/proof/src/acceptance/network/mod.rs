//! Scenarios of one area: bridges, bonds and VLANs.

pub(crate) mod bonds;
pub(crate) mod interfaces;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[bonds::SCENARIOS, interfaces::SCENARIOS];
