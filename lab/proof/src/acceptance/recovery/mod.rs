//! Scenarios of one area: diagnosis and repair.

pub(crate) mod advice;
pub(crate) mod broken_states;
pub(crate) mod recover;
pub(crate) mod separate_clusters;
pub(crate) mod stuck_states;
pub(crate) mod trust;
pub(crate) mod used_cluster;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] =
    &[SCENARIOS, advice::SCENARIOS, broken_states::SCENARIOS, used_cluster::SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "recover",
        description: "each stuck state is diagnosed, the safe repairs are applied, and nothing else is changed",
        run: recover::run_all,
    },
    Scenario {
        name: "separate-clusters",
        description: "recover, check and site agree on which of two clusters with one name to keep, and their advice works",
        run: separate_clusters::run,
    },
    Scenario {
        name: "trust",
        description: "wrong host keys, bad certificates and root's keys are repaired, and other keys are left alone",
        run: trust::run_all,
    },
];
