//! Tests the module on a fake node whose systemd starts a simulated responder.

use fake::Fake;
use fake::fixtures::with_check_mode;
use fake::harness::{fields, invocation, read_tree, run_module};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const KEY: &str = "0123456789abcdef0123456789abcdefXYZ";
const STATE: &str = "/run/sddc-pve/link-probe.json";
const TRANSIENT: &str = "/run/systemd/transient/sddc-pve-link-probe.service";

fn call(fake: &Fake, args: Value, check_mode: bool) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args), check_mode)))
}

/// Returns a fake node that records systemd calls and whose responder reports `status`.
fn node(status: Value) -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/opt/pve", b"\x7fELF of this program");
    fake.machine().own_program = Some("/opt/pve".to_owned());
    fake.on(move |machine, cmd| {
        let success = Some(Ok(Output { code: Some(0), stdout: String::new(), stderr: String::new() }));
        match (cmd.program.as_str(), cmd.args.first().map(String::as_str)) {
            ("systemd-run", _) => {
                let settings = machine.read("/run/sddc-pve/link-probe.order");
                assert!(settings.contains(KEY) && !cmd.line().contains(KEY), "{}", cmd.line());
                std::fs::remove_file(machine.path("/run/sddc-pve/link-probe.order")).unwrap();
                machine.write(TRANSIENT, "");
                machine.write(STATE, status.to_string());
                success
            }
            ("systemctl", Some("stop")) => {
                std::fs::remove_file(machine.path(TRANSIENT)).unwrap();
                success
            }
            _ => None,
        }
    });
    fake
}

fn endpoints() -> Value {
    json!([{"number": 0, "address": "10.88.0.11", "port": 5405, "is_beside": false},
           {"number": 1, "address": "10.89.0.11", "port": 5411, "is_beside": true}])
}

fn listening_args() -> Value {
    json!({"state": "listening", "key": KEY, "links": [{"number": 0, "address": "10.88.0.11"}]})
}

#[test]
fn responder_of_another_run_can_be_left_running() {
    let fake = node(json!({"node": "pve1", "links": endpoints(), "heard": []}));
    let mut args = listening_args();
    args["replace"] = json!(false);
    assert!(call(&fake, args.clone(), false).contains_key("listener"));
    let calls = fake.calls();
    let second = call(&fake, args, false);
    assert_eq!((second.get("listener"), &second["changed"], fake.calls()), (None, &json!(false), calls));
}

#[test]
fn responder_is_restarted_on_each_call_and_stopping_returns_its_probe_counts() {
    let probe_counts = json!([{"node": "pve2", "link": 0, "count": 20}]);
    let fake = node(json!({"node": "pve1", "links": endpoints(), "heard": probe_counts}));
    let first = call(&fake, listening_args(), false);
    assert_eq!(
        first["msg"],
        "pve1 is listening for 300 s on 10.88.0.11 UDP 5405, 10.89.0.11 UDP 5411; a fallback port is used for link 1 \
         because the corosync port is in use"
    );
    assert_eq!((&first["changed"], &first["listener"]["links"]), (&json!(true), &endpoints()));
    let line = fake.calls().into_iter().find(|line| line.starts_with("systemd-run")).unwrap();
    assert!(
        line.contains("--unit=sddc-pve-link-probe.service") && line.contains("RuntimeMaxSec=310"),
        "{line}"
    );
    assert!(line.ends_with("/pve __link-responder"), "{line}");
    call(&fake, listening_args(), false);
    assert_eq!(fake.calls().iter().filter(|line| line.starts_with("systemctl stop")).count(), 1);

    let predicted = call(&fake, json!({"state": "absent"}), true);
    assert_eq!(
        (&predicted["changed"], &predicted["msg"]),
        (&json!(true), &json!("the responder would be stopped"))
    );
    assert!(fake.path(TRANSIENT).exists() && fake.path(STATE).exists());
    let stopped = call(&fake, json!({"state": "absent"}), false);
    assert_eq!((&stopped["changed"], &stopped["listener"]["heard"]), (&json!(true), &probe_counts));
    assert!(!fake.path(TRANSIENT).exists() && !fake.path(STATE).exists());
    let second_stop = call(&fake, json!({"state": "absent"}), false);
    assert_eq!((&second_stop["changed"], &second_stop["listener"]), (&json!(false), &Value::Null));
}

#[test]
fn responder_that_cannot_listen_reports_the_reason_and_leaves_no_files() {
    let fake = node(json!({"error": "link 0: 10.88.0.11 is not an address of this node"}));
    let before = read_tree(&fake.path("/run"));
    let failed = call(&fake, listening_args(), false);
    assert_eq!(
        (&failed["failed"], &failed["msg"]),
        (&json!(true), &json!("link 0: 10.88.0.11 is not an address of this node"))
    );
    assert_eq!(read_tree(&fake.path("/run")), before);
}

