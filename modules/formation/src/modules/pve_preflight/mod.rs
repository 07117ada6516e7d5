//! `pve_preflight`: runs all checks on a node and reports whether it is ready. The module is read-only.

mod nodes;
pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::facts::NodeFacts;
use formats::finding::{Finding, Status, fatal_lines, unaccepted_warning_lines};
use host::Node;
use module_support::steps::Steps;
use observe::gather::gather;
use operation::{Journal, Operation, State};

use crate::create;
use crate::credential::seal;
use crate::preflight::{self, Purpose, Requirements};
use spec::{Args, Output};

/// How long to wait for another task that is creating the cluster on this node.
const CREATION_TIMEOUT: Duration = Duration::from_secs(300);

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let creation = latest_creation(node);
    let result = inspect(node, args.clone());
    // Another host's task may create the cluster on this node at any moment, which restarts /etc/pve.
    match latest_creation(node) {
        Some((id, state))
            if result.is_err() && (creation != Some((id.clone(), state)) || is_creating(node)) =>
        {
            // If the creation has failed, its own task reports that.
            let _ = operation::follow(node, &id, CREATION_TIMEOUT);
            inspect(node, args)
        }
        _ => result,
    }
}

fn inspect(node: &Node, args: Args) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let facts = steps.run(node, "gather facts", || gather(node, Duration::from_secs(args.timeout)));
    check(node, args, &facts, steps)
}

/// Returns the ID and state of the latest operation that creates a cluster on this node.
fn latest_creation(node: &Node) -> Option<(String, State)> {
    let journal =
        Journal::all(node).ok()?.into_iter().rfind(|journal| journal.kind == create::Request::KIND)?;
    Some((journal.id, journal.state))
}

fn is_creating(node: &Node) -> bool {
    operation::running(node)
        .is_ok_and(|running| running.is_some_and(|journal| journal.kind == create::Request::KIND))
}

/// Runs the checks on facts that have just been gathered.
pub fn check(node: &Node, mut args: Args, facts: &NodeFacts, mut steps: Steps) -> ModuleResult<Output> {
    let timeout = Duration::from_secs(args.timeout);
    let purpose = purpose(args.purpose.unwrap_or(Purpose::Join), facts, &args.cluster_name);
    let is_report_only = args.report_only;
    let own_name = args.node.clone().unwrap_or_else(|| facts.node.clone());
    let links = nodes::requested_links(&args, facts)?;
    let ignored = [&args.ignore[..], &args.skip].concat();
    let nodes = nodes::complete(args.nodes.take().unwrap_or_default(), &own_name, &links, facts);
    let advisory = if nodes.has_only_names { advisory_checks(&args) } else { Vec::new() };
    let requirements = Requirements {
        own_name,
        nodes: nodes.with_address,
        unresolved_nodes: nodes.without_address,
        advisory,
        ..args.into()
    };
    let checks = steps.run(node, "check", || preflight::run(node, facts, &requirements, purpose, timeout))?;

    let fatal = fatal_lines(&checks);
    let ok = fatal.is_empty();
    let msg = summary(facts, &checks, &fatal);
    if !is_report_only {
        steps.warnings = unaccepted_warning_lines(&checks);
    }
    let is_member = is_member(facts, &requirements.cluster_name);
    // Only a join with a token needs the key, and pve_cluster_create reports if it is missing.
    let public_key = seal::permanent_public_key(node).unwrap_or_default();
    let output = Output {
        checks,
        ok,
        is_member,
        node: facts.node.clone(),
        public_key,
        links,
        facts: Some(facts.clone().into()),
        ignored,
    };
    let result = if ok || is_report_only {
        Ok(Outcome::unchanged(msg).returning(output))
    } else {
        Err(Failure::new(msg).returning(output))
    };
    steps.finish(node, result)
}

/// Returns the role for which the node is checked. A node that is already in the desired cluster is checked as a
/// member, regardless of the requested purpose.
fn purpose(requested: Purpose, facts: &NodeFacts, cluster_name: &str) -> Purpose {
    if is_member(facts, cluster_name) { Purpose::Member } else { requested }
}

fn is_member(facts: &NodeFacts, cluster_name: &str) -> bool {
    facts.cluster.as_ref().is_some_and(|cluster| cluster.name == cluster_name)
}

