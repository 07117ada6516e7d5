//! A test harness that runs the roles against fake nodes. The planner and the steps are real, and each test controls
//! what the modules return.

mod joins;
mod plans;
mod screen;

use std::any::Any;
use std::collections::BTreeMap;
use std::time::Duration;

use ansible_module::{Failure, ModuleResult, Outcome, Returns};
use fake::harness::{fields, invocation};
use fake::{Fake, golden};
use formation::modules::pve_cluster_join::spec as join;
use formation::modules::pve_join_credential::spec as credential;
use formation::modules::pve_preflight::spec as preflight;
use formats::facts::NodeFacts;
use formats::finding::Finding;
use health::modules::pve_cluster_validate::spec as validation;
use health::validate::View;
use membership::modules::pve_cluster_member::spec as member;
use module_support::session::SessionOutput;
use observe::gather::gather;
use preparation::link_probe::{Listener, Row};
use preparation::modules::{pve_link_findings_info, pve_link_probe, pve_link_probe_info};
use serde_json::{Value, json};

use super::fields::Fields;
use super::*;

/// A recorded module call: the host, the module name without `pve_`, and the arguments.
type RecordedCall = (String, &'static str, Value);
type ModuleStub = Box<dyn Fn(&str, &str, &Value) -> Option<Reply>>;

/// What a stubbed module returns.
enum Reply {
    Changes,
    Fails(String),
    /// The `ModuleResult` of that particular module.
    Exactly(Box<dyn Any>),
}

fn fails(msg: &str) -> Reply {
    Reply::Fails(msg.to_owned())
}

fn exactly<R: Returns + 'static>(result: ModuleResult<R>) -> Reply {
    Reply::Exactly(Box::new(result))
}

/// A simulated controller and its hosts.
struct TestRun {
    /// The facts and variables of each host. The facts are null if the host is unreachable.
    hosts: BTreeMap<String, (Value, Value)>,
    check_mode: bool,
    script_marker: Option<&'static str>,
    /// Files on the nodes, each as host, path and content.
    files: Vec<[&'static str; 3]>,
    stub: ModuleStub,
    /// The HTTP status with which the member's API responds to a login, or `None` if it is unreachable.
    api_status: Option<u16>,
    calls: Vec<RecordedCall>,
    /// The result that each host registered last.
    results: Fields,
    plan: Value,
    /// The result that the member registered for the last admission.
    admitted: Value,
}

fn address(name: &str) -> String {
    format!("10.88.0.{}", 10 + name.trim_start_matches("pve").parse::<u8>().unwrap())
}

/// Returns the default variables of the roles.
fn variables() -> Value {
    let mut variables = json!({ "inventory": { "cluster_name": "oracle", "pve_links": null } });
    variables["node_prepare"] = json!({
        "pve_repository": "keep", "pve_packages": ["chrony"], "pve_hosts_manage": true, "pve_time_service": "auto",
        "pve_time_wait": 30, "pve_firewall_manage": true, "pve_firewall_tcp_ports": ["22"], "pve_firewall_udp_ports": ["111"],
        "pve_firewall_corosync_ports": ["5404:5412"], "pve_host_keys_manage": true, "pve_audit_rotate": true, "pve_audit_keep": 24,
    });
    variables["cluster"] = json!({
        "pve_primary": null, "pve_join_method": "brokered", "pve_join_password": false, "pve_join_fingerprint": null,
        "pve_join_ssh_user": "root", "pve_join_ssh_key": "/etc/sddc-pve/admin/key", "pve_join_host_keys": null,
        "pve_join_wave": null, "pve_join_token_ttl": 3600, "pve_token_coefficient": null, "pve_ha_disarm": false,
        "pve_bridges": ["vmbr0"], "pve_ports": [22, 8006], "pve_preflight_ignore": [], "pve_preflight_skip": [],
        "pve_audit": "required", "pve_probe": true, "pve_probe_count": 20, "pve_probe_latency_limit": 10,
        "pve_probe_loss_limit": 10, "pve_probe_ignore": [], "pve_probe_lifetime": 300, "pve_create_timeout": 120,
        "pve_join_timeout": 180, "pve_trust": true, "pve_trust_renew_days": 30, "pve_trust_timeout": 120,
        "pve_validate_timeout": 60, "pve_validate_stable_for": 6,
    });
    variables
}

fn facts(fake: &Fake) -> Value {
    json!(gather(&fake.node(), Duration::from_secs(1)))
}

fn view_of(host: &str) -> Option<validation::Output> {
    let view = Some(View { node: host.to_owned(), ..View::default() });
    Some(validation::Output { view, ..Default::default() })
}

fn join_request(public_key: String) -> join::Output {
    let join_request =
        Some(join::JoinRequest { name: String::new(), public_key, address: None, addresses: Vec::new() });
    join::Output { join_request, ..Default::default() }
}

/// Returns the name of a state. The default state `present` is recorded as null.
fn state_name(state: impl std::fmt::Debug) -> Option<String> {
    Some(format!("{state:?}").to_lowercase()).filter(|name| name != "present")
}

/// The module caller for one host of a run.
struct HostCaller<'a>(&'a mut TestRun, &'a str);

impl Caller for HostCaller<'_> {
    fn facts(&mut self) -> NodeFacts {
        serde_json::from_value(self.0.hosts[self.1].0.clone()).unwrap()
    }

