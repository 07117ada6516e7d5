//! Tests admission and withdrawal on a fake member: idempotence, check mode, recovery from interruptions, the quorum
//! limits, and that the authkey leaves the member only in encrypted form.

use fake::fixtures::{
    assert_unchanged, conf_with_second_node, fresh_node, killed_at, records, state, with_check_mode,
};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, golden};
use formation::credential::seal::{self, JoinData};
use formation::modules::{pve_cluster_create, pve_cluster_join};
use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::Address;
use operation::{Journal, audit};
use serde_json::json;

use super::*;

fn single_node_cluster() -> Fake {
    Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"))
}

fn three_node_cluster() -> Fake {
    Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"))
}

fn node_args(name: &str, last_octet: u8, key: &str) -> Value {
    json!({"name": name, "links": [{"number": 0, "address": format!("10.88.0.{last_octet}")}], "public_key": key})
}

fn admit_nodes(fake: &Fake, nodes: Value) -> Map<String, Value> {
    fields(run_module(
        run,
        &fake.node(),
        &invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": nodes})),
    ))
}

fn withdraw(fake: &Fake, name: &str, is_stopped: bool) -> Map<String, Value> {
    let nodes = json!([{"name": name, "proven_stopped": is_stopped}]);
    fields(run_module(
        run,
        &fake.node(),
        &invocation(
            &MODULE,
            json!({"cluster_name": "oracle", "state": "absent", "only_pending": true, "nodes": nodes}),
        ),
    ))
}

fn sample_key() -> String {
    seal::sample_request(&host::Node::real(), "x").public_key
}

fn conf(fake: &Fake) -> CorosyncConf {
    CorosyncConf::parse(&fake.machine().read("/etc/pve/corosync.conf")).unwrap()
}

#[test]
fn a_node_is_admitted_once_and_gets_join_data_whenever_it_sends_a_key() {
    let (fake, joining_node) = (single_node_cluster(), fresh_node("pve2", "10.88.0.12"));
    let key = seal::request(&joining_node.node(), "pve2").unwrap().public_key;
    let first = admit_nodes(&fake, json!([node_args("pve2", 12, &key)]));
    assert_eq!((&first["changed"], &first["admitted"]), (&json!(true), &json!(["pve2"])), "{first:?}");
    let encrypted = first["join_material"]["pve2"].as_str().unwrap();
    let join_data = JoinData::open(&joining_node.node(), "pve2", encrypted).unwrap();
    assert_eq!((join_data.config_version, join_data.authkey.expose()), (2, &[7; 256][..]));
    assert!(join_data.corosync_conf.contains("ring0_addr: 10.88.0.12"));

    // corosync is not running on the new node yet, so the first member waits for it without quorum.
    let after = state(&fake);
    let second = admit_nodes(&fake, json!([node_args("pve2", 12, &key)]));
    assert_eq!((&second["changed"], &second["pending"]), (&json!(false), &json!(["pve2"])), "{second:?}");
    assert!(
        JoinData::open(&joining_node.node(), "pve2", second["join_material"]["pve2"].as_str().unwrap())
            .is_ok()
    );
    assert_unchanged(&fake, &after);

    fake.machine().online = None;
    let third = admit_nodes(&fake, json!([node_args("pve2", 12, &key)]));
    assert_eq!((&third["changed"], &third["online"]), (&json!(false), &json!(["pve2"])), "{third:?}");
    // The join may have been interrupted after corosync started, and must be able to start again.
    assert!(
        JoinData::open(&joining_node.node(), "pve2", third["join_material"]["pve2"].as_str().unwrap())
            .is_ok()
    );
    let without_key = admit_nodes(&fake, json!([{"name": "pve2", "address": "10.88.0.12"}]));
    assert_eq!(
        (&without_key["online"], &without_key["join_material"]),
        (&json!(["pve2"]), &json!({})),
        "{without_key:?}"
    );
}

