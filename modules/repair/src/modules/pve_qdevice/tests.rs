//! Tests the quorum device with a fake two-node cluster and a fake QNetd host: idempotence, check mode, recovery after
//! a kill, rollback and refusals.

use std::net::SocketAddr;

use fake::fixtures::{assert_unchanged, conf_with_second_node, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, Port};
use formats::corosync_conf::CorosyncConf;
use serde_json::{Map, Value, json};

use super::*;

const HOST: &str = "10.88.0.30";
const CONF: &str = "/etc/pve/corosync.conf";

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, with_cluster(args))))
}

fn with_cluster(mut args: Value) -> Value {
    args["cluster_name"] = "oracle".into();
    args
}

fn open_port(fake: &Fake, host: &str) {
    let address: SocketAddr = format!("{host}:5403").parse().unwrap();
    fake.machine().ports.insert(address, Port::Open);
}

/// Returns pve1 of a two-node cluster, which can reach the QNetd host.
fn member() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    fake.machine().install_qdevice();
    open_port(&fake, HOST);
    fake
}

/// Returns a separate host without Proxmox VE.
fn qnetd() -> Fake {
    let fake = Fake::standalone("witness", HOST);
    fake.machine().install_qdevice();
    open_port(&fake, "127.0.0.1");
    fake.write("/var/lib/dpkg/status", "");
    fake.machine().units.remove("pve-cluster.service");
    std::fs::remove_dir_all(fake.path("/etc/pve")).unwrap();
    fake
}

/// Runs the role's steps for one member: set up the host, request a certificate, sign it and add the device.
fn set_up(fake: &Fake, host: &Fake) -> Vec<Map<String, Value>> {
    let serving = call(host, json!({"state": "serving"}));
    let requested = call(fake, json!({"state": "requested", "host": HOST, "ca": serving["ca"]}));
    let mut args = json!({"state": "present", "host": HOST, "ca": serving["ca"]});
    if let Some(request) = requested.get("request") {
        let signed = call(host, json!({"state": "serving", "requests": {"pve1": request}}));
        args["certificate"] = signed["certificates"]["pve1"].clone();
    }
    vec![serving, requested, call(fake, args)]
}

fn conf(fake: &Fake) -> CorosyncConf {
    CorosyncConf::parse(&fake.machine().read(CONF)).unwrap()
}

#[test]
fn first_run_sets_up_the_device_and_second_run_changes_nothing() {
    let (fake, host) = (member(), qnetd());
    let version = conf(&fake).config_version().unwrap();
    let first = set_up(&fake, &host);
    assert!(first.iter().all(|result| result["changed"] == true), "{first:?}");
    assert_eq!((conf(&fake).qdevice_host(), conf(&fake).config_version()), (Some(HOST), Some(version + 1)));
    let quorumtool = tools::quorumtool::query(&fake.node(), Duration::from_secs(1)).unwrap().unwrap();
    assert_eq!((quorumtool.quorum.expected_votes, quorumtool.qdevice_votes), (3, Some(1)));
    assert_eq!(fake.machine().units["corosync-qdevice.service"].enabled, "enabled");
    assert_eq!(host.machine().units["corosync-qnetd.service"].active, "active");
    // The key export that the tool creates for other members must be deleted.
    assert!(!fake.node().exists("/etc/corosync/qdevice/net/nssdb/qdevice-net-node.p12"));
    let audit = fake.machine().read("/var/log/pve-cluster-audit.jsonl");
    assert!(audit.contains("\"method\":\"present\"") && audit.contains("\"succeeded\""), "{audit}");
    let after = (state(&fake), state(&host));
    let second = set_up(&fake, &host);
    assert!(second.iter().all(|result| result["changed"] == false), "{second:?}");
    assert_unchanged(&fake, &after.0);
    assert_unchanged(&host, &after.1);
}

#[test]
fn check_mode_shows_the_configuration_and_changes_nothing() {
    let (fake, host) = (member(), qnetd());
    let before = (read_tree(&fake.path("/")), read_tree(&host.path("/")));
    let check = |fake: &Fake, args: Value| {
        run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, with_cluster(args)), true))
            .unwrap()
    };
    assert!(check(&host, json!({"state": "serving"})).changed);
    assert!(check(&fake, json!({"state": "requested", "host": HOST})).changed);
    let outcome = check(&fake, json!({"state": "present", "host": HOST}));
    let after = outcome.diff[0].after.as_ref().unwrap().as_str().unwrap();
    assert!(outcome.changed && after.contains("host: 10.88.0.30"), "{after}");
    assert!((read_tree(&fake.path("/")), read_tree(&host.path("/"))) == before, "check mode changed a file");
}

