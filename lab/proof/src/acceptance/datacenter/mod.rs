//! Scenarios of one area: API tokens and datacenter settings.

pub(crate) mod api_address;
pub(crate) mod initial_setup;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[api_address::SCENARIOS, initial_setup::SCENARIOS];