#[test]
fn check_mode_shows_the_new_corosync_conf_and_changes_nothing() {
    let fake = single_node_cluster();
    let before = read_tree(&fake.path("/"));
    let nodes = json!([node_args("pve2", 12, &sample_key())]);
    let args = invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": nodes}));
    let outcome = run_module(run, &fake.node(), &with_check_mode(args, true)).unwrap();
    assert!(outcome.changed);
    assert_eq!(outcome.diff[0].after.as_ref().unwrap().as_str().unwrap(), conf_with_second_node());
    assert_eq!(read_tree(&fake.path("/")), before);
}

#[test]
fn check_mode_predicts_the_corosync_conf_of_a_batch() {
    let fake = three_node_cluster();
    let nodes = json!([node_args("pve4", 14, &sample_key()), node_args("pve5", 15, &sample_key())]);
    let args = invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": nodes}));
    let outcome = run_module(run, &fake.node(), &with_check_mode(args, true)).unwrap();
    admit_nodes(&fake, nodes);
    assert_eq!(outcome.diff[0].after, Some(json!(conf(&fake).render())));
}

#[test]
fn a_rerun_converges_after_a_kill_at_any_command() {
    for number in 1.. {
        let fake = three_node_cluster();
        let nodes = json!([node_args("pve4", 14, &sample_key()), node_args("pve5", 15, &sample_key())]);
        let args = || invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": nodes}));
        let completed = killed_at(&fake, number, |node| run_module(run, node, &args()));
        // If only one node was added, it must come online before the second is admitted.
        let rerun = fields(run_module(run, &fake.node(), &args()));
        if rerun.get("failed").is_some() {
            assert!(rerun["msg"].as_str().unwrap().contains("the join of pve4 is unfinished"), "{rerun:?}");
            fake.machine().online = None;
            assert!(fields(run_module(run, &fake.node(), &args())).get("failed").is_none());
        }
        assert!(conf(&fake).node("pve4").is_some() && conf(&fake).node("pve5").is_some());
        if completed.is_some() {
            assert!(number > 1, "no kill point was tested");
            break;
        }
    }
}

#[test]
fn an_operation_killed_while_logging_its_result_is_logged_again_but_not_repeated() {
    let nodes = json!([node_args("pve4", 14, &sample_key())]);
    let args = || invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": nodes}));
    let kill_at = |number| {
        let fake = three_node_cluster();
        killed_at(&fake, number, |node| run_module(run, node, &args()));
        fake
    };
    // The entry is in the audit log, and its copy is about to be sent to the system journal.
    let fake = (1..).map(kill_at).find(|fake| !fake.machine().read(audit::LOG).is_empty()).unwrap();
    let after = conf(&fake).render();
    let second = fields(run_module(run, &fake.node(), &args()));
    assert!(second["warnings"].to_string().contains("it was finished first"), "{second:?}");
    assert_eq!(conf(&fake).render(), after);
    let log = fake.machine().read(audit::LOG);
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let [first, repeated] = &lines[..] else { panic!("{log}") };
    assert_eq!((&first["id"], &first["result"]), (&repeated["id"], &json!("succeeded")));
    assert_eq!(repeated["result"], "succeeded");
    assert!(audit::log::read(&fake.node()).unwrap().ok);
    let journals = Journal::all(&fake.node()).unwrap();
    assert!(journals.iter().all(|journal| !journal.marks.contains_key("concluded")), "{journals:?}");
}

#[test]
fn the_lock_of_the_proxmox_ve_tools_is_respected() {
    let fake = three_node_cluster();
    std::fs::create_dir_all(fake.path("/etc/pve/priv/lock/file-corosync_conf")).unwrap();
    let result = admit_nodes(&fake, json!([node_args("pve4", 14, &sample_key())]));
    assert!(result["msg"].as_str().unwrap().contains("file-corosync_conf"), "{result:?}");
    assert!(conf(&fake).node("pve4").is_none());
}

