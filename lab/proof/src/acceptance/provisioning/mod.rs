//! Scenarios of one area: installation on bare metal, and Proxmox VE on Debian.

pub(crate) mod debian;
pub(crate) mod provision;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[debian::SCENARIOS, provision::SCENARIOS];