/// Returns a member of a two-node cluster with these extra lines in its `quorum { }` section.
fn with_quorum_options(lines: &str) -> Fake {
    let fake = member();
    for path in [CONF, "/etc/corosync/corosync.conf"] {
        let text = fake.machine().read(path).replace("quorum {\n", &format!("quorum {{\n{lines}"));
        fake.write(path, CorosyncConf::parse(&text).unwrap().render());
    }
    fake
}

#[test]
fn two_node_is_removed_when_the_device_is_added_and_restored_on_failure() {
    let (fake, host) = (with_quorum_options("  two_node: 1\n  wait_for_all: 0\n"), qnetd());
    let before = conf(&fake);
    let result = set_up(&fake, &host).pop().unwrap();
    assert!(
        result["done"].to_string().contains(r#"\"two_node: 1\" removed from corosync.conf"#),
        "{result:?}"
    );
    let after = conf(&fake);
    assert!(!after.quorum_options().two_node && after.problems().is_empty());
    assert_eq!(after.config_version(), before.config_version().map(|version| version + 1));

    let without_vote = with_quorum_options("  two_node: 1\n  wait_for_all: 0\n");
    without_vote.machine().qnetd_votes = false;
    let failed = set_up(&without_vote, &host).pop().unwrap();
    assert!(failed["msg"].as_str().unwrap().contains("the change was rolled back"), "{failed:?}");
    assert_eq!(conf(&without_vote).quorum_options(), before.quorum_options());
}

#[test]
fn quorum_option_that_corosync_reads_only_at_startup_is_refused_with_a_device() {
    let fake = with_quorum_options("  last_man_standing: 1\n");
    let before = state(&fake);
    let refused = call(&fake, json!({"state": "requested", "host": HOST}));
    assert!(
        refused["msg"].as_str().unwrap().contains(
            "[corosync-conf] the quorum section has \"last_man_standing: 1\" with 2 nodes: corosync does not start \
             if this is combined with a quorum device: remove that line"
        ),
        "{refused:?}"
    );
    assert_unchanged(&fake, &before);
}

#[test]
fn removal_restores_the_previous_state() {
    let (fake, host) = (member(), qnetd());
    let before = state(&fake);
    set_up(&fake, &host);
    let preview = run_module(
        run,
        &fake.node(),
        &with_check_mode(invocation(&MODULE, with_cluster(json!({"state": "absent"}))), true),
    );
    assert!(preview.unwrap().changed && conf(&fake).qdevice_votes() == 1);
    let removed = call(&fake, json!({"state": "absent"}));
    assert_eq!(removed["changed"], true, "{removed:?}");
    assert_eq!((conf(&fake).qdevice_votes(), conf(&fake).expected_votes()), (0, 2));
    assert_eq!(fake.machine().units["corosync-qdevice.service"].active, "inactive");
    let mut after = state(&fake);
    // Only the config version differs from the original configuration.
    for path in [CONF, "/etc/corosync/corosync.conf"] {
        let reset_version = |text: &String| text.replace("config_version: 4", "config_version: 2");
        let path = fake.path(path);
        after.entry(path).and_modify(|text| *text = reset_version(text));
    }
    assert_eq!(after, before);
    assert_eq!(call(&fake, json!({"state": "absent"}))["changed"], false);
    assert_eq!(call(&host, json!({"state": "forgotten"}))["changed"], true);
    assert_eq!(call(&host, json!({"state": "forgotten"}))["changed"], false);
    assert!(host.node().exists("/etc/corosync/qnetd/nssdb/qnetd-cacert.crt"));
}

#[test]
fn rerun_sets_up_the_device_after_a_kill_at_any_command() {
    for number in 1.. {
        let (fake, host) = (member(), qnetd());
        let has_completed = finishes_before_kill(&fake, number, || _ = try_set_up(&fake, &host));
        let rerun = set_up(&fake, &host);
        assert!(!rerun.iter().any(|result| result.contains_key("failed")), "command {number}: {rerun:?}");
        assert_eq!(conf(&fake).qdevice_votes(), 1, "command {number}");
        assert!(set_up(&fake, &host).iter().all(|result| result["changed"] == false), "command {number}");
        if has_completed {
            assert!(number > 8, "only {number} kill points were tested");
            break;
        }
    }
}

#[test]
fn rerun_removes_the_device_after_a_kill_at_any_command() {
    for number in 1.. {
        let (fake, host) = (member(), qnetd());
        set_up(&fake, &host);
        let args = || invocation(&MODULE, with_cluster(json!({"state": "absent"})));
        let has_completed = killed_at(&fake, number, |node| run_module(run, node, &args())).is_some();
        let rerun = call(&fake, json!({"state": "absent"}));
        assert!(!rerun.contains_key("failed"), "command {number}: {rerun:?}");
        assert_eq!(
            (conf(&fake).qdevice_votes(), call(&fake, json!({"state": "absent"}))["changed"].clone()),
            (0, false.into())
        );
        if has_completed {
            assert!(number > 1, "only {number} kill points were tested");
            break;
        }
    }
}

#[test]
fn host_recreates_its_ca_after_an_interrupted_creation() {
    for number in 1.. {
        let host = qnetd();
        let args = || invocation(&MODULE, with_cluster(json!({"state": "serving"})));
        let has_completed = killed_at(&host, number, |node| run_module(run, node, &args())).is_some();
        if number == 2 {
            // Simulate an interruption of the tool itself.
            std::fs::remove_file(host.path("/etc/corosync/qnetd/nssdb/QNetd Cert")).unwrap();
        }
        let rerun = call(&host, json!({"state": "serving"}));
        assert!(
            rerun["ca"].as_str().unwrap().starts_with("-----BEGIN CERTIFICATE-----"),
            "{number}: {rerun:?}"
        );
        assert_eq!(call(&host, json!({"state": "serving"}))["changed"], false);
        if has_completed {
            break;
        }
    }
}

#[test]
fn setup_is_rolled_back_when_the_device_does_not_vote() {
    let (fake, host) = (member(), qnetd());
    let before = conf(&fake);
    fake.machine().qnetd_votes = false;
    let failed = set_up(&fake, &host).pop().unwrap();
    let msg = failed["msg"].as_str().unwrap();
    assert!(
        msg.contains("this node gets no vote from the quorum device")
            && msg.contains("the change was rolled back"),
        "{msg}"
    );
    assert_eq!((conf(&fake).qdevice_votes(), conf(&fake).nodes()), (0, before.nodes()));
    assert_eq!(fake.machine().units["corosync-qdevice.service"].enabled, "disabled");
}

#[test]
fn device_stays_in_corosync_conf_while_another_member_uses_it() {
    let (fake, host) = (member(), qnetd());
    set_up(&fake, &host);
    fake.machine().qdevice_members.insert("pve2".to_owned());
    let first = call(&fake, json!({"state": "absent"}));
    assert!(
        first["msg"].as_str().unwrap().contains("until corosync-qdevice is also stopped on pve2"),
        "{first:?}"
    );
    assert_eq!(conf(&fake).qdevice_votes(), 1);
    fake.machine().qdevice_members.clear();
    call(&fake, json!({"state": "absent"}));
    assert_eq!(conf(&fake).qdevice_votes(), 0);
}

#[test]
fn member_gets_a_new_certificate_when_the_host_has_another_ca() {
    let (fake, old_host) = (member(), qnetd());
    set_up(&fake, &old_host);
    let new_host = qnetd();
    new_host.machine().hostname = "replaced".to_owned();
    new_host.write("/proc/sys/kernel/hostname", "replaced\n");
    let results = set_up(&fake, &new_host);
    assert!(results.iter().all(|result| result["changed"] == true), "{results:?}");
    assert_eq!(conf(&fake).qdevice_votes(), 1);
}

#[test]
fn every_refusal_is_reported_before_anything_changes() {
    let assert_refused = |change: &dyn Fn(&Fake), args: Value, id: &str| {
        let fake = member();
        change(&fake);
        let before = state(&fake);
        let result = call(&fake, args);
        let faults = result.get("faults").cloned().unwrap_or_default().to_string();
        assert!(result.contains_key("failed") && faults.contains(&format!("[{id}]")), "{id}: {result:?}");
        assert!(result["refusals"].as_array().unwrap().contains(&json!(id)), "{id}: {result:?}");
        assert_unchanged(&fake, &before);
        let audit = fake.machine().read("/var/log/pve-cluster-audit.jsonl");
        assert!(audit.contains("refused"), "{audit}");
    };
    let request_args = || json!({"state": "requested", "host": HOST});
    let rewrite = |fake: &Fake, change: &dyn Fn(&mut CorosyncConf)| {
        let mut changed = conf(fake);
        change(&mut changed);
        fake.machine().write(CONF, changed.render());
        fake.machine().write("/etc/corosync/corosync.conf", changed.render());
    };
    assert_refused(&|fake| rewrite(fake, &|conf| _ = conf.remove_node("pve2")), request_args(), "odd-votes");
    let with_extra_vote = |conf: &mut CorosyncConf| {
        let node = conf.node("pve2").unwrap();
        conf.upsert_node(&formats::corosync_conf::ConfNode { votes: 2, ..node });
    };
    assert_refused(&|fake| rewrite(fake, &with_extra_vote), request_args(), "odd-votes");
    let isolate = |fake: &Fake| fake.machine().online = Some(std::collections::BTreeSet::new());
    assert_refused(&isolate, request_args(), "nodes-offline");
    assert_refused(&isolate, request_args(), "no-quorum");
    assert_refused(
        &|fake| rewrite(fake, &|conf| conf.set_qdevice("10.88.0.31")),
        request_args(),
        "other-device",
    );
    assert_refused(&|_| {}, json!({"state": "requested", "host": "10.88.0.12"}), "host-is-member");
    let drop_packets =
        |fake: &Fake| _ = fake.machine().ports.insert(format!("{HOST}:5403").parse().unwrap(), Port::Silent);
    assert_refused(&drop_packets, request_args(), "qnetd-unreachable");
    // Once QNetd is set up, a refused connection also counts as unreachable.
    let ca = call(&qnetd(), json!({"state": "serving"}))["ca"].clone();
    let close_ports = |fake: &Fake| fake.machine().ports.clear();
    assert_refused(&close_ports, json!({"state": "requested", "host": HOST, "ca": ca}), "qnetd-unreachable");
    assert_refused(
        &|fake| _ = fake.machine().units.remove("corosync-qdevice.service"),
        request_args(),
        "not-installed",
    );
    let add_device = |fake: &Fake| rewrite(fake, &|conf| conf.set_qdevice(HOST));
    let isolate_with_device = |fake: &Fake| {
        add_device(fake);
        isolate(fake);
    };
    assert_refused(&isolate_with_device, json!({"state": "absent"}), "quorum-forecast");
    let arm_ha = |fake: &Fake| {
        add_device(fake);
        fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"state":"active"}"#);
    };
    assert_refused(&arm_ha, json!({"state": "absent"}), "ha-active");
}

