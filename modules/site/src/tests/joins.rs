//! Tests for batches of joins with each method, and for the handling of failed joins.

use super::*;

/// Runs the tasks of one batch and returns the result of the last task.
fn run_batch(run: &mut TestRun, names: &[&str]) -> Value {
    // No step runs before the first batch, so there are no registered results.
    if run.admitted.is_null() {
        run.results.clear();
    }
    run.admitted = run.run_on_host("pve1", "admit_batch", json!({ "batch": names }));
    let (admitted, extra_args) =
        (run.admitted.clone(), json!({ "batch": names, "admissions": run.admitted["shared_data"] }));
    let joined = run.run_module("cluster_join", &admitted["join_args"], |_| None::<()>);
    run.run_task(|run, host| {
        if joined[host]["failed"] == true
            || admitted["failed_admissions"].as_array().unwrap().contains(&json!(host))
        {
            run.run_on_host(host, "recover_failed_join", extra_args.clone())
        } else {
            json!({ "skipped": true })
        }
    });
    run.run_once("finish_batch", extra_args)
}

fn with_operation() -> SessionOutput {
    SessionOutput { operation: Some("1".to_owned()), ..SessionOutput::default() }
}

fn is_join(module: &str, args: &Value) -> bool {
    module == "cluster_join" && args["state"].is_null()
}

#[test]
fn batch_is_admitted_in_one_call_and_each_node_gets_its_own_join_data() {
    let mut run = TestRun::fresh(3);
    run.run_to_locked_plan();
    assert_eq!(run_batch(&mut run, &["pve2", "pve3"])["has_failed_join"], false);
    let [("pve1", admitted)] = run.calls_to("cluster_member", Some("present"))[..] else {
        panic!("{:?}", run.calls)
    };
    assert_eq!(admitted["nodes"][1]["public_key"], "key of pve3");
    let joins = run.calls_to("cluster_join", None);
    let joins: Vec<_> =
        joins.iter().map(|(host, args)| (*host, args["join_data"].as_str().unwrap())).collect();
    assert_eq!(joins, [("pve2", "for pve2"), ("pve3", "for pve3")]);
    assert_eq!(run.calls_to("cluster_member", Some("absent")), []);
}

#[test]
fn no_node_is_admitted_after_another_controller_has_taken_an_expired_lock() {
    for method in ["brokered", "token"] {
        let mut run = TestRun::fresh(2).with_variable("pve_join_method", json!(method));
        run.run_to_locked_plan();
        run.results.clear();
        run.stub = Box::new(|_, _, args| (args["state"] == "locked").then(|| fails("it is locked")));
        let result = run.run_on_host("pve1", "admit_batch", json!({ "batch": ["pve2"] }));
        assert_eq!(result["msg"], "pve1 cannot admit further nodes: it is locked");
        assert_eq!(run.calls_to("cluster_member", Some("present")), []);
        assert_eq!(run.calls_to("join_credential", None), []);
    }
}

#[test]
fn each_method_gets_its_credential_which_is_revoked_if_possible() {
    let cases = [
        ("ticket", "ticket", Some("ticket"), 0),
        ("token", "token", Some("token"), 1),
        ("ssh", "ssh", Some("ssh_key"), 1),
        ("auto", "expect", Some("temporary_password"), 1),
        ("api", "api", None, 0),
        ("expect", "expect", None, 0),
    ];
    for (method, join_method, issued, revoked) in cases {
        let mut run = TestRun::fresh(3)
            .with_variable("pve_join_method", json!(method))
            .with_variable("pve_join_password", json!(true));
        run.host("pve1").0["fingerprint"] = json!("AA:BB");
        assert_eq!(run.run_to_locked_plan()["batches"], json!([["pve2"], ["pve3"]]), "{method}");
        assert_eq!(run.plan["needs_password"].as_array().unwrap().is_empty(), issued.is_some(), "{method}");
        run_batch(&mut run, &["pve2"]);
        let [("pve2", join)] = run.calls_to("cluster_join", None)[..] else {
            panic!("{method}: {:?}", run.calls)
        };
        assert_eq!(
            (join["method"].as_str(), join["credential"].is_string()),
            (Some(join_method), issued.is_some())
        );
        assert_eq!(join["fingerprint"] == "AA:BB", !["token", "ssh"].contains(&method), "{method}");
        assert_eq!(
            run.calls_to("join_credential", None).first().and_then(|(_, args)| args["type"].as_str()),
            issued
        );
        assert_eq!(run.calls_to("join_credential", Some("absent")).len(), revoked, "{method}");
    }
}

