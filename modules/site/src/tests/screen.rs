//! What a person reads before a run changes anything and at its end, and the mistakes that stop it before.

use host::https::{Purpose, Fingerprint, HttpsError, Reply};

use super::*;

/// Of three fresh nodes; `see` says what the run did after its plan, and `edit` how the cluster then differs from a sound one.
fn summary(see: impl FnOnce(&mut Run), edit: impl FnOnce(&mut Value)) -> String {
    let mut run = Run::fresh(3);
    run.confirmed();
    see(&mut run);
    let mut facts = member(&[1, 1, 1], "");
    edit(&mut facts);
    run.host("pve1").0 = facts;
    run.on("pve1", "summarise", json!({}))["shown"].as_str().unwrap().to_owned()
}

/// The facts of pve1 in a cluster of nodes with these votes, all online, and these lines in `quorum { }`.
fn member(votes: &[u32], quorum: &str) -> Value {
    let mut facts = Run::grown(1).host("pve1").0.take();
    let (mut nodes, mut text) = (Vec::new(), String::new());
    for (id, votes) in (1..).zip(votes) {
        let (name, at) = (format!("pve{id}"), address(&format!("pve{id}")));
        text +=
            &format!("node {{\nname: {name}\nnodeid: {id}\nquorum_votes: {votes}\nring0_addr: {at}\n}}\n");
        nodes.push(json!({ "name": name, "nodeid": id, "votes": votes, "links": { "0": at }, "online": true, "has_certificate": true }));
    }
    facts["cluster"]["nodes"] = nodes.into();
    facts["cluster"]["text"] = format!(
        "nodelist {{\n{text}}}\nquorum {{\nprovider: corosync_votequorum\n{quorum}}}\ntotem {{\ncluster_name: oracle\nconfig_version: 3\nversion: 2\n}}\n"
    )
    .into();
    let all: u32 = votes.iter().sum();
    facts["quorum"] = json!({ "quorate": true, "expected_votes": all, "total_votes": all, "quorum": all / 2 + 1, "members": [] });
    facts
}

fn validated(run: &mut Run) {
    run.validate();
    run.everywhere("compare", json!({}));
}

fn headline(summary: &str) -> &str {
    summary.lines().next().unwrap()
}

#[test]
fn the_first_plan_names_the_cluster_its_nodes_and_their_links() {
    let mut run = Run::fresh(2);
    run.hosts.values_mut().for_each(|(_, all)| all["inventory"]["cluster_name"] = json!("sddc-cluster"));
    assert_eq!(
        run.plan_after("look")["shown"],
        "The cluster sddc-cluster will be created. That is the default name, and it can't be changed later: set cluster_name \
         to choose another.\n  pve1  creates it  link 0: 10.88.0.11\n  pve2  joins       link 0: 10.88.0.12"
    );
    let grown = Run::grown(2).plan_after("look")["shown"].take();
    let lines: Vec<&str> = grown.as_str().unwrap().lines().collect();
    assert_eq!(lines[0], "The cluster oracle exists, and 1 node will join it.");
    assert!(lines[1].starts_with("  pve1  is a member  link 0: "), "{grown}");
}

#[test]
fn a_cluster_whose_members_all_agree_is_healthy() {
    assert_eq!(
        summary(validated, |_| {}),
        "The cluster oracle is healthy.\n  \
         Members:        pve1, pve2, pve3\n  \
         Survives:       the failure of any 1 node (3 of 3 votes, 2 needed)\n  \
         Web interface:  https://10.88.0.11:8006\n  \
         Next:           Log in there as root. sddc.pve.check checks the cluster at any time."
    );
}

#[test]
fn a_disabled_root_login_is_not_advised() {
    let text = summary(validated, |facts| facts["root_pam_problem"] = json!("root@pam is disabled"));
    assert!(!text.contains("as root") && text.contains("root@pam is disabled"), "{text}");
}