#[test]
fn two_nodes_can_be_admitted_to_a_single_node_cluster_and_withdrawn() {
    let fake = single_node_cluster();
    let call = admit_first_batch(&fake);
    let version = conf(&fake).config_version();
    assert_eq!(conf(&fake).nodes().len(), 3);
    let withdrawn = fields(run_module(run, &fake.node(), &call));
    assert_eq!(withdrawn["removed"], json!(["pve2", "pve3"]), "{withdrawn:?}");
    assert!(conf(&fake).nodes().len() == 1 && conf(&fake).config_version() > version);
}

/// Admits two nodes to a single-node cluster, and returns the call that withdraws them.
fn admit_first_batch(fake: &Fake) -> ansible_module::Invocation {
    let key = sample_key();
    let result = admit_nodes(fake, json!([node_args("pve2", 12, &key), node_args("pve3", 13, &key)]));
    assert_eq!(result["admitted"], json!(["pve2", "pve3"]), "{result:?}");
    let nodes = ["pve2", "pve3"].map(|name| json!({"name": name, "proven_stopped": true}));
    invocation(
        &MODULE,
        json!({"cluster_name": "oracle", "state": "absent", "only_pending": true, "nodes": nodes}),
    )
}

#[test]
fn a_rerun_finishes_the_withdrawal_of_the_first_batch_after_a_kill_at_any_command() {
    for number in 1.. {
        let fake = single_node_cluster();
        let call = admit_first_batch(&fake);
        let has_completed = killed_at(&fake, number, |node| run_module(run, node, &call)).is_some();
        let rerun = fields(run_module(run, &fake.node(), &call));
        let list = |path| fake.node().list(path).unwrap();
        assert_eq!(conf(&fake).nodes().len(), 1, "killed at command {number}: {rerun:?}");
        assert_eq!(list("/etc/pve/nodes"), ["pve1"], "killed at command {number}: {rerun:?}");
        assert_eq!(list("/etc/pve/priv/lock"), [""; 0], "killed at command {number}");
        if has_completed {
            assert!(number > 3, "only {number} commands were killed");
            break;
        }
    }
}

#[test]
fn two_node_is_restored_only_after_the_last_withdrawal_of_the_first_batch() {
    let text = golden::file_in("05-single-node/files/corosync-conf-pve");
    let text = text.replace("quorum {\n", "quorum {\n  two_node: 1\n");
    let fake = Fake::member("pve1", "10.88.0.11", &CorosyncConf::parse(&text).unwrap().render());
    let before = conf(&fake).quorum_options();
    let call = admit_first_batch(&fake);
    fake.on(|machine, _| {
        let conf_text = machine.read("/etc/pve/corosync.conf");
        assert!(!(conf_text.contains("pve3") && conf_text.contains("two_node")), "{conf_text}");
        None
    });
    let result = fields(run_module(run, &fake.node(), &call));
    assert_eq!(result["removed"], json!(["pve2", "pve3"]), "{result:?}");
    assert_eq!(conf(&fake).quorum_options(), before);
}