#[test]
fn user_supplied_fingerprint_takes_precedence_over_the_reported_one() {
    let mut run = TestRun::fresh(2)
        .with_variable("pve_join_method", json!("ticket"))
        .with_variable("pve_join_fingerprint", json!("CC:DD"));
    run.host("pve1").0["fingerprint"] = json!("AA:BB");
    run.run_to_locked_plan();
    run_batch(&mut run, &["pve2"]);
    assert_eq!(run.calls_to("cluster_join", None)[0].1["fingerprint"], "CC:DD");
}

/// The node may have been cut off after it had begun to import its guests.
#[test]
fn node_that_was_not_rolled_back_stays_in_the_node_list() {
    let mut run = TestRun::fresh(2);
    run.run_to_locked_plan();
    run.stub =
        Box::new(|host, module, _| (host == "pve2" && module == "cluster_join").then(|| fails("no quorum")));
    let result = run_batch(&mut run, &["pve2"]);
    let message = result["msg"].as_str().unwrap();
    assert!(
        message.starts_with("pve2 did not finish joining oracle, and was not rolled back: no quorum"),
        "{message}"
    );
    assert!(run.calls_to("cluster_member", Some("absent")).is_empty());
}

#[test]
fn failed_join_is_rolled_back_and_the_other_nodes_are_validated() {
    let mut run = TestRun::fresh(3);
    run.run_to_locked_plan();
    run.stub = Box::new(|host, module, args| {
        (host == "pve3" && is_join(module, args)).then(|| fails("no corosync"))
    });
    let plan = run_batch(&mut run, &["pve2", "pve3"]);
    assert_eq!(
        (&plan["has_failed_join"], hosts_of(&plan["validation_timing"]), &plan["members"]),
        (&json!(true), vec!["pve1", "pve2"], &json!(["pve1", "pve2"]))
    );
    assert_eq!(
        run.calls_to("cluster_member", Some("absent"))[0].1["nodes"],
        json!([{ "name": "pve3", "public_key": null, "proven_stopped": true }])
    );
    let released = run.run_on_all_hosts("unlock_node", json!({}));
    assert_eq!(
        released["pve3"]["msg"],
        "pve3 did not join oracle: no corosync (rollback: cluster_member is done)"
    );
    assert_eq!(
        (&released["pve2"]["failed"], run.calls_to("node_lock", Some("unlocked")).len()),
        (&Value::Null, 3)
    );
}

#[test]
fn reason_for_a_failed_join_is_shown_once_even_if_the_member_fails_too() {
    for is_revoked in [true, false] {
        let mut run = TestRun::fresh(2).with_variable("pve_join_method", json!("auto"));
        run.run_to_locked_plan();
        run.stub = Box::new(move |_, module, args| {
            if is_join(module, args) {
                Some(fails("no corosync"))
            } else {
                (args["id"] == "id1" && !is_revoked).then(|| fails("not revoked"))
            }
        });
        let results = [run_batch(&mut run, &["pve2"]), run.run_on_host("pve2", "unlock_node", json!({}))];
        let has_reason = results.map(|result| result["msg"].to_string().contains("no corosync"));
        assert_eq!(has_reason, [!is_revoked, is_revoked]);
    }
}