#[test]
fn no_other_cluster_is_called_healthy() {
    let says = |see: fn(&mut Run), text: &str| {
        assert_eq!(headline(&summary(see, |_| {})), format!("The cluster oracle is not {text}."));
    };
    says(|_| {}, "proven healthy: the run stopped before all members were validated");
    says(
        |run| {
            run.host("pve3").0 = Value::Null;
            validated(run);
        },
        "proven healthy: this run did not validate pve3",
    );
    says(
        |run| {
            let fails = |host: &str, args: &Value| host == "pve3" && args["views"].is_array();
            run.answer = Box::new(move |host, _, args| {
                fails(host, args).then(|| Err(Failure::new("apart").with("looks", 1)))
            });
            validated(run);
        },
        "healthy: the validation failed on pve3",
    );
    says(
        |run| {
            let failure = || Err(Failure::new("no quorum").with("looks", 3));
            run.answer = Box::new(move |host, _, _| (host == "pve2").then(failure));
            run.validate();
        },
        "healthy: the validation failed on pve2",
    );
    says(
        |run| {
            validated(run);
            run.results["pve2"]["has_left"] = json!(true);
        },
        "proven healthy: the run stopped before all members were validated",
    );
    says(
        |run| {
            let mut plan: plan::Plan = serde_json::from_str(run.plan["document"].as_str().unwrap()).unwrap();
            plan.give_up("pve3", "it failed".to_owned());
            run.plan = plan.into_fields(None).unwrap().into();
            validated(run);
        },
        "complete: pve3 did not join",
    );
    let off = summary(validated, |facts| facts["cluster"]["nodes"][0]["online"] = json!(false));
    assert_eq!(headline(&off), "The cluster oracle is not healthy: pve1 is offline.");
    assert!(off.contains("no failure of a node") && off.contains("https://10.88.0.12:8006"), "{off}");
    let none = summary(|_| {}, |facts| facts["cluster"] = Value::Null);
    assert_eq!(headline(&none), "The cluster oracle was not created.");
}

#[test]
fn failures_are_counted_by_votes_quorum_options_and_a_device_that_votes() {
    let survives = |votes: &[u32], quorum: &str, cast: Option<u32>| {
        let text = summary(validated, |facts| {
            *facts = member(votes, quorum);
            facts["cluster"]["qdevice"] = json!(cast.is_some());
            facts["cluster"]["qdevice_votes"] = json!(cast);
        });
        !text.contains("no failure of a node")
    };
    let device = "device {\nmodel: net\nvotes: 1\n}\n";
    assert!(!survives(&[3, 1, 1], "", None) && !survives(&[1, 1], "", None));
    assert!(survives(&[1, 1], "two_node: 1\n", None));
    assert!(survives(&[1, 1], device, Some(1)) && !survives(&[1, 1], device, Some(0)));
}

#[test]
fn an_address_of_ipv6_stands_in_brackets() {
    let see = |run: &mut Run| {
        run.plan["document"] =
            run.plan["document"].as_str().unwrap().replace("10.88.0.11", "fd00::11").into();
    };
    assert!(summary(see, |_| {}).contains(" https://[fd00::11]:8006\n"));
}

#[test]
fn a_check_run_ends_with_a_forecast_unless_it_has_failed() {
    let mut run = Run::fresh(3);
    run.is_check = true;
    run.confirmed();
    let shown = run.on("pve1", "summarise", json!({}))["shown"].take();
    assert!(
        shown.as_str().unwrap().contains("pve1, pve2, pve3\n  Survives:       the failure of any 1 node\n"),
        "{shown}"
    );
    run.results["pve2"]["has_left"] = json!(true);
    assert_eq!(
        run.on("pve1", "summarise", json!({}))["msg"],
        "Nothing was changed, and a real run would fail to form the cluster oracle."
    );
}

#[test]
fn a_misspelt_variable_stops_a_run_only_where_the_mistake_would_stay() {
    let planned = |mut run: Run, host: &str, written: &str, meant: &str| {
        run.host(host).1["misspelt"] = json!({ written: meant });
        run.plan_after("look")
    };
    assert_eq!(
        planned(Run::fresh(2), "pve2", "clustername", "cluster_name")["msg"],
        "nothing was changed: these variables look misspelt, and what they set is hard to change later\n\
         pve2: clustername is set and cluster_name is not: did you mean cluster_name?\n\
         Correct the spelling. If a variable is meant for something else, name it: pve_spelling_ignore=clustername"
    );
    assert_eq!(planned(Run::grown(2), "pve2", "pve_lnk1", "pve_link1")["failed"], true);
    assert_eq!(planned(Run::grown(2), "pve2", "pve_node_id", "pve_nodeid")["failed"], true);
    assert_eq!(planned(Run::grown(2), "pve1", "pve_lnk1", "pve_link1")["phase"], "form");
    assert_eq!(planned(Run::grown(2), "pve2", "clustername", "cluster_name")["phase"], "form");
    assert_eq!(planned(Run::fresh(2), "pve2", "pve_join_metod", "pve_join_method")["phase"], "form");
}