#[test]
fn admissions_that_would_break_the_cluster_are_refused() {
    let key = sample_key();
    let assert_refused = |fake: &Fake, nodes: Value, reason: &str| {
        let before = state(fake);
        let result = admit_nodes(fake, nodes);
        assert!(result["msg"].as_str().unwrap().contains(reason), "{reason}: {result:?}");
        assert_unchanged(fake, &before);
    };
    let mut taken_id = node_args("pve4", 14, &key);
    taken_id["nodeid"] = json!(3);
    assert_refused(&three_node_cluster(), json!([taken_id]), "node ID 3 of \"pve4\" is taken by \"pve3\"");
    assert_refused(
        &three_node_cluster(),
        json!([node_args("pve4", 12, &key)]),
        "is already used by link 0 of \"pve2\"",
    );
    assert_refused(
        &three_node_cluster(),
        json!([node_args("pve2", 99, &key)]),
        "is already a member, with links",
    );
    assert_refused(
        &three_node_cluster(),
        json!([node_args("PVE2", 14, &key)]),
        "node name \"PVE2\" is taken",
    );
    let mut two_links = node_args("pve4", 14, &key);
    two_links["links"].as_array_mut().unwrap().push(json!({"number": 1, "address": "10.89.0.14"}));
    assert_refused(&three_node_cluster(), json!([two_links]), "all nodes need the same links");
    let mut no_key = node_args("pve4", 14, &key);
    no_key["public_key"] = Value::Null;
    assert_refused(&three_node_cluster(), json!([no_key]), "requires the option \"public_key\"");
    let batch =
        json!([node_args("pve4", 14, &key), node_args("pve5", 15, &key), node_args("pve6", 16, &key)]);
    assert_refused(&three_node_cluster(), batch, "adding 3 vote(s) now would break quorum");
    let batch =
        json!([node_args("pve2", 12, &key), node_args("pve3", 13, &key), node_args("pve4", 14, &key)]);
    assert_refused(&single_node_cluster(), batch, "adding 3 vote(s) now would break quorum");
    let one_down = three_node_cluster();
    one_down.machine().online = Some(["pve2".to_owned()].into());
    assert_refused(&one_down, json!([node_args("pve4", 14, &key)]), "the join of pve3 is unfinished");
    let isolated = three_node_cluster();
    isolated.machine().online = Some([].into());
    assert_refused(&isolated, json!([node_args("pve4", 14, &key)]), "no quorum");
    let standalone = fresh_node("pve9", "10.88.0.19");
    assert_refused(&standalone, json!([node_args("pve4", 14, &key)]), "it is not in a cluster");
}

/// Returns a member of a cluster with `two_node`, in which either node has quorum alone.
fn two_node_cluster() -> Fake {
    let text = conf_with_second_node().replace("quorum {\n", "quorum {\n  two_node: 1\n");
    Fake::member("pve1", "10.88.0.11", &CorosyncConf::parse(&text).unwrap().render())
}

#[test]
fn two_node_is_removed_before_a_third_node_is_added_and_restored_on_withdrawal() {
    let fake = two_node_cluster();
    let before = conf(&fake);
    fake.on(|machine, cmd| {
        let conf_text = machine.read("/etc/pve/corosync.conf");
        assert!(
            !(conf_text.contains("pve3") && conf_text.contains("two_node")),
            "{}: {conf_text}",
            cmd.line()
        );
        None
    });
    let result = admit_nodes(&fake, json!([node_args("pve3", 13, &sample_key())]));
    assert_eq!(result["msg"], "cluster \"oracle\": two_node removed from corosync.conf; pve3 admitted");
    assert!(conf(&fake).problems().is_empty() && !conf(&fake).quorum_options().two_node);
    assert_eq!(withdraw(&fake, "pve3", true)["removed"], json!(["pve3"]));
    assert_eq!(conf(&fake).quorum_options(), before.quorum_options());
}

#[test]
fn a_failed_admission_restores_two_node() {
    let fake = two_node_cluster();
    let before = conf(&fake);
    fake.write("/etc/pve/nodes/pve3", "in the way");
    let result = admit_nodes(&fake, json!([node_args("pve3", 13, &sample_key())]));
    assert!(result["msg"].as_str().unwrap().contains("/etc/pve/nodes/pve3"), "{result:?}");
    assert_eq!(conf(&fake).quorum_options(), before.quorum_options());
}

#[test]
fn corosync_conf_is_prepared_for_nodes_that_join_with_pvecm_add() {
    let prepare = |fake: &Fake| {
        let args = json!({"cluster_name": "oracle", "state": "prepared", "nodes": [{"name": "pve3", "address": "10.88.0.13"}]});
        fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
    };
    let fake = two_node_cluster();
    let first = prepare(&fake);
    assert_eq!(
        (&first["changed"], &first["msg"]),
        (&json!(true), &json!("cluster \"oracle\": two_node removed from corosync.conf"))
    );
    assert!(conf(&fake).node("pve3").is_none() && !conf(&fake).quorum_options().two_node);
    assert_eq!(prepare(&fake)["changed"], false);
    assert_eq!(prepare(&three_node_cluster())["changed"], false);
}