#[test]
fn unwritable_audit_log_prevents_changes_or_causes_a_warning() {
    let with_unwritable_log = |fake: Fake| {
        std::fs::create_dir_all(fake.path(operation::audit::LOG)).unwrap();
        fake
    };
    let host = with_unwritable_log(qnetd());
    let before = state(&host);
    let refused = call(&host, json!({"state": "serving"}));
    assert!(refused["msg"].as_str().unwrap().contains("so nothing was done"), "{refused:?}");
    assert_unchanged(&host, &before);
    let result = call(&host, json!({"state": "serving", "audit": "best_effort"}));
    assert_eq!(
        (&result["changed"], result["warnings"].as_array().unwrap().len()),
        (&json!(true), 1),
        "{result:?}"
    );
    // A refusal is still reported, even if it cannot be audited.
    let refused = call(&with_unwritable_log(member()), json!({"state": "requested", "host": "10.88.0.12"}));
    assert_eq!(refused["refusals"], json!(["host-is-member"]), "{refused:?}");
    assert!(refused["warnings"][0].as_str().unwrap().starts_with("not audited"), "{refused:?}");
}

#[test]
fn reachable_host_is_enough_before_qnetd_is_set_up() {
    let fake = member();
    fake.machine().ports.clear();
    let result = call(&fake, json!({"state": "requested", "host": HOST}));
    assert_eq!(result["changed"], false, "{result:?}");
}