    fn forecast(&mut self, facts: &NodeFacts, views: &[View]) -> anyhow::Result<health::forecast::Forecast> {
        let fake = Fake::standalone(self.1, "10.88.0.11");
        if !facts.ha.resources.is_empty() {
            fake.machine().put_guest(100, "qemu", "pve1", "scsi0: tank:vm-100-disk-0\n");
            fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n");
            fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n\tnodes pve1\n");
        }
        health::forecast::from_views(&fake.node(), facts, views)
    }

    /// Records the arguments that tests inspect, and returns what each module does when everything succeeds.
    fn call(&mut self, call: Call<'_>, _: bool) {
        let (run, host, node) = (&mut *self.0, self.1, self.1.to_owned());
        let state = |name: Option<String>| json!({ "state": name });
        match call {
            Call::Prepare(args, result) => {
                let args = json!({ "hosts": args.hosts, "host_keys": args.host_keys });
                *result = run.call(host, "node_prepare", args, None);
            }
            Call::Preflight(args, result) => {
                let args = json!({ "only": args.only, "ignore": args.ignore });
                *result = run.call(host, "preflight", args, Some(Default::default()));
            }
            Call::Responder(args, result) => {
                let listener = Some(Some(Listener { node, ..Listener::default() }));
                let output = pve_link_probe::spec::Output { listener, ..Default::default() };
                *result = run.call(host, "link_probe", state(state_name(args.state)), Some(output));
            }
            Call::Measure(args, result) => {
                let output = pve_link_probe_info::spec::Output { row: Some(Row { node, ..Row::default() }) };
                let args = json!({ "state": "probed", "listeners": args.listeners });
                *result = run.call(host, "link_probe", args, Some(output));
            }
            Call::EvaluateLinks(args, result) => {
                let report = vec!["the table of links".to_owned()];
                let output = pve_link_findings_info::spec::Output { report, ..Default::default() };
                let args = json!({ "state": "compared", "rows": args.rows });
                *result = run.call(host, "link_probe", args, Some(output));
            }
            Call::Member(args, result) => {
                let node = |node: &member::NodeArgs| json!({ "name": node.name, "public_key": node.public_key, "proven_stopped": node.proven_stopped });
                let join_data =
                    |node: &member::NodeArgs| (node.name.clone(), json!(format!("for {}", node.name)));
                let join_data = args.nodes.iter().map(join_data).collect();
                let admission = Some(member::Admission { join_data, ..Default::default() });
                let state = state_name(args.state).unwrap_or("present".to_owned());
                let args =
                    json!({ "state": state, "nodes": args.nodes.iter().map(node).collect::<Vec<_>>() });
                *result = run.call(
                    host,
                    "cluster_member",
                    args,
                    Some(member::Output { admission, ..Default::default() }),
                );
            }
            Call::Credential(args, result) => {
                let (credential, id) = (Some("sealed".to_owned()), Some("id1".to_owned()));
                let output = credential::Output { credential, id, ..Default::default() };
                let args = json!({ "state": state_name(args.state), "type": args.r#type, "id": args.id });
                *result = run.call(host, "join_credential", args, Some(output));
            }
            Call::Join(args, result) => {
                let corosync = Some(join::CorosyncState { stopped: true, ..Default::default() });
                let output = join::Output { corosync, ..join_request(format!("key of {host}")) };
                *result = run.call(host, "cluster_join", state(state_name(args.state)), Some(output));
            }
            Call::Validate(args, result) => {
                let args = json!({ "views": args.views, "timeout": args.timeout });
                *result = run.call(host, "cluster_validate", args, view_of(host));
            }
            Call::Lock(args, result) => {
                *result = run.call(host, "node_lock", state(state_name(args.state)), None)
            }
            Call::Create(args, result) => {
                *result = run.call(host, "cluster_create", state(state_name(args.state)), None)
            }
            Call::Disarm(args, result) => {
                *result = run.call(host, "ha_disarm", state(state_name(args.state)), None)
            }
            Call::Recover(_, result) => *result = run.call(host, "cluster_recover", json!({}), None),
            Call::Trust(_, result) => *result = run.call(host, "cluster_trust", json!({}), None),
        }
    }
}

impl TestRun {
    /// Creates a run with `count` standalone nodes.
    fn fresh(count: usize) -> Self {
        let mut template = facts(&Fake::standalone("pve1", "10.88.0.11"));
        template["host_keys"] = json!([]);
        let host = |number| {
            let name = format!("pve{number}");
            let text = template
                .to_string()
                .replace("10.88.0.11", &address(&name))
                .replace("\"pve1", &format!("\"{name}"));
            (name, (serde_json::from_str(&text).unwrap(), variables()))
        };
        Self {
            hosts: (1..=count).map(host).collect(),
            check_mode: false,
            script_marker: None,
            files: Vec::new(),
            stub: Box::new(|_, _, _| None),
            api_status: None,
            calls: Vec::new(),
            results: Fields::new(),
            plan: Value::Null,
            admitted: Value::Null,
        }
    }

    /// Like `fresh`, but pve1 is already a single-node cluster.
    fn with_existing_cluster(count: usize) -> Self {
        let mut run = Self::fresh(count);
        let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
        run.host("pve1").0 = facts(&Fake::member("pve1", "10.88.0.11", &conf));
        run
    }

    fn host(&mut self, name: &str) -> &mut (Value, Value) {
        self.hosts.get_mut(name).unwrap()
    }

    /// Sets a variable of the `cluster` role on every host.
    fn with_variable(mut self, name: &str, value: Value) -> Self {
        self.hosts.values_mut().for_each(|(_, variables)| variables["cluster"][name] = value.clone());
        self
    }

    fn call<R: Returns + 'static>(
        &mut self,
        host: &str,
        module: &'static str,
        args: Value,
        output: Option<R>,
    ) -> ModuleResult<R> {
        self.calls.push((host.to_owned(), module, args.clone()));
        match (self.stub)(host, module, &args) {
            None => Ok(Outcome { output, ..Outcome::unchanged(format!("{module} is done")) }),
            Some(Reply::Changes) => Ok(Outcome::changed("to do")),
            Some(Reply::Fails(msg)) => Err(Failure::new(msg)),
            Some(Reply::Exactly(result)) => {
                *result.downcast().expect("the stub has the module's result type")
            }
        }
    }

    /// Runs one step on one host.
    fn run_on_host(&mut self, host: &str, step: &str, extra_args: Value) -> Value {
        let results: Value = self.results.iter().map(|(host, result)| (host, result.to_string())).collect();
        let runs_once = [
            "compute_plan",
            "evaluate_checks",
            "update_stale_member",
            "admit_batch",
            "finish_batch",
            "summarise_run",
        ]
        .contains(&step);
        let plan = if runs_once { &self.plan["full_plan"] } else { &self.plan["plan_by_host"][host] };
        let mut args = json!({
            "step": step, "host": host, "plan": plan, "nodes": self.plan["nodes"], "peers": self.plan["peers"],
            "results": results, "variables": self.hosts[host].1,
            "script_marker": self.script_marker, "run_id": "this-run", "key": "k".repeat(43),
        });
        args.as_object_mut().unwrap().extend(fields::fields(extra_args));
        let mut call = invocation(&MODULE, fields::fields(args).into());
        call.check_mode = self.check_mode;
        let fake = Fake::standalone(host, "10.88.0.1");
        self.files
            .iter()
            .filter(|[file_host, ..]| *file_host == host)
            .for_each(|[_, path, text]| fake.write(path, text));
        screen::stub_logins(&fake, self.api_status);
        fields(run(&fake.node(), &call, &mut HostCaller(self, host))).into()
    }

    /// Runs a task on all reachable hosts and registers its result for each.
    fn run_task(&mut self, mut action: impl FnMut(&mut Self, &str) -> Value) -> Value {
        let reachable = self.hosts.iter().filter(|(_, (facts, _))| !facts.is_null());
        let hosts: Vec<String> = reachable.map(|(host, _)| host.clone()).collect();
        self.results = hosts.into_iter().map(|host| (host.clone(), action(self, &host))).collect();
        self.results.clone().into()
    }

    fn run_on_all_hosts(&mut self, step: &str, extra_args: Value) -> Value {
        self.run_task(|run, host| run.run_on_host(host, step, extra_args.clone()))
    }

    /// Runs a public module on the hosts that have an entry in `args`.
    fn run_module<R: Returns + 'static>(
        &mut self,
        module: &'static str,
        args: &Value,
        output: fn(&str) -> Option<R>,
    ) -> Value {
        self.run_task(|run, host| match args.get(host) {
            Some(args) => fields(run.call(host, module, args.clone(), output(host))).into(),
            None => json!({ "skipped": true }),
        })
    }