#[test]
fn the_authkey_appears_in_neither_the_result_nor_any_log() {
    let fake = single_node_cluster();
    let result_text = format!("{:?}", admit_nodes(&fake, json!([node_args("pve2", 12, &sample_key())])));
    let all_output = records(&fake) + &fake.calls().join("\n") + &result_text;
    for secret in ["SECRET-AUTHKEY", "\u{7}\u{7}\u{7}", "BwcHBwcH"] {
        assert!(!all_output.contains(secret), "{secret:?} in {all_output}");
    }
}

#[test]
fn withdrawing_the_second_node_requires_a_journal_and_a_verified_stop() {
    let fake = single_node_cluster();
    admit_nodes(&fake, json!([node_args("pve2", 12, &sample_key())]));
    let before = state(&fake);
    let unverified = withdraw(&fake, "pve2", false);
    let msg = unverified["msg"].as_str().unwrap();
    assert!(
        msg.contains("not verified") && msg.contains("\"pvecm expected 1\" and \"pvecm delnode pve2\""),
        "{msg}"
    );
    assert_unchanged(&fake, &before);
    let verified = withdraw(&fake, "pve2", true);
    assert_eq!(
        (&verified["changed"], &verified["removed"]),
        (&json!(true), &json!(["pve2"])),
        "{verified:?}"
    );
    assert!(conf(&fake).node("pve2").is_none() && !fake.path("/etc/pve/nodes/pve2").exists());
    assert_eq!(withdraw(&fake, "pve2", true)["changed"], false);
}

#[test]
fn a_node_that_comes_online_while_the_module_waits_for_the_lock_is_kept() {
    let fake = single_node_cluster();
    admit_nodes(&fake, json!([node_args("pve2", 12, &sample_key())]));
    fake.on(|machine, cmd| {
        if cmd.line() == "pvecm expected 1" {
            machine.online = None;
        }
        None
    });
    let result = withdraw(&fake, "pve2", true);
    assert!(result["msg"].as_str().unwrap().contains("\"pve2\" is online"), "{result:?}");
    assert!(conf(&fake).node("pve2").is_some() && !fake.calls().iter().any(|line| line.contains("delnode")));
}

#[test]
fn without_an_admission_journal_the_administrator_must_decide() {
    let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    fake.machine().online = Some([].into());
    let result = withdraw(&fake, "pve2", true);
    assert!(result["msg"].as_str().unwrap().contains("no journal shows"), "{result:?}");
    assert!(!fake.calls().iter().any(|line| line.starts_with("pvecm")));
    // The withdrawal succeeds if the joining node's own journal shows that it was the second node.
    let nodes = json!([{"name": "pve2", "proven_stopped": true, "nodes_before": 1}]);
    let args = json!({"cluster_name": "oracle", "state": "absent", "nodes": nodes});
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
    assert_eq!(result["removed"], json!(["pve2"]), "{result:?}");
}

/// The node's certificate was lost, but a guest is stored under its name.
#[test]
fn a_pending_node_with_guests_is_not_withdrawn() {
    let fake = three_node_cluster();
    fake.machine().online = Some(["pve2".to_owned()].into());
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve3", "type": "qemu", "version": 1}}}"#);
    let result = withdraw(&fake, "pve3", true);
    assert!(
        result["msg"].as_str().unwrap().contains("the configuration files of guests [100]"),
        "{result:?}"
    );
    assert!(conf(&fake).node("pve3").is_some());
}

