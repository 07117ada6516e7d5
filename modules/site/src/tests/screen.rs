//! Tests for the preview and the summary of a run, and for the mistakes that stop a run before it changes anything.

use host::https::{Fingerprint, HttpsError, Purpose, Reply};

use super::*;

/// Returns the summary of a run with three fresh nodes. `run_steps` runs the steps that follow the plan, and `edit` changes
/// the facts of an otherwise healthy cluster.
fn summary(run_steps: impl FnOnce(&mut TestRun), edit: impl FnOnce(&mut Value)) -> String {
    let mut run = TestRun::fresh(3);
    run.run_to_locked_plan();
    run_steps(&mut run);
    let mut facts = member(&[1, 1, 1], "");
    edit(&mut facts);
    run.host("pve1").0 = facts;
    run.run_on_host("pve1", "summarise_run", json!({}))["shown"].as_str().unwrap().to_owned()
}

/// Returns the facts of pve1 in a cluster whose nodes are all online and have the given votes. `quorum` is added to the
/// `quorum { }` section.
fn member(votes: &[u32], quorum: &str) -> Value {
    let mut facts = TestRun::with_existing_cluster(1).host("pve1").0.take();
    let (mut nodes, mut text) = (Vec::new(), String::new());
    for (id, votes) in (1..).zip(votes) {
        let (name, link_address) = (format!("pve{id}"), address(&format!("pve{id}")));
        text += &format!(
            "node {{\nname: {name}\nnodeid: {id}\nquorum_votes: {votes}\nring0_addr: {link_address}\n}}\n"
        );
        nodes.push(json!({ "name": name, "nodeid": id, "votes": votes, "links": { "0": link_address }, "online": true, "has_certificate": true }));
    }
    facts["cluster"]["nodes"] = nodes.into();
    facts["cluster"]["text"] = format!(
        "nodelist {{\n{text}}}\nquorum {{\nprovider: corosync_votequorum\n{quorum}}}\ntotem {{\ncluster_name: oracle\nconfig_version: 3\nversion: 2\n}}\n"
    )
    .into();
    let total_votes: u32 = votes.iter().sum();
    facts["quorum"] = json!({ "quorate": true, "expected_votes": total_votes, "total_votes": total_votes, "quorum": total_votes / 2 + 1, "members": [] });
    facts
}

fn run_validation(run: &mut TestRun) {
    run.validate();
    run.run_on_all_hosts("compare_views", json!({}));
}

fn headline(summary: &str) -> &str {
    summary.lines().next().unwrap()
}

#[test]
fn plan_warns_about_members_that_are_not_in_the_inventory() {
    let mut run = TestRun::with_existing_cluster(1);
    run.host("pve1").0 = member(&[1, 1, 1], "");
    let warnings = run.plan_after("inspect_node")["warnings"].to_string();
    assert!(
        warnings.contains("lacks members of oracle (pve2, pve3): add them to the inventory"),
        "{warnings}"
    );
}

#[test]
fn first_plan_shows_the_cluster_its_nodes_and_their_links() {
    let mut run = TestRun::fresh(2);
    run.hosts
        .values_mut()
        .for_each(|(_, variables)| variables["inventory"]["cluster_name"] = json!("sddc-cluster"));
    assert_eq!(
        run.plan_after("inspect_node")["shown"],
        "The cluster sddc-cluster will be created. This is the default name, and it cannot be changed later: set \
         cluster_name to choose a different one.\n  pve1  creates it  link 0: 10.88.0.11\n  pve2  joins       link 0: \
         10.88.0.12"
    );
    let preview = TestRun::with_existing_cluster(2).plan_after("inspect_node")["shown"].take();
    let lines: Vec<&str> = preview.as_str().unwrap().lines().collect();
    assert_eq!(lines[0], "The cluster oracle exists, and 1 node will join it.");
    assert!(lines[1].starts_with("  pve1  is a member  link 0: "), "{preview}");
}

