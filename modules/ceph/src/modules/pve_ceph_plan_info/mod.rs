//! `pve_ceph_plan_info`: what is to be done for the Ceph that is wanted, and what prevents it. Pure.

pub mod spec;
mod turns;
mod wanted;

use ansible_module::{Failure, Module, Outcome};
use formats::finding::{fatal_lines, warning_lines};
use host::Node;
use module_support::steps::Steps;
use serde_json::{Map, Value, json};

use crate::plan::{Wanted, plan};
use turns::Turns;

use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let steps = Steps::start(node);
    let (fail_on_refuse, state) = (args.fail_on_refuse, args.state);
    let wanted = Wanted::try_from(args)?;
    if state == spec::State::Absent {
        return Ok(Outcome::unchanged("monitors go last").with("removal", turns::removal(&wanted.hosts)));
    }
    let plan = plan(&wanted);
    let refusals = fatal_lines(&plan.checks);
    let Value::Object(mut fields) = json!(plan) else {
        return Err(Failure::new("the plan is not a mapping"));
    };
    fields.extend(Map::from_iter([
        ("refusals".to_owned(), json!(refusals)),
        ("pools".to_owned(), json!(wanted.pools)),
        ("elapsed".to_owned(), json!(steps.elapsed(node))),
    ]));
    let warn = |warnings: Vec<String>, outcome: Outcome| warnings.into_iter().fold(outcome, Outcome::warn);
    if !refusals.is_empty() && fail_on_refuse {
        let msg = format!("nothing was changed: Ceph can't be set up\n{}", refusals.join("\n"));
        return Err(Failure::new(msg).with_fields(fields));
    }
    let msg = match (refusals.len(), plan.steps.as_slice()) {
        (1.., _) => format!("Ceph can't be set up: {} checks failed", refusals.len()),
        (_, []) => "Ceph on every node is as configured".to_owned(),
        (_, steps) => steps.join("; "),
    };
    // In check mode the play changes nothing either: so here it is said whether it would.
    let is_changed = is_check && !plan.steps.is_empty();
    let unknown = plan
        .unknown
        .iter()
        .map(|name| format!("{name} has left Ceph already: leave it out of pve_ceph_drain"));
    Ok(warn(
        warning_lines(&plan.checks).into_iter().chain(unknown).collect(),
        Outcome::new(is_changed, msg).with_fields(fields).with_fields(Turns::of(&wanted.hosts, &plan)),
    ))
}

pub(crate) use spec::{OSDS, POOL, disks};

#[cfg(test)]
mod tests {
    use fake::Fake;
    use fake::harness::{run_module, fields, invocation};

    use super::*;

    fn call(args: Value) -> Map<String, Value> {
        fields(run_module(run, &Fake::standalone("pve1", "10.88.0.11").node(), &invocation(&MODULE, args)))
    }

    fn node(disk: &str) -> Value {
        let disk_of_it = json!({"path": "/dev/disk/by-id/a", "device": "/dev/sda", "names": ["/dev/disk/by-id/a"], "size": 8_000_000_000u64});
        let address = json!({"interface": "eno1", "address": "10.88.0.11", "prefix": 24});
        let ceph = json!({"node": "pve1", "addresses": [address], "clock_offset": 0.0, "memory": 8192, "disks": [disk_of_it]});
        json!({"name": "pve1", "address": "10.88.0.11", "osds": [disk], "ceph": ceph})
    }

    #[test]
    fn a_plan_and_its_refusals_are_reported() {
        let pool = json!({"name": "vm", "size": 1, "min_size": 1});
        let good = call(json!({"nodes": [node("/dev/disk/by-id/a")], "pools": [pool]}));
        assert_eq!(good["msg"], "pve1 gets a monitor, a manager, an OSD on /dev/disk/by-id/a (8.0 GB)");
        assert_eq!(good["services"], json!({"pve1": ["mon", "mgr"]}));
        let refused = call(json!({"nodes": [node("/dev/disk/by-id/b")]}));
        let msg = refused["msg"].as_str().unwrap();
        assert!(msg.contains("\n[ERROR ceph-disks] pve1: there is no disk /dev/disk/by-id/b in"), "{msg}");
    }

    #[test]
    fn disks_of_the_inventory_are_a_list_or_go_by_node_or_host() {
        let mut bare = node("");
        (bare["osds"], bare["host"]) = (json!([]), json!("one.example"));
        let with = |disks: Value| {
            call(json!({"nodes": [bare], "disks": {"one.example": disks}, "fail_on_refuse": false}))
        };
        let list = json!(["/dev/disk/by-id/a"]);
        for disks in [list.clone(), json!({"pve1": list}), json!({"one.example": list})] {
            assert_eq!(with(disks)["osd_hosts"], json!(["pve1"]));
        }
        assert_eq!(with(json!({"pve1": null}))["is_without_disks"], true);
        assert_eq!(
            with(json!({"pve7": list}))["msg"],
            "pve_ceph_osds names pve7, but there is no such node: the nodes are pve1"
        );
    }

    #[test]
    fn nodes_go_by_any_of_their_names() {
        let args = json!({"nodes": [node("/dev/disk/by-id/a")], "monitors": " PVE1,pve1,", "aliases": {"PVE1": "pve1"}});
        assert_eq!(call(args)["services"], json!({"pve1": ["mon", "mgr"]}));
    }

    #[test]
    fn the_default_pool_is_not_added_to_a_ceph_with_only_other_pools() {
        let pools = |there: Value| {
            let mut node = node("/dev/disk/by-id/a");
            node["ceph"]["pools"] = there;
            call(json!({"nodes": [node], "default_pool": "vm", "fail_on_refuse": false}))["pools"].clone()
        };
        for there in [json!([]), json!(["own", "vm"])] {
            // Without nulls, which an option with choices refuses.
            assert_eq!(pools(there), json!([{"name": "vm", "storage": true}]));
        }
        assert_eq!(pools(json!(["own"])), json!([]));
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        let cases = [
            (json!({"nodes": [node("sda")]}), "\"sda\" is not a disk"),
            (json!({"nodes": [node("/dev/a")], "monitors": ["pve7"]}), "names \"pve7\""),
            (json!({"nodes": [node("/dev/a")], "network": "10.88.0.11"}), "option \"network\""),
            (json!({"nodes": [node("/dev/a")], "pools": [{"name": "vm", "min_size": 1}]}), "min_size 1"),
        ];
        for (args, text) in cases {
            let msg = call(args)["msg"].as_str().unwrap().to_owned();
            assert!(msg.contains(text), "{msg}");
        }
    }
}
