//! `pve_reset_plan_info`: decides whether a whole cluster may be dissolved, and how long HA must stay disarmed. It uses
//! only its arguments and performs no I/O.

pub mod spec;

use std::collections::BTreeSet;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formation::modules::pve_inventory_info;
use formats::inventory::hosts;
use repair::recovery::separate_clusters;

use crate::modules::pve_leave_plan_info::disarm_duration;
use spec::{Args, Output};

/// Entry point and specification of the module.
pub static MODULE: Module<host::Node, Output> =
    Module { spec: &spec::SPEC, run: |_, call| run(call.args()?) };

/// Runs the module with validated arguments.
pub fn run(args: Args) -> ModuleResult<Output> {
    let is_reset = |name: &str| args.looks.iter().any(|result| result.node.as_deref() == Some(name));
    let online = args.looks.iter().flat_map(|result| &result.members).map(String::as_str);
    let left_behind: BTreeSet<&str> = online.filter(|name| !is_reset(name)).collect();
    if !left_behind.is_empty() {
        return Err(Failure::new(format!(
            "{} would be left in {} without the other members and without quorum: add every member to the \
             inventory's node group. To remove only some nodes, select them with --limit",
            Vec::from_iter(left_behind).join(", "),
            args.cluster_name
        )));
    }
    let batches = args.looks.len().div_ceil(args.forks.max(1)) as u64;
    let lifetime = disarm_duration(args.timeout * batches);
    let nodes = hosts::nodes(&pve_inventory_info::hosts(args.hosts)?, &args.cluster_name);
    let is_separate = separate_clusters::are_whole_clusters(&args.cluster_name, &nodes, &args.selected);
    Ok(Outcome::unchanged("no member is left behind").returning(Output { lifetime, is_separate }))
}

#[cfg(test)]
mod tests {
    use fake::harness::{fields, invocation};
    use serde_json::{Map, Value, json};

    use super::*;

    fn run_module(check_results: &Value, forks: u8) -> Map<String, Value> {
        fields(run(invocation(
            &MODULE,
            json!({"cluster_name": "prod", "looks": check_results, "forks": forks}),
        )
        .args()
        .unwrap()))
    }

    #[test]
    fn a_member_that_any_node_sees_online_must_be_reset_too() {
        let check_results =
            json!([{"node": "a", "members": ["a", "c"]}, {"node": "b", "members": ["b", "c", "d"]}]);
        assert!(
            run_module(&check_results, 5)["msg"].as_str().unwrap().starts_with("c, d would be left in prod")
        );
    }

    #[test]
    fn ha_stays_disarmed_until_the_last_nodes_timeout_has_elapsed() {
        // The last node has already left.
        let check_results = json!([{"node": "a", "members": ["a", "b"]}, {"node": "b", "members": ["a", "b"]}, {"node": "c"}]);
        assert_eq!(
            (&run_module(&check_results, 3)["lifetime"], &run_module(&check_results, 2)["lifetime"]),
            (&json!(300), &json!(480))
        );
    }
}