#[test]
fn host_name_and_wrong_cluster_are_rejected() {
    let fake = member();
    let result = call(&fake, json!({"state": "present", "host": "qnetd.example.com"}));
    assert!(result["msg"].as_str().unwrap().contains("is not an IP address"), "{result:?}");
    fake.machine().write(CONF, conf_with_second_node().replace("oracle", "prod"));
    let result = call(&fake, json!({"state": "absent"}));
    assert!(result["msg"].as_str().unwrap().contains("this node is in cluster \"prod\""), "{result:?}");
}

/// Runs the same steps as `set_up`, but stops at the first call that fails or is killed.
fn try_set_up(fake: &Fake, host: &Fake) -> Option<()> {
    let try_call = |fake: &Fake, args: Value| {
        run_module(run, &fake.node(), &invocation(&MODULE, with_cluster(args)))
            .ok()
            .map(|outcome| outcome.fields())
    };
    let serving = try_call(host, json!({"state": "serving"}))?;
    let requested = try_call(fake, json!({"state": "requested", "host": HOST, "ca": serving["ca"]}))?;
    let signed = try_call(host, json!({"state": "serving", "requests": {"pve1": requested["request"]}}))?;
    let certificate = &signed["certificates"]["pve1"];
    try_call(fake, json!({"state": "present", "host": HOST, "ca": serving["ca"], "certificate": certificate}))
        .map(drop)
}

