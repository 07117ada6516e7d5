//! Scenarios of one area: preparing nodes and measuring links.

pub(crate) mod firewall;
pub(crate) mod ipv6;
pub(crate) mod link_probe;
pub(crate) mod recommended_commands;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS, recommended_commands::SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "firewall",
        description: "clients keep their access to a node after it is prepared and after a reboot, whichever firewall it uses",
        run: firewall::access_is_preserved,
    },
    Scenario {
        name: "firewall-undone",
        description: "a firewall change that blocks new connections to the node is rolled back",
        run: firewall::lockout_is_rolled_back,
    },
    Scenario {
        name: "link-probe",
        description: "delay, jitter, packet loss, blocked traffic and a small MTU are reported before any change, and a \
             running corosync is left alone",
        run: link_probe::run_all,
    },
];