/// Returns the checks that only warn, because they were not explicitly requested and a cluster can be formed even if
/// they fail.
fn advisory_checks(args: &Args) -> Vec<&'static str> {
    let defaulted = [(args.bridges.is_some(), "bridge-up"), (args.purpose.is_some(), "no-guests")];
    let defaulted = defaulted.into_iter().filter(|(is_given, _)| !is_given).map(|(_, id)| id);
    defaulted.chain(["time-synchronised", "services-enabled", "links-connected"]).collect()
}

fn summary(facts: &NodeFacts, checks: &[Finding], fatal: &[String]) -> String {
    let count = |status: Status| checks.iter().filter(|check| check.status == status).count();
    if fatal.is_empty() {
        let ignored = match count(Status::Ignored) {
            0 => String::new(),
            ignored => format!(", {ignored} ignored"),
        };
        return format!("node {:?} is ready: {} checks passed{ignored}", facts.node, count(Status::Passed));
    }
    format!(
        "node {:?} is not ready: {} of {} checks failed\n{}",
        facts.node,
        fatal.len(),
        checks.len(),
        fatal.join("\n")
    )
}

#[cfg(test)]
mod tests {
    use fake::harness::{fields, invocation, read_tree, run_module};
    use fake::{Fake, golden};
    use serde_json::{Value, json};

    use super::*;

    fn args(extra_args: Value) -> Value {
        let mut args = json!({
            "cluster_name": "prod",
            "nodes": [{"name": "pve1", "address": "10.88.0.11", "links": [{"number": 0, "address": "10.88.0.11"}]}],
        });
        args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
        args
    }

    fn call(fake: &Fake, extra_args: Value) -> serde_json::Map<String, Value> {
        fields(run_module(run, &fake.node(), &invocation(&MODULE, args(extra_args))))
    }