#[test]
fn a_comment_behind_a_value_is_named_as_the_cause() {
    let mut run = Run::fresh(1);
    run.host("pve1").1["inventory"]["cluster_name"] = json!("prod  # our name");
    assert!(
        run.plan_after("look")["shown"].as_str().unwrap().contains("put the comment on a line of its own")
    );
    run.host("pve1").1 =
        json!({ "invalid": ["value of pve_join_method must be one of: api, got: api ; fast"] });
    assert!(
        run.plan_after("look")["msg"].as_str().unwrap().ends_with("put the comment on a line of its own")
    );
}

/// Nodes that join by a password, to which the member's API answers with this status, or not at all.
fn by_password(status: Option<u16>) -> Run {
    let mut run = Run::fresh(3).with("pve_join_method", json!("api")).with("pve_join_password", json!(true));
    run.host("pve1").0["fingerprint"] = json!(["AB"; 32].join(":"));
    run.api_status = status;
    run.plan_after("look");
    assert_eq!(run.plan["tries_password"], json!(["pve2", "pve3"]));
    run.everywhere("try", json!({ "password": "Secret123!" }));
    run
}

/// Lets the APIs of other nodes answer a login so.
pub(super) fn answer_logins(fake: &Fake, status: Option<u16>) {
    fake.on_https(move |_, exchange| {
        let Some(code) = status else {
            return Some(Err(HttpsError::Unreachable {
                address: exchange.address,
                reason: "filtered".to_owned(),
            }));
        };
        let status = matches!(exchange.purpose, Purpose::Request { .. }).then(|| (code, "so it is".to_owned()));
        let body = json!({ "data": { "ticket": "PVE:root@pam:1" } }).to_string();
        Some(Ok(Reply { certificate: Fingerprint([0xAB; 32]), status, date: None, body }))
    });
}

#[test]
fn a_wrong_password_stops_the_run_before_anything_is_claimed() {
    let mut run = by_password(Some(401));
    let msg = run.once("judge", json!({}))["msg"].take();
    assert!(
        msg.as_str()
            .unwrap()
            .starts_with("can't log in to pve1 with pve_join_password: 10.88.0.11:8006 refuses"),
        "{msg}"
    );
    assert_eq!(run.called("cluster_create", Some("locked")), []);
    assert_eq!(by_password(Some(200)).once("judge", json!({}))["tries_password"], json!([]));
}

#[test]
fn behind_closed_ports_the_password_is_tried_once_they_are_open() {
    let mut run = by_password(None);
    assert_eq!(run.once("judge", json!({}))["tries_password"], json!(["pve2", "pve3"]));
    run.api_status = Some(401);
    assert_eq!(run.on("pve2", "claim", json!({ "password": "Secret123!" }))["failed"], true);
}

#[test]
fn storages_that_a_join_takes_or_brings_are_shown_with_their_remedy() {
    let mut run = Run::fresh(2);
    run.everywhere("look", json!({}));
    for (host, storage) in [("pve1", "storage nas"), ("pve2", "storage fast")] {
        let mut look: Value = serde_json::from_str(run.results[host]["share"].as_str().unwrap()).unwrap();
        look["settings"] = json!({ storage: "digest" });
        run.results[host]["share"] = look.to_string().into();
    }
    let hosts = ["pve1", "pve2"].map(|host| json!({ "host": host, "reached_at": address(host) }));
    let shown = run.once("plan", json!({ "hosts": hosts }))["shown"].to_string();
    assert!(
        shown.contains("The data on fast stays.") && shown.contains("pve2 gets the cluster's storages nas."),
        "{shown}"
    );
}