#[test]
fn check_mode_starts_nothing() {
    let fake = node(json!({}));
    let before = read_tree(&fake.path("/"));
    let predicted = call(&fake, listening_args(), true);
    assert_eq!((&predicted["changed"], &predicted["listener"]), (&json!(true), &Value::Null));
    assert_eq!(predicted["msg"], "pve1 would listen on 1 link(s) for 300 s");
    let measured = call(&fake, json!({"state": "probed", "key": KEY, "listeners": [null]}), true);
    assert_eq!((measured.get("failed"), &measured["row"]), (None, &Value::Null));
    let evaluated = call(&fake, json!({"state": "compared", "rows": [null]}), true);
    assert_eq!((&evaluated["ok"], &evaluated["report"]), (&json!(true), &json!([])));
    assert_eq!(read_tree(&fake.path("/")), before);
}

#[test]
fn invalid_arguments_are_rejected() {
    let fake = node(json!({}));
    let message_of = |args: Value| call(&fake, args, false)["msg"].as_str().unwrap().to_owned();
    let links = json!([{"number": 0, "address": "10.88.0.11"}]);
    assert!(
        message_of(json!({"state": "listening", "key": "short", "links": links}))
            .starts_with("the key has 5 characters")
    );
    assert!(
        message_of(json!({"state": "listening", "key": KEY, "links": []}))
            .starts_with("the option \"links\" is empty")
    );
    let short_lifetime = json!({"state": "listening", "key": KEY, "links": links, "lifetime": 9});
    assert_eq!(message_of(short_lifetime), "option \"lifetime\" is 9: it must be from 10 to 3600");
    let no_listener = message_of(json!({"state": "probed", "key": KEY, "listeners": [null]}));
    assert_eq!(
        no_listener,
        "there is no listener for node \"pve1\": run state=listening on every node first"
    );
    assert!(
        message_of(json!({"state": "compared", "rows": [null]})).starts_with("there are no rows to compare")
    );
}

#[test]
fn info_modules_return_the_same_results_as_the_legacy_states() {
    let fake = node(json!({}));
    let rows = json!({"rows": [row("pve1", "pve2", 12.0), row("pve2", "pve1", 0.2)]});
    let findings_call = invocation(&pve_link_findings_info::MODULE, rows.clone());
    assert_eq!(
        fields(run_module(pve_link_findings_info::run, &fake.node(), &findings_call)),
        call(&fake, json!({"state": "compared", "rows": rows["rows"]}), false)
    );
    let probe_call = invocation(&pve_link_probe_info::MODULE, json!({"key": KEY, "listeners": [null]}));
    let message = fields(run_module(pve_link_probe_info::run, &fake.node(), &probe_call))["msg"].to_string();
    assert!(message.contains("there is no listener"), "{message}");
}

fn row(own_name: &str, peer: &str, fastest: f64) -> Value {
    json!({"node": own_name, "paths": [{"link": 0, "to": peer, "address": "10.88.0.12", "port": 5405, "sent": 20, "answered": 20,
        "loss": 0.0, "round_trip": {"fastest": fastest, "median": fastest, "p99": fastest, "jitter": 0.0},
        "path_mtu": 1500, "interface_mtu": 1500, "silence": null, "grade": "good"}], "corosync": null})
}

#[test]
fn any_node_can_evaluate_the_rows_of_all_nodes() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let listener = |own_name: &str, peer: &str| json!({"node": own_name, "links": [], "heard": [{"node": peer, "link": 0, "count": 20}]});
    let evaluate = |fastest: f64, extra_args: Value| {
        let mut args = json!({"state": "compared", "rows": [row("pve1", "pve2", fastest), row("pve2", "pve1", 0.2)],
            "listeners": [listener("pve1", "pve2"), listener("pve2", "pve1"), null]});
        args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
        call(&fake, args, false)
    };
    let healthy = evaluate(0.2, json!({}));
    assert_eq!((&healthy["ok"], &healthy["changed"]), (&json!(true), &json!(false)));
    assert_eq!(healthy["msg"], "2 paths between 2 nodes are fit for corosync");
    assert_eq!(healthy["report"].as_array().unwrap().len(), 3);
    let slow = evaluate(12.0, json!({}));
    let msg = slow["msg"].as_str().unwrap();
    assert!(
        msg.starts_with(
            "the links are not fit for corosync, so its configuration was not changed: 1 of 6 checks failed\n[ERROR \
             link-latency] link 0: pve1 - pve2 12.0 ms minimum"
        ) && msg.contains("\nNODE "),
        "{msg}"
    );
    assert_eq!((&slow["failed"], &slow["ok"]), (&json!(true), &json!(false)));
    assert_eq!(evaluate(12.0, json!({"ignore": ["link-latency"]}))["ok"], true);
    assert_eq!(evaluate(12.0, json!({"latency_limit": 20}))["ok"], true);
}