#[test]
fn new_address_of_a_member_is_in_the_preview_or_is_refused() {
    let plan = |is_ha_active: bool| {
        let mut run = TestRun::with_existing_cluster(1);
        run.host("pve1").0["pmxcfs"]["address"] = json!("10.88.0.99");
        run.host("pve1").0["name_addresses"] = json!(["10.88.0.99"]);
        run.host("pve1").0["ha"]["active"] = json!(is_ha_active);
        run.plan_after("inspect_node")
    };
    let preview = plan(false)["shown"].to_string();
    assert!(
        preview.contains("pve1 moves from 10.88.0.99 to 10.88.0.11: pve-cluster is restarted"),
        "{preview}"
    );
    let refusal = plan(true);
    assert_eq!(refusal["failed"], true);
    assert!(refusal["msg"].as_str().unwrap().contains("pve_maintenance=pve1"), "{refusal}");
}

#[test]
fn cluster_is_healthy_when_all_members_agree() {
    assert_eq!(
        summary(run_validation, |_| {}),
        "The cluster oracle is healthy.\n  \
         Members:        pve1, pve2, pve3\n  \
         Survives:       the failure of any 1 node (3 of 3 votes, 2 needed)\n  \
         Web interface:  https://10.88.0.11:8006\n  \
         Next:           Log in to the web interface as root. To check the cluster at any time, run sddc.pve.check."
    );
}

#[test]
fn cluster_in_which_guests_cannot_migrate_is_not_healthy() {
    let run_steps = |run: &mut TestRun| {
        run.validate();
        run.results["pve2"]["view"]["unusable"] = json!(["migration-login"]);
        run.run_on_all_hosts("compare_views", json!({}));
    };
    let text = summary(run_steps, |_| {});
    assert_eq!(
        headline(&text),
        "The cluster oracle is not healthy: checks that guests depend on failed on pve2."
    );
    assert!(text.contains("Run sddc.pve.check to find the causes"), "{text}");
}

#[test]
fn root_login_is_not_suggested_when_it_is_disabled() {
    let text = summary(run_validation, |facts| facts["root_pam_problem"] = json!("root@pam is disabled"));
    assert!(!text.contains("as root") && text.contains("root@pam is disabled"), "{text}");
}

fn validation_fails() -> super::Reply {
    exactly(Err(Failure::new("no quorum").returning(validation::Output::default())))
}

#[test]
fn summary_explains_why_the_cluster_is_not_healthy() {
    let assert_headline = |run_steps: fn(&mut TestRun), text: &str| {
        assert_eq!(headline(&summary(run_steps, |_| {})), format!("The cluster oracle {text}."));
    };
    assert_headline(
        |_| {},
        "could not be verified as healthy: the run stopped before all members were validated",
    );
    assert_headline(
        |run| {
            run.host("pve3").0 = Value::Null;
            run_validation(run);
        },
        "could not be verified as healthy: this run did not validate pve3",
    );
    assert_headline(
        |run| {
            let fails = |host: &str, args: &Value| host == "pve3" && args["views"].is_array();
            run.stub = Box::new(move |host, _, args| fails(host, args).then(validation_fails));
            run_validation(run);
        },
        "is not healthy: validation failed on pve3",
    );
    assert_headline(
        |run| {
            run.stub = Box::new(move |host, _, _| (host == "pve2").then(validation_fails));
            run.validate();
        },
        "is not healthy: validation failed on pve2",
    );
    assert_headline(
        |run| {
            run_validation(run);
            run.results["pve2"]["has_left_play"] = json!(true);
        },
        "could not be verified as healthy: the run stopped before all members were validated",
    );
    assert_headline(
        |run| {
            let mut plan: plan::Plan = serde_json::from_str(run.plan["full_plan"].as_str().unwrap()).unwrap();
            plan.record_failed_join("pve3", "it failed".to_owned());
            run.plan = json!(plan.into_output(None).unwrap());
            run_validation(run);
        },
        "is not complete: pve3 did not join",
    );
    let offline = summary(run_validation, |facts| facts["cluster"]["nodes"][0]["online"] = json!(false));
    assert_eq!(headline(&offline), "The cluster oracle is not healthy: pve1 is offline.");
    assert!(offline.contains("no node failure") && offline.contains("https://10.88.0.12:8006"), "{offline}");
    let not_created = summary(|_| {}, |facts| facts["cluster"] = Value::Null);
    assert_eq!(headline(&not_created), "The cluster oracle was not created.");
}

