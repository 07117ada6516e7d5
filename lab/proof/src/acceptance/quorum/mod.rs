//! Scenarios of one area: quorum devices and votes.

pub(crate) mod qdevice;
pub(crate) mod votes;

use crate::acceptance::Scenario;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "qdevice",
        description: "a quorum device adds a vote to a two-node cluster, is reported when it stops voting, and is removed \
             without leftovers",
        run: qdevice::run_all,
    },
    Scenario {
        name: "qdevice-grows",
        description: "a cluster with a quorum device changes from two nodes to four, three and two again, each in one run",
        run: qdevice::grows,
    },
    Scenario {
        name: "two-node",
        description: "a two_node cluster gains a quorum device or a third node without a split brain",
        run: votes::two_node,
    },
    Scenario {
        name: "member-absent",
        description: "a node joins while a member is offline, and site.yml or recover.yml brings that member back",
        run: votes::member_offline,
    },
];
