//! `pve_ceph_plan`: what is to be done for the Ceph that is wanted, and what speaks against it. Pure.

mod spec;

use ansible_module::{Failure, Invocation, Module, Outcome};
use pve::Node;
use pve::ceph::plan::{Host, Wanted, plan};
use pve::formats::network::Network;
use pve::formats::verdict::{fatal_lines, warning_lines};
use serde_json::{Map, Value, json};

use crate::steps::Steps;

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call) };

fn run(node: &Node, call: &Invocation) -> Result<Outcome, Failure> {
    let args: spec::Args = call.args()?;
    let steps = Steps::start(node);
    let fail_on_refuse = args.fail_on_refuse;
    let plan = plan(&Wanted::try_from(args)?);
    let refusals = fatal_lines(&plan.checks);
    let Value::Object(mut fields) = json!(plan) else {
        return Err(Failure::new("the plan is not a mapping"));
    };
    fields.extend(Map::from_iter([
        ("refusals".to_owned(), json!(refusals)),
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
    let is_changed = call.check_mode && !plan.steps.is_empty();
    let unknown = plan
        .unknown
        .iter()
        .map(|name| format!("{name} has left Ceph already: leave it out of pve_ceph_drain"));
    Ok(warn(
        warning_lines(&plan.checks).into_iter().chain(unknown).collect(),
        Outcome::new(is_changed, msg).with_fields(fields),
    ))
}

impl TryFrom<spec::Args> for Wanted {
    type Error = Failure;

    fn try_from(args: spec::Args) -> Result<Self, Failure> {
        let network = |name: &str, text: Option<String>| {
            let parsed = Network::list(&text.unwrap_or_default());
            parsed.map_err(|error: anyhow::Error| Failure::new(format!("option {name:?}: {error:#}")))
        };
        let mut hosts = Vec::new();
        for node in args.nodes {
            let facts = node.ceph.map(serde_json::from_value).transpose();
            let facts =
                facts.map_err(|error| Failure::new(format!("the facts of {}: {error}", node.name)))?;
            let osds = spec::disks(&node.osds, &node.name)?;
            hosts.push(Host { name: node.name, address: node.address, facts, osds });
        }
        for (option, names) in [
            ("monitors", &args.monitors),
            ("managers", &args.managers),
            ("metadata_servers", &args.metadata_servers),
        ] {
            if let Some(unknown) =
                names.iter().flatten().find(|name| !hosts.iter().any(|host| host.name == **name))
            {
                return Err(Failure::new(format!(
                    "option {option:?} names {unknown:?}, which is not in the inventory"
                )));
            }
        }
        if let Some(fault) = args.pools.iter().find_map(pve::formats::ceph::WantedPool::fault) {
            return Err(Failure::new(fault));
        }
        Ok(Self {
            hosts,
            network: network("network", args.network)?,
            cluster_network: network("cluster_network", args.cluster_network)?,
            monitors: args.monitors,
            managers: args.managers,
            metadata_servers: args.metadata_servers,
            pools: args.pools,
            filesystem: args.filesystem,
            release: args.version,
            drain: args.drain,
            replace: args.replace,
            ignore: args.ignore,
        })
    }
}

pub(crate) use spec::{OSDS, POOL, disks};

#[cfg(test)]
mod tests {
    use pve::fake::Fake;

    use super::*;
    use crate::calling::{fields, invocation};

    fn call(args: Value) -> Map<String, Value> {
        fields(run(&Fake::standalone("pve1", "10.88.0.11").node(), &invocation(&MODULE, args)))
    }

    fn node(disk: &str) -> Value {
        let disk_of_it = json!({"path": "/dev/disk/by-id/a", "device": "/dev/sda", "names": ["/dev/disk/by-id/a"], "size": 8_000_000_000u64});
        let address = json!({"interface": "eno1", "address": "10.88.0.11", "prefix": 24});
        let ceph = json!({"node": "pve1", "addresses": [address], "clock_offset": 0.0, "memory": 8192, "disks": [disk_of_it]});
        json!({"name": "pve1", "address": "10.88.0.11", "osds": [disk], "ceph": ceph})
    }

    #[test]
    fn a_plan_and_its_refusals_are_told() {
        let pool = json!({"name": "vm", "size": 1, "min_size": 1});
        let good = call(json!({"nodes": [node("/dev/disk/by-id/a")], "pools": [pool]}));
        assert_eq!(good["msg"], "pve1 gets a monitor, a manager, an OSD on /dev/disk/by-id/a (8.0 GB)");
        assert_eq!(good["services"], json!({"pve1": ["mon", "mgr"]}));
        let refused = call(json!({"nodes": [node("/dev/disk/by-id/b")]}));
        let msg = refused["msg"].as_str().unwrap();
        assert!(msg.contains("\n[ERROR ceph-disks] pve1: there is no disk /dev/disk/by-id/b in"), "{msg}");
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