#[test]
fn failure_tolerance_reflects_votes_and_quorum_options() {
    let survives =
        |votes: &[u32], quorum: &str| summary(run_validation, |facts| *facts = member(votes, quorum));
    assert!(survives(&[3, 1, 1], "").contains("Survives:       not the failure of pve1 ("));
    assert!(survives(&[1, 1], "").contains("Survives:       no node failure ("));
    assert!(survives(&[1, 1], "two_node: 1\n").contains("Survives:       the failure of any 1 node ("));
}

#[test]
fn summary_begins_with_unprotected_guests_and_ends_with_their_remedy() {
    let text = summary(run_validation, |facts| facts["ha"]["resources"] = json!(["vm:100"]));
    assert_eq!(headline(&text), "The cluster oracle is healthy, but not protected against every failure.");
    assert!(
        text.lines().nth(1).unwrap().starts_with("  Unprotected:    if pve1 fails, vm:100 could"),
        "{text}"
    );
    assert!(text.contains("not the failure of pve1: vm:100 could stay down"), "{text}");
    assert!(text.contains("For protection, add the node's disks to pve_zfs_disks"), "{text}");
}

#[test]
fn ipv6_address_is_shown_in_brackets() {
    let run_steps = |run: &mut TestRun| {
        run.plan["full_plan"] =
            run.plan["full_plan"].as_str().unwrap().replace("10.88.0.11", "fd00::11").into();
    };
    assert!(summary(run_steps, |_| {}).contains(" https://[fd00::11]:8006\n"));
}

#[test]
fn check_mode_ends_with_a_prediction_unless_it_failed() {
    let mut run = TestRun::fresh(3);
    run.check_mode = true;
    run.run_to_locked_plan();
    let shown = run.run_on_host("pve1", "summarise_run", json!({}))["shown"].take();
    assert!(
        shown.as_str().unwrap().contains("pve1, pve2, pve3\n  Survives:       the failure of any 1 node\n"),
        "{shown}"
    );
    run.results["pve2"]["has_left_play"] = json!(true);
    assert_eq!(
        run.run_on_host("pve1", "summarise_run", json!({}))["msg"],
        "Nothing was changed. A real run would fail to form the cluster oracle."
    );
}

#[test]
fn misspelt_variable_stops_a_run_only_if_the_mistake_would_be_permanent() {
    let planned = |mut run: TestRun, host: &str, misspelling: &str, intended: &str| {
        run.host(host).1["misspelt"] = json!({ misspelling: intended });
        run.plan_after("inspect_node")
    };
    assert_eq!(
        planned(TestRun::fresh(2), "pve2", "clustername", "cluster_name")["msg"],
        "nothing was changed: these variables appear to be misspelt, and their settings are hard to change \
         later\npve2: clustername is set but cluster_name is not: did you mean cluster_name?\nCorrect the spelling. \
         If a variable is meant for something else, exempt it with pve_spelling_ignore=clustername"
    );
    assert_eq!(planned(TestRun::with_existing_cluster(2), "pve2", "pve_lnk1", "pve_link1")["failed"], true);
    assert_eq!(
        planned(TestRun::with_existing_cluster(2), "pve2", "pve_node_id", "pve_nodeid")["failed"],
        true
    );
    assert_eq!(
        planned(TestRun::with_existing_cluster(2), "pve1", "pve_lnk1", "pve_link1")["phase"],
        "form_cluster"
    );
    assert_eq!(
        planned(TestRun::with_existing_cluster(2), "pve2", "clustername", "cluster_name")["phase"],
        "form_cluster"
    );
    assert_eq!(
        planned(TestRun::fresh(2), "pve2", "pve_join_metod", "pve_join_method")["phase"],
        "form_cluster"
    );
}