#[test]
fn join_completed_by_recovery_does_not_count_as_failed() {
    let mut run = TestRun::fresh(2);
    run.run_to_locked_plan();
    run.stub = Box::new(|_, module, args| match args["state"].as_str() {
        Some("recovered") => Some(exactly::<join::Output>(Ok(Outcome {
            shared: Some(with_operation()),
            ..Outcome::changed("finished")
        }))),
        _ => is_join(module, args).then(|| fails("its process was killed")),
    });
    assert_eq!(run_batch(&mut run, &["pve2"])["has_failed_join"], false);
}

#[test]
fn node_that_the_member_refused_is_not_removed_from_the_node_list() {
    let mut run = TestRun::fresh(2);
    run.run_to_locked_plan();
    run.stub = Box::new(|_, module, args| {
        (module == "cluster_member" || is_join(module, args)).then(|| fails(module))
    });
    run_batch(&mut run, &["pve2"]);
    assert_eq!(run.calls_to("cluster_member", Some("absent")), []);
    assert_eq!(
        run.run_on_host("pve2", "unlock_node", json!({}))["msg"],
        "pve2 did not join oracle: cluster_member (rollback: not attempted)"
    );
}

#[test]
fn node_that_was_not_admitted_does_not_join_and_is_verified_as_stopped() {
    let mut run = TestRun::fresh(2);
    run.run_to_locked_plan();
    let failure = || {
        exactly::<member::Output>(Err(Failure {
            shared: Some(Box::new(with_operation())),
            ..Failure::new("no lock")
        }))
    };
    run.stub = Box::new(move |_, _, args| (args["state"] == "present").then(failure));
    run_batch(&mut run, &["pve2"]);
    assert_eq!(
        (run.calls_to("cluster_join", None), &run.admitted["failed_admissions"]),
        (vec![], &json!(["pve2"]))
    );
    assert_eq!(run.calls_to("cluster_member", Some("absent"))[0].1["nodes"][0]["proven_stopped"], true);
    assert!(
        run.run_on_host("pve2", "unlock_node", json!({}))["msg"]
            .to_string()
            .contains("did not join oracle: no lock")
    );
}

#[test]
fn unreachable_node_fails_the_run_stays_configured_and_loses_its_credential() {
    let mut run = TestRun::fresh(2).with_variable("pve_join_method", json!("token"));
    run.run_to_locked_plan();
    run.host("pve2").0 = Value::Null;
    let result = run_batch(&mut run, &["pve2"]);
    assert!(
        result["msg"].as_str().unwrap().starts_with("pve2 became unreachable while joining oracle"),
        "{result}"
    );
    assert_eq!(run.calls_to("cluster_member", Some("absent")), []);
    assert_eq!(run.calls_to("join_credential", Some("absent"))[0].1["id"], "id1");
}

#[test]
fn failed_revocation_fails_the_run_only_for_a_temporary_password() {
    for (method, is_failure) in [("auto", true), ("token", false)] {
        let mut run = TestRun::fresh(2).with_variable("pve_join_method", json!(method));
        run.run_to_locked_plan();
        run.stub = Box::new(|_, _, args| (args["id"] == "id1").then(|| fails("not revoked")));
        assert_eq!(run_batch(&mut run, &["pve2"])["failed"] == true, is_failure, "{method}");
    }
}

#[test]
fn nodes_in_later_batches_stay_locked_and_are_admitted_with_their_latest_key() {
    let mut run = TestRun::fresh(5);
    run.run_to_locked_plan();
    let renewed = || exactly(Ok(Outcome::unchanged("").returning(join_request("a newer key".to_owned()))));
    run.stub = Box::new(move |_, _, args| (args["state"] == "requested").then(renewed));
    run_batch(&mut run, &["pve2", "pve3"]);
    run.calls.clear();
    run.run_on_all_hosts("renew_lock_and_key", json!({}));
    assert_eq!(run.calls_to("node_lock", Some("locked")).len(), 5);
    run_batch(&mut run, &["pve4", "pve5"]);
    assert_eq!(run.calls_to("cluster_member", Some("present"))[0].1["nodes"][0]["public_key"], "a newer key");
}
