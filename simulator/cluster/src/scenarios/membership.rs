//! Scenarios that change a cluster's members or links, with the default join method.

use serde_json::json;

use super::{Scenario, add_guest, after_three, site};

pub fn scenarios() -> Vec<Scenario> {
    vec![
        site("two-nodes", "`site` creates a cluster and joins one node", &[0, 1]),
        site("three-nodes", "`site` creates a cluster and joins two nodes at once", &[0, 1, 2]),
        after_three("fourth-node", "`site` adds a node", &[0, 1, 2, 3]),
        Scenario {
            prepare: |simulation| add_guest(simulation, 3),
            variables: json!({"pve_join_with_guests": ["pve4"]}),
            ..after_three("with-guests", "`site` adds a node that has a guest", &[0, 1, 2, 3])
        },
        Scenario {
            playbook: "links",
            variables: json!({"pve_links": {"0": "10.88.0.0/24", "1": "10.89.0.0/24"}}),
            links: &[0, 1],
            ..after_three("links", "`links` adds a second link", &[0, 1, 2])
        },
        Scenario {
            playbook: "remove",
            variables: json!({"pve_remove": "pve3"}),
            ..after_three("remove", "`remove` removes a node", &[0, 1])
        },
        Scenario {
            playbook: "reset",
            variables: json!({"pve_reset_confirm": "sddc-cluster", "pve_reset_guests": [101]}),
            ..after_three("reset", "`reset` dissolves the cluster", &[])
        },
    ]
}