    fn status<'a>(result: &'a serde_json::Map<String, Value>, id: &str) -> &'a str {
        let checks = result["checks"].as_array().unwrap();
        checks.iter().find(|check| check["id"] == id).unwrap()["status"].as_str().unwrap()
    }

    #[test]
    fn healthy_node_is_ready_and_is_not_modified() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let before = read_tree(&fake.path("/"));
        let result = call(&fake, json!({}));
        assert_eq!((&result["ok"], &result["changed"]), (&json!(true), &json!(false)));
        assert!(result["msg"].as_str().unwrap().starts_with("node \"pve1\" is ready: "));
        assert_eq!(read_tree(&fake.path("/")), before);
    }

    #[test]
    fn message_lists_every_failed_check_with_its_remedy() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/corosync/authkey", "key");
        let result = call(&fake, json!({"bridges": ["vmbr0", "vmbr9"]}));
        assert_eq!((&result["failed"], &result["ok"]), (&json!(true), &json!(false)));
        let lines: Vec<&str> = result["msg"].as_str().unwrap().lines().collect();
        assert_eq!(
            lines,
            [
                "node \"pve1\" is not ready: 2 of 59 checks failed",
                "[ERROR bridge-up] bridge vmbr9 does not exist (correct /etc/network/interfaces, then run ifreload \
                 -a)",
                "[ERROR no-remnants] /etc/corosync/authkey: the key of a cluster this node is not in (run sddc.pve.recover, \
                 which shows how to remove the leftovers)",
            ]
        );
    }

    #[test]
    fn ignored_failure_is_counted_but_causes_no_warning() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let call = invocation(&MODULE, args(json!({"bridges": ["vmbr9"], "ignore": ["bridge-up"]})));
        let outcome = run_module(run, &fake.node(), &call).unwrap();
        assert_eq!(outcome.warnings, [""; 0]);
        assert!(outcome.msg.ends_with(", 1 ignored"));
    }

    #[test]
    fn member_of_the_desired_cluster_is_checked_as_a_member() {
        let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        let result = call(&fake, json!({"cluster_name": "oracle"}));
        assert_eq!((&result["ok"], status(&result, "corosync-not-running")), (&json!(true), "skipped"));
        assert_eq!(status(&call(&fake, json!({})), "not-in-foreign-cluster"), "failed");
    }

    #[test]
    fn report_only_never_fails() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let extra_args = json!({"report_only": true, "only": ["packages-installed", "firewall-open"], "packages": ["chrony"]});
        let result = call(&fake, extra_args);
        assert_eq!((result.get("failed"), &result["ok"]), (None, &json!(false)));
        assert_eq!(status(&result, "packages-installed"), "failed");
    }

    fn call_minimal(fake: &Fake, extra_args: Value) -> serde_json::Map<String, Value> {
        let mut args = json!({"cluster_name": "prod"});
        args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
        fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
    }

    #[test]
    fn fresh_node_passes_with_nodes_omitted_or_given_as_names_or_addresses() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        for address in ["10.88.0.12:22", "10.88.0.12:8006"] {
            fake.machine().ports.insert(address.parse().unwrap(), fake::Port::Open);
        }
        for nodes in [
            json!(null),
            json!(["pve1", "pve2", "pve3"]),
            json!("pve1, pve2"),
            json!(["PVE1.example.org", "pve2.example.org"]),
            json!(["10.88.0.11", "10.88.0.12"]),
            json!([{"name": "pve1"}, "pve2"]),
        ] {
            let result = call_minimal(&fake, json!({"nodes": nodes}));
            assert_eq!(
                (&result["ok"], result.get("warnings")),
                (&json!(true), None),
                "{nodes}: {}",
                result["msg"]
            );
            assert_eq!((status(&result, "links-local"), &result["is_member"]), ("passed", &json!(false)));
        }
    }

    #[test]
    fn names_known_only_to_the_inventory_do_not_prevent_a_join() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let with_addresses =
            json!([{"name": "pve1", "address": "10.88.0.11"}, {"name": "pve2", "address": "10.88.0.12"}]);
        for (extra_args, warning) in [
            (json!({"nodes": with_addresses, "ports": []}), "\"pve2\" does not resolve"),
            (json!({"nodes": ["node1", "node2"]}), "node \"pve1\" is not one of node1, node2"),
            (json!({"nodes": ["pve1", "10.88.0.12"]}), "10.88.0.12:22: refused"),
        ] {
            let result = call_minimal(&fake, extra_args);
            assert_eq!(result["ok"], true, "{}", result["msg"]);
            assert!(result["warnings"][0].as_str().unwrap().contains(warning), "{:?}", result["warnings"]);
        }
    }

    #[test]
    fn minimal_call_fails_only_on_required_or_requested_checks() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#);
        std::fs::rename(fake.path("/sys/class/net/vmbr0"), fake.path("/sys/class/net/eno1")).unwrap();
        "eno1".clone_into(&mut fake.machine().addresses[0].interface);
        fake.machine().synchronised = Some(false);
        let result = call_minimal(&fake, json!({}));
        assert_eq!(result["ok"], true, "{}", result["msg"]);
        for id in ["time-synchronised", "bridge-up", "no-guests"] {
            assert!(result["warnings"].to_string().contains(id), "{id}: {}", result["warnings"]);
        }
        let assert_fails = |extra_args: Value, id: &str| {
            let msg = call_minimal(&fake, extra_args)["msg"].to_string();
            assert!(msg.contains(&format!("[ERROR {id}]")), "{msg}");
        };
        assert_fails(json!({"purpose": "join"}), "no-guests");
        assert_fails(json!({"bridges": ["vmbr0"]}), "bridge-up");
        assert_fails(args(json!({})), "no-guests");
        assert_fails(json!({"nodes": ["pve1", "pve2.a.example", "pve2.b.example"]}), "inventory-consistent");
        fake.machine().names.insert("pve1".into(), vec!["127.0.1.1".into()]);
        assert_fails(json!({}), "own-name-resolves");
    }

    #[test]
    fn misspelt_method_is_refused() {
        for method in ["API", "nonsense"] {
            let args =
                json!({"_ansible_module_name": "pve_preflight", "cluster_name": "prod", "method": method});
            let node = Fake::standalone("pve1", "10.88.0.11").node();
            let result = ansible_module::call(&[&MODULE], &node, args.as_object().unwrap().clone());
            assert!(
                result["msg"].as_str().unwrap().contains("must be one of: brokered, ticket, api"),
                "{result:?}"
            );
        }
    }

    #[test]
    fn node_option_overrides_the_host_name() {
        let fake = Fake::standalone("other", "10.88.0.11");
        let result = call(&fake, json!({"node": "pve1", "only": ["node-name-matches"]}));
        let text = "[ERROR node-name-matches] the host name is \"other\", but the inventory names the node \"pve1\" (change \
             one of the two names; to rename a member of a cluster, run sddc.pve.rename)";
        assert_eq!(result["msg"].as_str().unwrap().lines().nth(1), Some(text));
    }
}