#[test]
fn comment_after_a_value_is_reported_as_the_cause() {
    let mut run = TestRun::fresh(1);
    run.host("pve1").1["inventory"]["cluster_name"] = json!("prod  # our name");
    assert!(
        run.plan_after("inspect_node")["shown"]
            .as_str()
            .unwrap()
            .contains("put the comment on a line of its own")
    );
    run.host("pve1").1 =
        json!({ "invalid": ["value of pve_join_method must be one of: api, got: api ; fast"] });
    assert!(
        run.plan_after("inspect_node")["msg"]
            .as_str()
            .unwrap()
            .ends_with("put the comment on a line of its own")
    );
}

/// Returns a run whose nodes join with a password. The member's API responds with `status`, or is unreachable if that
/// is `None`.
fn run_with_password(status: Option<u16>) -> TestRun {
    let mut run = TestRun::fresh(3)
        .with_variable("pve_join_method", json!("api"))
        .with_variable("pve_join_password", json!(true));
    run.host("pve1").0["fingerprint"] = json!(["AB"; 32].join(":"));
    run.api_status = status;
    run.plan_after("inspect_node");
    assert_eq!(run.plan["tests_login"], json!(["pve2", "pve3"]));
    run.run_on_all_hosts("test_sources_and_password", json!({ "password": "Secret123!" }));
    run
}

/// Makes the APIs of other nodes respond to a login with `status`, or makes them unreachable if that is `None`.
pub(super) fn stub_logins(fake: &Fake, status: Option<u16>) {
    fake.on_https(move |_, exchange| {
        let Some(code) = status else {
            return Some(Err(HttpsError::Unreachable {
                address: exchange.address,
                reason: "filtered".to_owned(),
            }));
        };
        let status =
            matches!(exchange.purpose, Purpose::Request { .. }).then(|| (code, "so it is".to_owned()));
        let body = json!({ "data": { "ticket": "PVE:root@pam:1" } }).to_string();
        Some(Ok(Reply { certificate: Fingerprint([0xAB; 32]), status, date: None, body }))
    });
}

#[test]
fn wrong_password_stops_the_run_before_any_node_is_locked() {
    let mut run = run_with_password(Some(401));
    let msg = run.run_once("evaluate_checks", json!({}))["msg"].take();
    assert!(
        msg.as_str()
            .unwrap()
            .starts_with("cannot log in to pve1 with pve_join_password: 10.88.0.11:8006 rejected"),
        "{msg}"
    );
    assert_eq!(run.calls_to("node_lock", Some("locked")), []);
    assert_eq!(run_with_password(Some(200)).run_once("evaluate_checks", json!({}))["tests_login"], json!([]));
}

#[test]
fn password_test_is_postponed_until_closed_ports_are_open() {
    let mut run = run_with_password(None);
    assert_eq!(run.run_once("evaluate_checks", json!({}))["tests_login"], json!(["pve2", "pve3"]));
    run.api_status = Some(401);
    assert_eq!(run.run_on_host("pve2", "lock_node", json!({ "password": "Secret123!" }))["failed"], true);
}

#[test]
fn storages_lost_or_gained_in_a_join_are_shown_with_their_remedy() {
    let mut run = TestRun::fresh(2);
    run.run_on_all_hosts("inspect_node", json!({}));
    for (host, storage) in [("pve1", "storage nas"), ("pve2", "storage fast")] {
        let mut inspection: Value =
            serde_json::from_str(run.results[host]["shared_data"].as_str().unwrap()).unwrap();
        inspection["settings"] = json!({ storage: "digest" });
        run.results[host]["shared_data"] = inspection.to_string().into();
    }
    let hosts = ["pve1", "pve2"].map(|host| json!({ "host": host, "reached_at": address(host) }));
    let shown = run.run_once("compute_plan", json!({ "hosts": hosts }))["shown"].to_string();
    assert!(
        shown.contains("The data on fast is preserved.")
            && shown.contains("pve2 inherits the cluster's storages nas."),
        "{shown}"
    );
}