/// Runs `work` and kills the member's process at its `number`th command. Returns whether `work` finished before that
/// command.
fn finishes_before_kill(fake: &Fake, number: usize, work: impl FnOnce()) -> bool {
    killed_at(fake, number, |_| {
        work();
        Ok(Outcome::<()>::new(false, ""))
    })
    .is_some()
}

#[test]
fn every_member_must_be_included_in_the_run() {
    let fake = member();
    let call_with_members =
        |members: Value| call(&fake, json!({"state": "requested", "host": HOST, "members": members}));
    assert!(
        call_with_members(json!(["pve1"]))["msg"]
            .as_str()
            .unwrap()
            .starts_with("some members (pve2) are unreachable")
    );
    assert_eq!(call_with_members(json!(["pve2", "pve1"]))["msg"], "the quorum device can be set up");
}

#[test]
fn will_install_describes_the_setup_of_the_qnetd_host() {
    let fake = member();
    fake.machine().units.remove("corosync-qnetd.service");
    let mut call = invocation(&MODULE, with_cluster(json!({"state": "serving", "will_install": true})));
    call.check_mode = true;
    let preview = fields(run_module(run, &fake.node(), &call));
    assert_eq!(preview["msg"], "corosync-qnetd would be installed, with a new CA");
}

#[test]
fn will_install_reports_a_missing_package_as_a_change_and_ignores_nothing_else() {
    let fake = member();
    fake.machine().units.remove("corosync-qdevice.service");
    let call_with = |host: &str, will_install: bool, check_mode: bool| {
        let args = with_cluster(json!({"host": host, "will_install": will_install}));
        let mut call = invocation(&MODULE, args);
        call.check_mode = check_mode;
        run_module(run, &fake.node(), &call)
    };
    let preview = call_with(HOST, true, true).unwrap();
    assert!(preview.changed);
    assert!(preview.msg.ends_with("corosync-qdevice would be installed and enabled"), "{}", preview.msg);
    let after = preview.diff[0].after.as_ref().unwrap().as_str().unwrap();
    assert!(after.contains("host: 10.88.0.30"), "{after}");
    for refused in
        [call_with(HOST, false, true), call_with(HOST, true, false), call_with("10.88.0.11", true, true)]
    {
        assert!(refused.is_err());
    }
}

#[test]
fn pause_is_recorded_until_the_device_is_restored_or_removed() {
    let (fake, host) = (member(), qnetd());
    let paused =
        || observe::gather::gather(&fake.node(), Duration::from_secs(1)).cluster.unwrap().qdevice_paused;
    set_up(&fake, &host);
    let edited = fake.machine().read(CONF).replace("tls: on", "tie_breaker: highest\n      tls: on");
    fake.write(CONF, edited);
    for is_restored in [true, false] {
        assert_eq!(call(&fake, json!({"state": "paused"}))["changed"], true);
        assert_eq!(call(&fake, json!({"state": "paused"}))["changed"], false);
        assert_eq!((paused().as_deref(), fake.machine().read(CONF).contains("device")), (Some(HOST), false));
        if is_restored {
            set_up(&fake, &host);
        } else {
            assert_eq!(call(&fake, json!({"state": "absent"}))["changed"], true)
        }
        assert_eq!(
            (paused(), fake.machine().read(CONF).contains("tie_breaker: highest")),
            (None, is_restored)
        );
    }
}
