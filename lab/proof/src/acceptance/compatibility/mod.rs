//! Scenarios of one area: playbooks and clusters of earlier releases.

pub(crate) mod upgrade;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[upgrade::SCENARIOS];
