//! Scenarios of one area: maintenance, updates and major upgrades.

pub(crate) mod guests;
pub(crate) mod major_upgrade;
pub(crate) mod update;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS, major_upgrade::SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "update",
        description: "three nodes are updated and rebooted without losing quorum or a guest; a node that stays offline stops \
             the update, which then resumes",
        run: update::rolling,
    },
    Scenario {
        name: "update-options",
        description: "update.yml migrates guests only for a reboot if asked to, and reboots a node that is up to date",
        run: update::options,
    },
    Scenario {
        name: "maintenance",
        description: "a guest that cannot migrate keeps its node in service; a guest that may be shut down is restarted with \
             the node",
        run: update::maintenance,
    },
    Scenario {
        name: "guests",
        description: "snippets, replicas and storages are checked on each node, the run waits for a backup in progress, and a \
             copied disk is moved back",
        run: guests::run_all,
    },
];
