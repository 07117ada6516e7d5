//! Scenarios of one area: real boots in virtual machines.

pub(crate) mod vm_boot;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[vm_boot::SCENARIOS];
