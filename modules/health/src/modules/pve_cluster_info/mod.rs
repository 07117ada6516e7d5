//! `pve_cluster_info`: returns the facts of a node. The module is read-only.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::facts::{ClusterState, NodeFacts};
use host::Node;
use module_support::steps::Steps;
use observe::gather::{add_latencies, add_storages, gather};

use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let timeout = Duration::from_secs(args.timeout);
    let mut info = steps.run(node, "gather facts", || gather(node, timeout));
    if args.link_latency {
        steps.run(node, "query the link latencies", || add_latencies(node, &mut info, timeout));
    }
    if args.storages {
        steps.run(node, "query the storages and replicas", || add_storages(node, &mut info, timeout));
    }
    steps.warnings.clone_from(&info.problems);
    steps
        .finish(node, Ok::<_, Failure<Output>>(Outcome::unchanged(summary(&info)).returning(Output { info })))
}

/// Describes the node's cluster state in one sentence.
pub fn summary(info: &NodeFacts) -> String {
    let node = &info.node;
    let cluster = info.cluster.as_ref().map(|cluster| cluster.name.as_str()).unwrap_or_default();
    match info.state {
        ClusterState::NotInstalled => format!("node {node:?}: Proxmox VE is not installed"),
        ClusterState::Standalone => format!("node {node:?} is not in a cluster"),
        ClusterState::Leftovers => {
            let mut leftovers: Vec<&str> =
                info.leftovers.iter().map(|leftover| leftover.id.as_str()).collect();
            leftovers.dedup();
            format!("node {node:?} is not in a cluster, but has leftovers from one: {}", leftovers.join(", "))
        }
        ClusterState::Member => format!("node {node:?} is a member of {cluster:?} and has quorum"),
        ClusterState::NoQuorum => format!("node {node:?} is a member of {cluster:?} but has no quorum"),
    }
}

#[cfg(test)]
mod tests {
    use fake::harness::{fields, invocation, run_module};
    use fake::{Fake, golden};
    use serde_json::json;

    use super::*;

    #[test]
    fn reports_the_facts_of_a_standalone_node_and_of_a_member() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({}))));
        assert_eq!(result["msg"], "node \"pve1\" is not in a cluster");
        assert_eq!(result["info"]["state"], "standalone");
        assert_eq!((&result["changed"], &result["steps"][0]["status"]), (&json!(false), &json!("ok")));

        let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({}))));
        assert_eq!(result["msg"], "node \"pve1\" is a member of \"oracle\" and has quorum");
        assert_eq!(result["info"]["cluster"]["nodes"][2]["links"]["0"], "10.88.0.13");
    }

    #[test]
    fn latency_is_reported_for_connected_links() {
        let golden_dir = "30-dual-link/11-link1-of-pve3-down-pve1";
        let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in("30-dual-link/10-conf"));
        for (tool, file_name) in [
            ("corosync-cfgtool -s", "cfgtool-s"),
            ("corosync-cmapctl -m stats stats.knet.", "cmapctl-stats-knet"),
        ] {
            fake.answer(tool, 0, &golden::stdout(&format!("{golden_dir}/{file_name}")));
        }
        let latencies = |args: serde_json::Value| {
            let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
            let latency =
                |link: usize, peer: usize| result["info"]["links"][link]["peers"][peer]["latency"].clone();
            [latency(0, 0), latency(1, 0), latency(0, 1), latency(1, 1)]
        };
        // The last link is down, but knet still reports the latency that it measured while the link was up.
        assert_eq!(
            latencies(json!({"link_latency": true})),
            [json!(389), json!(257), json!(343), json!(null)]
        );
        assert_eq!(latencies(json!({})), [json!(null), json!(null), json!(null), json!(null)]);
    }

    #[test]
    fn unreadable_fact_causes_a_warning() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.answer("ip -json address", 1, "");
        let outcome = run_module(run, &fake.node(), &invocation(&MODULE, json!({"timeout": 2}))).unwrap();
        assert_eq!(outcome.warnings.len(), 1);
    }

    #[test]
    fn module_does_not_modify_the_node() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let before = fake::harness::read_tree(&fake.path("/"));
        run_module(run, &fake.node(), &invocation(&MODULE, json!({}))).unwrap();
        assert_eq!(fake::harness::read_tree(&fake.path("/")), before);
    }
}