#[test]
fn a_current_or_former_member_is_not_withdrawn() {
    let fake = three_node_cluster();
    assert!(withdraw(&fake, "pve3", true)["msg"].as_str().unwrap().contains("is online"));
    fake.write("/etc/pve/nodes/pve3/pve-ssl.pem", "certificate");
    fake.machine().online = Some(["pve2".to_owned()].into());
    let result = withdraw(&fake, "pve3", true);
    assert!(result["msg"].as_str().unwrap().contains("has been a member"), "{result:?}");
    assert_eq!(withdraw(&fake, "pve1", true)["refusals"], json!(["was-member"]));
    assert!(conf(&fake).node("pve3").is_some());
    assert!(Journal::all(&fake.node()).unwrap().is_empty());
}

#[test]
fn a_quorate_cluster_withdraws_a_node_without_lowering_the_expected_votes() {
    let mut conf =
        CorosyncConf::parse(&golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")).unwrap();
    let links = [(0, "10.88.0.14".to_owned())].into();
    conf.upsert_node(&ConfNode { name: "pve4".into(), nodeid: 4, votes: 1, links });
    conf.increment_version();
    let fake = Fake::member("pve1", "10.88.0.11", &conf.render());
    fake.machine().online = Some(["pve2".to_owned(), "pve3".to_owned()].into());
    let result = withdraw(&fake, "pve4", false);
    assert_eq!(result["removed"], json!(["pve4"]), "{result:?}");
    assert!(!fake.calls().contains(&"pvecm expected 1".to_owned()));
}

#[test]
fn nothing_is_withdrawn_while_another_node_of_the_batch_may_be_starting() {
    let mut conf =
        CorosyncConf::parse(&golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")).unwrap();
    for (number, last_octet) in [(4, 14), (5, 15)] {
        let links = [(0, format!("10.88.0.{last_octet}"))].into();
        conf.upsert_node(&ConfNode { name: format!("pve{number}"), nodeid: number, votes: 1, links });
        conf.increment_version();
    }
    let fake = Fake::member("pve1", "10.88.0.11", &conf.render());
    fake.machine().online = Some(["pve2".to_owned(), "pve3".to_owned()].into());
    let before = state(&fake);
    let result = withdraw(&fake, "pve4", true);
    assert!(result["msg"].as_str().unwrap().contains("the join of pve5 is unfinished"), "{result:?}");
    assert_unchanged(&fake, &before);
    let nodes = json!([{"name": "pve4", "proven_stopped": true}, {"name": "pve5", "proven_stopped": true}]);
    let args = json!({"cluster_name": "oracle", "state": "absent", "nodes": nodes});
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
    assert_eq!(result["removed"], json!(["pve4", "pve5"]), "{result:?}");
}

/// See 07-add-errors/nodeid-taken: `pvecm delnode` would make corosync kill the local node.
#[test]
fn a_node_with_the_same_id_as_this_member_is_removed_without_killing_corosync() {
    for has_been_online in [false, true] {
        let fake = single_node_cluster();
        let mut duplicate_id_conf = conf(&fake);
        let links = [(0, "10.88.0.12".to_owned())].into();
        duplicate_id_conf.upsert_node(&ConfNode { name: "pve2".into(), nodeid: 1, votes: 1, links });
        let version = duplicate_id_conf.increment_version();
        fake.write("/etc/pve/corosync.conf", duplicate_id_conf.render());
        if has_been_online {
            fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "certificate");
        }
        let nodes = json!([{"name": "pve2", "proven_stopped": true}]);
        let args = json!({"cluster_name": "oracle", "state": "absent", "nodes": nodes});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        assert_eq!(result["removed"], json!(["pve2"]), "{result:?}");
        let conf_after = conf(&fake);
        assert!(conf_after.node("pve2").is_none() && conf_after.node("pve1").is_some());
        assert_eq!(conf_after.config_version(), Some(version + 1));
        assert!(fake.machine().is_active("corosync.service"), "corosync was killed on this node");
    }
}

#[test]
fn a_member_without_quorum_issues_join_data_to_a_node_that_restores_quorum() {
    let fake = three_node_cluster();
    fake.machine().online = Some(["pve1".to_owned()].into());
    fake.machine().start("pve-cluster.service");
    fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "of its former installation");
    let result = admit_nodes(&fake, json!([node_args("pve2", 12, &sample_key())]));
    assert!(result.get("join_material").is_some_and(|encrypted| encrypted["pve2"].is_string()), "{result:?}");
    assert_eq!(result["changed"], false);
}

