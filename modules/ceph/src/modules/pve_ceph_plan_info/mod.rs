//! `pve_ceph_plan_info`: plans the changes needed to reach the desired Ceph configuration, and reports the problems
//! that prevent them. The plan is computed from the module's arguments alone.

mod desired_state;
mod removal_order;
pub mod spec;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::finding::{fatal_lines, warning_lines};
use host::Node;
use module_support::steps::Steps;

use crate::plan::{DesiredState, plan};
use removal_order::RemovalOrder;
use spec::{Args, Output, Planned};

/// The specification and entry point of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let steps = Steps::start(node);
    let (fail_on_refuse, state) = (args.fail_on_refuse, args.state);
    let desired = DesiredState::try_from(args)?;
    if state == spec::State::Absent {
        return Ok(Outcome::unchanged("nodes with a monitor are removed last").returning(Output {
            removal: Some(removal_order::destroy_order(&desired.hosts)),
            ..Output::default()
        }));
    }
    let plan = plan(&desired);
    let refusals = fatal_lines(&plan.checks);
    let elapsed = steps.elapsed(node);
    if !refusals.is_empty() && fail_on_refuse {
        let msg = format!("nothing was changed: Ceph cannot be set up\n{}", refusals.join("\n"));
        let planned = Some(Planned { plan, pools: desired.pools, refusals, elapsed });
        return Err(Failure::new(msg).returning(Output { planned, ..Output::default() }));
    }
    let msg = match (refusals.len(), plan.steps.as_slice()) {
        (1.., _) => format!("Ceph cannot be set up: {} checks failed", refusals.len()),
        (_, []) => "Ceph is already configured as requested on every node".to_owned(),
        (_, steps) => steps.join("; "),
    };
    // In check mode the rest of the play changes nothing, so this module reports whether a real run would make changes.
    let is_changed = check_mode && !plan.steps.is_empty();
    let already_removed_warnings = plan.already_removed.iter().map(|name| {
        format!(
            "{name} has already been removed from Ceph: delete it from pve_ceph_drain or pve_ceph_replace"
        )
    });
    let warnings = warning_lines(&plan.checks).into_iter().chain(already_removed_warnings).collect();
    let order = Some(RemovalOrder::new(&desired.hosts, &plan));
    let planned = Some(Planned { plan, pools: desired.pools, refusals, elapsed });
    Ok(Outcome { warnings, ..Outcome::new(is_changed, msg) }.returning(Output {
        planned,
        order,
        removal: None,
    }))
}

pub(crate) use spec::{OSDS, POOL, disks};

#[cfg(test)]
mod tests {
    use fake::Fake;
    use fake::harness::{fields, invocation, run_module};
    use serde_json::{Map, Value, json};

    use super::*;

    fn call(args: Value) -> Map<String, Value> {
        fields(run_module(run, &Fake::standalone("pve1", "10.88.0.11").node(), &invocation(&MODULE, args)))
    }

    fn node(disk: &str) -> Value {
        let disk_facts = json!({"path": "/dev/disk/by-id/a", "device": "/dev/sda", "names": ["/dev/disk/by-id/a"], "size": 8_000_000_000u64});
        let address = json!({"interface": "eno1", "address": "10.88.0.11", "prefix": 24});
        let ceph = json!({"node": "pve1", "addresses": [address], "clock_offset": 0.0, "memory": 8192, "disks": [disk_facts]});
        json!({"name": "pve1", "address": "10.88.0.11", "osds": [disk], "ceph": ceph})
    }

    #[test]
    fn plan_and_refusals_are_reported() {
        let pool = json!({"name": "vm", "size": 1, "min_size": 1});
        let planned = call(json!({"nodes": [node("/dev/disk/by-id/a")], "pools": [pool]}));
        assert_eq!(
            planned["msg"],
            "pve1: add a monitor, a manager, an OSD on /dev/disk/by-id/a (8.0 GB); if the creation of an OSD \
             fails, wipe its disk again"
        );
        assert_eq!(planned["services"], json!({"pve1": ["mon", "mgr"]}));
        let refused = call(json!({"nodes": [node("/dev/disk/by-id/b")]}));
        let msg = refused["msg"].as_str().unwrap();
        assert!(msg.contains("\n[ERROR ceph-disks] pve1: there is no disk /dev/disk/by-id/b in"), "{msg}");
    }

    #[test]
    fn inventory_disks_can_be_a_list_or_a_mapping_by_node_or_host() {
        let mut node_without_disks = node("");
        (node_without_disks["osds"], node_without_disks["host"]) = (json!([]), json!("one.example"));
        let plan_with_disks = |disks: Value| {
            call(
                json!({"nodes": [node_without_disks], "disks": {"one.example": disks}, "fail_on_refuse": false}),
            )
        };
        let list = json!(["/dev/disk/by-id/a"]);
        for disks in [list.clone(), json!({"pve1": list}), json!({"one.example": list})] {
            assert_eq!(plan_with_disks(disks)["osd_hosts"], json!(["pve1"]));
        }
        assert_eq!(plan_with_disks(json!({"pve1": null}))["is_without_disks"], true);
        assert_eq!(
            plan_with_disks(json!({"pve7": list}))["msg"],
            "pve_ceph_osds lists pve7, but there is no such node: the nodes are pve1"
        );
    }

    #[test]
    fn nodes_can_be_specified_by_any_of_their_names() {
        let args = json!({"nodes": [node("/dev/disk/by-id/a")], "monitors": " PVE1,pve1,", "aliases": {"PVE1": "pve1"}});
        assert_eq!(call(args)["services"], json!({"pve1": ["mon", "mgr"]}));
    }

    #[test]
    fn default_pool_is_not_added_if_ceph_has_only_other_pools() {
        let pools = |existing: Value| {
            let mut node = node("/dev/disk/by-id/a");
            node["ceph"]["pools"] = existing;
            call(json!({"nodes": [node], "default_pool": "vm", "fail_on_refuse": false}))["pools"].clone()
        };
        for existing in [json!([]), json!(["own", "vm"])] {
            // The result must contain no nulls, because an option with choices rejects them.
            assert_eq!(pools(existing), json!([{"name": "vm", "storage": true}]));
        }
        assert_eq!(pools(json!(["own"])), json!([]));
    }

    #[test]
    fn invalid_arguments_are_refused() {
        let cases = [
            (json!({"nodes": [node("sda")]}), "\"sda\" is not a disk"),
            (json!({"nodes": [node("/dev/a")], "monitors": ["pve7"]}), "lists \"pve7\""),
            (json!({"nodes": [node("/dev/a")], "network": "10.88.0.11"}), "option \"network\""),
            (json!({"nodes": [node("/dev/a")], "pools": [{"name": "vm", "min_size": 1}]}), "min_size=1"),
        ];
        for (args, expected) in cases {
            let msg = call(args)["msg"].as_str().unwrap().to_owned();
            assert!(msg.contains(expected), "{msg}");
        }
    }
}
