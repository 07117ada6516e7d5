//! `pve_ceph_info`: reports the Ceph components of a node and which of its disks are usable for OSDs.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::ceph::CephFacts;
use host::Node;
use module_support::steps::Steps;

use crate::facts;
use spec::{Args, Output};

/// The specification and entry point of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let timeout = Duration::from_secs(args.timeout);
    let facts: CephFacts =
        steps.attempt(node, "inspect Ceph and the disks", || facts::gather(node, timeout))?;
    let empty_count = facts.disks.iter().filter(|disk| disk.problem.is_none()).count();
    let summary = match (&facts.version, facts.daemons.as_slice()) {
        (None, _) => "Ceph is not installed".to_owned(),
        (Some(version), []) => format!("Ceph {version} with no daemons"),
        (Some(version), daemons) => format!("Ceph {version} with {}", daemons.join(", ")),
    };
    let msg = format!("{}: {summary}; {empty_count} of {} disks are empty", facts.node, facts.disks.len());
    steps.finish(node, Ok::<_, Failure<Output>>(Outcome::unchanged(msg).returning(Output { ceph: facts })))
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use fake::harness::{fields, invocation, read_tree, run_module};
    use serde_json::json;

    use super::*;

    #[test]
    fn node_without_ceph_reports_its_disks() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let disks = r#"[{"devpath":"/dev/sda","size":100,"type":"ssd","used":"partitions","osdid":-1}]"#;
        fake.answer("pvesh get /nodes/pve1/disks/list --skipsmart 1 --output-format json", 0, disks);
        let before = read_tree(&fake.path("/"));
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({}))));
        assert_eq!(result["msg"], "pve1: Ceph is not installed; 0 of 1 disks are empty");
        assert_eq!(result["ceph"]["disks"][0]["fault"], "it has partitions");
        assert_eq!(result["ceph"]["missing"].as_array().map(Vec::len), Some(5));
        assert_eq!(read_tree(&fake.path("/")), before);
    }
}