#[test]
fn the_last_survivor_admits_two_former_members_whose_certificates_it_still_has() {
    let (fake, key) = (single_node_cluster(), sample_key());
    for name in ["pve2", "pve3"] {
        fake.write(&format!("/etc/pve/nodes/{name}/pve-ssl.pem"), "of its former installation");
    }
    let result = admit_nodes(&fake, json!([node_args("pve2", 12, &key), node_args("pve3", 13, &key)]));
    assert!(result.get("join_material").is_some_and(|encrypted| encrypted["pve3"].is_string()), "{result:?}");
}

#[test]
fn no_node_is_admitted_to_a_cluster_without_its_ca_certificate() {
    let fake = single_node_cluster();
    std::fs::remove_file(fake.path("/etc/pve/pve-root-ca.pem")).unwrap();
    let before = state(&fake);
    let msg = admit_nodes(&fake, json!([node_args("pve2", 12, &sample_key())]))["msg"].to_string();
    assert!(msg.contains("pve-root-ca.pem, is missing") && msg.contains("restore the CA"), "{msg}");
    assert_unchanged(&fake, &before);
}

#[test]
fn a_member_with_an_unknown_major_release_admits_no_node() {
    let fake = single_node_cluster();
    fake.write(
        "/var/lib/dpkg/status",
        "Package: pve-manager\nStatus: install ok installed\nVersion: 10.0.1\n",
    );
    let result = admit_nodes(&fake, json!([node_args("pve2", 12, &sample_key())]));
    assert!(
        result["msg"].to_string().contains("it runs Proxmox VE 10.0.1, but this join method"),
        "{result:?}"
    );
    assert_eq!(conf(&fake).nodes().len(), 1);
}

fn with_address(fake: Fake, address: &str) -> Fake {
    let address = Address { address: address.into(), ..fake.machine().addresses[0].clone() };
    fake.machine().addresses.push(address);
    fake
}

fn two_links(first: &str, second: &str) -> Value {
    json!([{"number": 0, "address": first}, {"number": 1, "address": second}])
}

#[test]
fn member_refuses_crossed_links_and_chooses_those_of_a_join_request() {
    let member = with_address(fresh_node("pve1", "10.88.0.11"), "10.89.0.11");
    let args = json!({"cluster_name": "oracle", "links": two_links("10.89.0.11", "10.88.0.11")});
    run_module(pve_cluster_create::run, &member.node(), &invocation(&pve_cluster_create::MODULE, args))
        .unwrap();

    let refused =
        admit_nodes(&member, json!([{"name": "pve2", "links": two_links("10.88.0.12", "10.89.0.12")}]));
    assert!(
        refused["failed"] == true && refused["msg"].to_string().contains("breaks both links"),
        "{refused:?}"
    );
    assert_eq!(conf(&member).node("pve2"), None);

    let joiner = with_address(fake::fixtures::joiner(), "10.89.0.12");
    let join = |args| {
        fields(run_module(
            pve_cluster_join::run,
            &joiner.node(),
            &invocation(&pve_cluster_join::MODULE, args),
        ))
    };
    let request = join(json!({"cluster_name": "oracle", "state": "requested"}));
    let admitted = admit_nodes(&member, json!([request["join_request"]]));
    let links: Vec<String> = conf(&member).node("pve2").unwrap().links.into_values().collect();
    assert_eq!(links, ["10.89.0.12", "10.88.0.12"], "{admitted:?}");
    let joined = join(json!({"cluster_name": "oracle", "join_data": admitted["join_data"]["pve2"]}));
    assert_eq!(joined["changed"], true, "{joined:?}");
}
