//! `pve_reset_plan_info`: whether a whole cluster may be taken apart, and for how long. Pure: looks at nothing but its arguments.

pub mod spec;

use std::collections::BTreeSet;

use ansible_module::{Failure, Module, Outcome};

use crate::modules::pve_leave_plan_info::lifetime;
use spec::Args;

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| run(call.args()?) };

/// What the module does, given arguments that are within their ranges.
pub fn run(args: Args) -> Result<Outcome, Failure> {
    let is_reset = |name: &str| args.looks.iter().any(|look| look.node.as_deref() == Some(name));
    let online = args.looks.iter().flat_map(|look| &look.members).map(String::as_str);
    let left: BTreeSet<&str> = online.filter(|name| !is_reset(name)).collect();
    if !left.is_empty() {
        return Err(Failure::new(format!(
            "{} would be left in {} without the others, and without quorum: list every member in the inventory's group of nodes. \
             To take only some nodes out, run this with --limit on them",
            Vec::from_iter(left).join(", "),
            args.cluster_name
        )));
    }
    let rounds = args.looks.len().div_ceil(args.forks.max(1)) as u64;
    Ok(Outcome::unchanged("no member is left behind").with("lifetime", lifetime(args.timeout * rounds)))
}

#[cfg(test)]
mod tests {
    use fake::harness::{fields, invocation};
    use serde_json::{Map, Value, json};

    use super::*;

    fn call(looks: &Value, forks: u8) -> Map<String, Value> {
        fields(run(invocation(&MODULE, json!({"cluster_name": "prod", "looks": looks, "forks": forks}))
            .args()
            .unwrap()))
    }

    #[test]
    fn a_member_that_any_node_sees_online_must_be_reset_too() {
        let looks = json!([{"node": "a", "members": ["a", "c"]}, {"node": "b", "members": ["b", "c", "d"]}]);
        assert!(call(&looks, 5)["msg"].as_str().unwrap().starts_with("c, d would be left in prod"));
    }

    #[test]
    fn high_availability_stays_disarmed_until_the_last_node_has_had_its_time() {
        // The last one has left already.
        let looks = json!([{"node": "a", "members": ["a", "b"]}, {"node": "b", "members": ["a", "b"]}, {"node": "c"}]);
        assert_eq!((&call(&looks, 3)["lifetime"], &call(&looks, 2)["lifetime"]), (&json!(300), &json!(480)));
    }
}