    fn check(&mut self) {
        self.run_module("preflight", &self.plan["preflight_args"].clone(), |_| {
            Some(preflight::Output::default())
        });
    }

    fn validate(&mut self) {
        self.run_module("cluster_validate", &self.plan["validation_timing"].clone(), view_of);
    }

    /// Runs a step on the first host, and keeps the plan if the step returns one.
    fn run_once(&mut self, step: &str, extra_args: Value) -> Value {
        let result = self.run_on_host("pve1", step, extra_args);
        if result["full_plan"].is_string() {
            self.plan = result.clone();
        }
        result
    }

    fn plan_after(&mut self, inspect_step: &str) -> Value {
        self.run_on_all_hosts(inspect_step, json!({}));
        let info = |host: &String| self.results.get(host).map(|result| &result["info"]);
        let host = |host: &String| json!({ "host": host, "reached_at": address(host), "info": info(host) });
        let hosts: Vec<Value> = self.hosts.keys().map(host).collect();
        self.run_once("compute_plan", json!({ "hosts": hosts }))
    }

    fn run_to_evaluation(&mut self) -> Value {
        self.plan_after("inspect_node");
        self.check();
        self.run_once("evaluate_checks", json!({}))
    }

    /// Runs all steps up to and including the plan that is made under the lock.
    fn run_to_locked_plan(&mut self) -> Value {
        self.run_to_evaluation();
        self.run_on_all_hosts("lock_node", json!({}));
        self.run_on_all_hosts("measure_links", json!({}));
        self.plan_after("reinspect_node")
    }

    /// Returns the host and arguments of each call to a module with the given state.
    fn calls_to(&self, module: &str, state: Option<&str>) -> Vec<(&str, &Value)> {
        let calls =
            self.calls.iter().filter(|(_, name, args)| *name == module && args["state"].as_str() == state);
        calls.map(|(host, _, args)| (host.as_str(), args)).collect()
    }
}

/// Returns a preflight result in which the given check fails.
fn failing(id: &str) -> Option<Reply> {
    let check = Finding { hint: "correct it".to_owned(), ..Finding::error(id, "it is wrong") };
    let output = preflight::Output { checks: vec![check], ..Default::default() };
    Some(exactly(Ok(Outcome::unchanged("not ready").returning(output))))
}

fn hosts_of(by_host: &Value) -> Vec<&str> {
    by_host.as_object().unwrap().keys().map(String::as_str).collect()
}
