//! Tests for planning, and for the problems that stop a run before the cluster changes.

use super::*;

#[test]
fn fresh_nodes_are_checked_and_prepared_and_the_first_creates_the_cluster() {
    let plan = TestRun::fresh(3).plan_after("inspect_node");
    let all_hosts = json!(["pve1", "pve2", "pve3"]);
    assert_eq!(
        (&plan["phase"], &plan["primary_host"], &plan["batches"]),
        (&json!("form_cluster"), &json!("pve1"), &json!([["pve2", "pve3"]]))
    );
    let hosts_by_step = json!({
        "disarm_ha": [], "recover_operation": [], "test_sources_and_password": [], "prepare_node": all_hosts,
        "run_script": [], "update_stale_member": [], "create_cluster": ["pve1"],
    });
    assert_eq!(plan["hosts_by_step"], hosts_by_step);
    assert_eq!(
        (json!(hosts_of(&plan["preflight_args"])), json!(hosts_of(&plan["validation_timing"]))),
        (all_hosts.clone(), all_hosts)
    );
    assert_eq!(
        (&plan["preflight_args"]["pve1"]["purpose"], &plan["preflight_args"]["pve2"]["purpose"]),
        (&json!("create"), &json!("join"))
    );
    assert_eq!(
        plan["create_args"],
        json!({ "links": [{ "number": 0, "address": "10.88.0.11" }], "claim": "this-run" })
    );
}

#[test]
fn new_node_is_prepared_with_its_address_in_the_network_of_link_0() {
    let mut run = TestRun::fresh(1);
    let (facts, variables) = run.hosts.get_mut("pve1").unwrap();
    let mut second = facts["addresses"][0].clone();
    second["address"] = json!("10.89.0.11");
    facts["addresses"].as_array_mut().unwrap().push(second);
    variables["inventory"]["pve_links"] = json!({ "0": "10.89.0.0/24" });
    let node: Value =
        serde_json::from_str(run.plan_after("inspect_node")["nodes"][0].as_str().unwrap()).unwrap();
    assert_eq!(
        (&node["address"], &node["links"][0]["address"]),
        (&json!("10.88.0.11"), &json!("10.89.0.11"))
    );
}

#[test]
fn member_is_prepared_with_its_configured_links_also_without_the_cluster_role() {
    let mut run = TestRun::with_existing_cluster(1);
    run.host("pve1").0["cluster"]["nodes"][0]["links"]["1"] = json!("10.89.0.11");
    run.host("pve1").1.as_object_mut().unwrap().remove("cluster");
    let node: Value =
        serde_json::from_str(run.plan_after("inspect_node")["nodes"][0].as_str().unwrap()).unwrap();
    assert_eq!(node["links"][1]["address"], "10.89.0.11");
}

#[test]
fn member_that_leaves_before_the_lock_stops_the_run() {
    let mut run = TestRun::with_existing_cluster(2);
    run.run_to_evaluation();
    run.hosts = TestRun::fresh(2).hosts;
    run.run_on_all_hosts("lock_node", json!({}));
    run.run_on_all_hosts("measure_links", json!({}));
    let result = run.plan_after("reinspect_node");
    assert!(result["msg"].to_string().contains("pve1 has left the cluster"), "{result}");
}

#[test]
fn complete_cluster_is_validated_with_a_short_timeout_and_not_locked() {
    let mut run = TestRun::with_existing_cluster(1);
    assert_eq!(run.plan_after("inspect_node")["phase"], "maintain_cluster");
    run.validate();
    run.run_on_all_hosts("compare_views", json!({}));
    let [(_, validated), (_, compared)] = run.calls_to("cluster_validate", None)[..] else {
        panic!("{:?}", run.calls)
    };
    assert_eq!((&validated["timeout"], &validated["stable_for"]), (&json!(20), &json!(0)));
    assert!(run.plan["skipped_validation_checks"].as_array().unwrap().contains(&json!("ceph-health")));
    assert_eq!((&compared["views"][0]["node"], run.calls.len()), (&json!("pve1"), 2));
}

#[test]
fn reinstatement_neither_checks_for_held_guests_nor_previews_an_unchanged_cluster() {
    for is_reinstating in [false, true] {
        let mut run = TestRun::with_existing_cluster(1);
        run.run_on_all_hosts("inspect_node", json!({}));
        let host =
            json!({ "host": "pve1", "reached_at": address("pve1"), "info": run.results["pve1"]["info"] });
        let plan = run.run_once("compute_plan", json!({ "hosts": [host], "is_reinstating": is_reinstating }));
        assert_eq!(plan["skipped_validation_checks"].to_string().contains("guests-released"), is_reinstating);
        assert_eq!(plan["shown"].to_string().contains("no nodes left to join"), !is_reinstating, "{plan}");
    }
}

#[test]
fn only_a_healthy_member_takes_the_fast_path() {
    let run_maintain_step = |stubbed_module: &'static str, response: fn() -> Reply| {
        let mut run = TestRun::with_existing_cluster(1);
        run.plan_after("inspect_node");
        run.stub = Box::new(move |_, module, _| (module == stubbed_module).then(response));
        let result = run.run_on_all_hosts("maintain_member", json!({}))["pve1"].take();
        let has_all_views = run.run_on_all_hosts("compare_views", json!({}))["pve1"]["has_all_views"].take();
        let modules: Vec<&str> = run.calls.iter().map(|(_, module, _)| *module).collect();
        (result["changed"].as_bool(), has_all_views.as_bool(), modules.join(" "))
    };
    let (changed, failed) = (|| Reply::Changes, || fails("wrong"));
    let all_modules = "node_prepare cluster_trust cluster_validate";
    assert_eq!(
        run_maintain_step("", changed),
        (Some(false), Some(true), format!("{all_modules} cluster_validate"))
    );
    assert_eq!(
        run_maintain_step("node_prepare", changed),
        (Some(true), Some(false), "node_prepare".to_owned())
    );
    assert_eq!(run_maintain_step("node_prepare", failed).0, None);
    for response in [changed, failed] {
        assert_eq!(
            run_maintain_step("cluster_trust", response),
            (Some(false), Some(false), "node_prepare cluster_trust".to_owned())
        );
    }
    assert_eq!(
        run_maintain_step("cluster_validate", failed),
        (Some(false), Some(false), all_modules.to_owned())
    );
}

#[test]
fn new_package_sources_are_tested_before_any_member_gets_them() {
    let mut run = TestRun::with_existing_cluster(1);
    run.host("pve1").1["node_prepare"]["pve_repository"] = json!("enterprise");
    let plan = run.plan_after("inspect_node");
    assert_eq!(
        (&plan["phase"], &plan["hosts_by_step"]["test_sources_and_password"]),
        (&json!("maintain_cluster"), &json!(["pve1"]))
    );
}

#[test]
fn each_host_is_checked_with_its_own_variables() {
    let mut run = TestRun::fresh(2);
    run.host("pve2").1["cluster"]["pve_preflight_ignore"] = json!(["bridge-up, disk-space"]);
    run.run_to_evaluation();
    let ignored: Vec<&Value> =
        run.calls_to("preflight", None).iter().map(|(_, args)| &args["ignore"]).collect();
    assert_eq!(ignored, [&json!([]), &json!(["bridge-up", "disk-space"])]);
}

#[test]
fn invalid_variable_on_any_host_stops_the_whole_run() {
    let mut run = TestRun::fresh(3);
    for host in ["pve2", "pve3"] {
        run.host(host).1 = json!({ "invalid": ["pve_probe is not a boolean"] });
    }
    let result = run.plan_after("inspect_node");
    assert_eq!(
        result["msg"],
        "nothing was changed: correct the following variables\npve2, pve3: pve_probe is not a boolean"
    );
}

#[test]
fn out_of_range_number_is_reported_with_its_variable_or_option() {
    let result = TestRun::fresh(1).with_variable("pve_ports", json!([22, 70000])).plan_after("inspect_node");
    assert!(
        result["msg"].as_str().unwrap().contains("\npve1: pve_ports[1]: invalid value: integer `70000`"),
        "{result}"
    );
    let mut run = TestRun::fresh(2).with_variable("pve_probe_lifetime", json!(5));
    run.run_to_evaluation();
    assert_eq!(
        run.run_on_host("pve1", "lock_node", json!({}))["msg"],
        "pve_link_probe: option \"lifetime\" is 5: it must be from 10 to 3600"
    );
}

#[test]
fn nodes_refused_for_the_same_reason_share_a_line() {
    let mut run = TestRun::fresh(3);
    run.host("pve3").0 = Value::Null;
    let result = run.plan_after("inspect_node");
    assert_eq!(result["failed"], true);
    let shown = result["shown"].as_str().unwrap();
    assert!(
        shown.starts_with("pve1, pve2, pve3: no cluster is known, but pve3 could not be checked"),
        "{shown}"
    );
}

#[test]
fn password_is_required_only_when_a_node_joins_with_it() {
    let result = TestRun::fresh(2).with_variable("pve_join_method", json!("api")).plan_after("inspect_node");
    assert!(
        result["msg"].as_str().unwrap().starts_with("the join method of pve2 requires pve_join_password"),
        "{result}"
    );
    assert_eq!(
        TestRun::with_existing_cluster(1)
            .with_variable("pve_join_method", json!("api"))
            .plan_after("inspect_node")["phase"],
        "maintain_cluster"
    );
}

#[test]
fn failed_check_stops_the_run_before_any_node_is_locked() {
    let mut run = TestRun::fresh(3);
    run.stub =
        Box::new(|host, module, _| failing("bridge-up").filter(|_| module == "preflight" && host != "pve1"));
    let table = "NODE             CHECK                  FINDING\npve2, pve3       bridge-up              it is \
         wrong\n\x20                                       remedy: correct it";
    assert_eq!(run.run_to_evaluation()["shown"], table);
    assert_eq!(run.calls_to("node_lock", Some("locked")), []);
}

#[test]
fn fixable_check_may_fail_before_preparation_but_not_after() {
    let mut run = TestRun::fresh(2);
    run.stub = Box::new(|host, module, _| match (host, module) {
        ("pve1", "preflight") => failing("packet-filter-open"),
        ("pve2", "preflight") => failing("peer-ports-reachable"),
        _ => None,
    });
    let result = run.run_to_locked_plan();
    let repeated: Vec<&Value> =
        run.calls_to("preflight", None).iter().skip(2).map(|(_, args)| &args["only"]).collect();
    assert_eq!(
        repeated,
        [&json!(["packet-filter-open", "names-resolve"]), &json!(["peer-ports-reachable", "names-resolve"])]
    );
    assert_eq!(result["shown"].as_str().unwrap().lines().count(), 5, "{result}");
    assert_eq!(result["failed"], true);
}

#[test]
fn link_that_is_down_is_postponed_only_if_preparation_opens_ports() {
    let is_refused = |has_closed_ports: bool| {
        let mut run = TestRun::fresh(2);
        run.stub = Box::new(move |host, module, _| match (host, module) {
            ("pve1", "preflight") if has_closed_ports => failing("pve-firewall-open"),
            ("pve2", "preflight") => failing("links-connected"),
            _ => None,
        });
        run.run_to_evaluation()["failed"] == true
    };
    assert!(is_refused(false));
    assert!(!is_refused(true));
}

#[test]
fn check_is_not_postponed_when_preparation_will_not_fix_it() {
    let mut run = TestRun::fresh(1);
    run.host("pve1").1["node_prepare"]["pve_firewall_manage"] = json!(false);
    run.stub = Box::new(|_, module, _| failing("packet-filter-open").filter(|_| module == "preflight"));
    assert_eq!(run.run_to_evaluation()["failed"], true);
}

#[test]
fn user_script_runs_first_and_all_checks_are_repeated_after_it() {
    let mut run = TestRun::fresh(2);
    run.script_marker = Some("/var/lib/sddc-pve/post-install/0123");
    run.stub = Box::new(|_, module, _| failing("bridge-up").filter(|_| module == "preflight"));
    let plan = run.run_to_evaluation();
    assert_eq!(
        (&plan["phase"], &plan["hosts_by_step"]["run_script"]),
        (&json!("prepare_nodes"), &json!(["pve1", "pve2"]))
    );
    assert_eq!(run.run_to_evaluation()["failed"], true);
    assert_eq!(
        (&run.plan["phase"], &run.plan["hosts_by_step"]["prepare_node"]),
        (&json!("form_cluster"), &json!([]))
    );
}

#[test]
fn interrupted_join_is_recovered_once_and_before_any_check() {
    let mut run = TestRun::with_existing_cluster(2);
    run.host("pve2").0["operation"] = json!({ "id": "1", "kind": "join", "target": "pve2" });
    let plan = run.plan_after("inspect_node");
    assert_eq!(
        (&plan["phase"], &plan["hosts_by_step"]["recover_operation"], &plan["preflight_args"]),
        (&json!("recover_operations"), &json!(["pve2"]), &json!({}))
    );
    assert_eq!(run.plan_after("inspect_node")["phase"], "form_cluster");
}

#[test]
fn links_are_measured_under_the_lock_and_shown_with_the_plan() {
    let mut run = TestRun::fresh(2);
    let plan = run.run_to_locked_plan();
    let locked: Vec<&str> = run.calls_to("node_lock", Some("locked")).iter().map(|(host, _)| *host).collect();
    assert_eq!(locked, ["pve1", "pve1", "pve2", "pve1", "pve2"]);
    let listeners = ["pve1", "pve2"].map(|node| json!({ "node": node, "links": [], "heard": [] }));
    let rows = ["pve1", "pve2"].map(|node| json!({ "node": node, "paths": [], "corosync": null }));
    assert_eq!(run.calls_to("link_probe", Some("probed"))[1].1["listeners"], json!(listeners));
    assert_eq!(run.calls_to("link_probe", Some("compared"))[0].1["rows"], json!(rows));
    let shown = plan["shown"].as_str().unwrap();
    assert!(shown.starts_with("pve1  create") && shown.ends_with("the table of links"), "{shown}");
}

#[test]
fn change_by_another_controller_repeats_all_checks_and_creates_no_second_cluster() {
    let mut run = TestRun::fresh(2);
    run.run_to_evaluation();
    run.host("pve1").0 = TestRun::with_existing_cluster(1).host("pve1").0.take();
    run.run_on_all_hosts("lock_node", json!({}));
    run.run_on_all_hosts("measure_links", json!({}));
    let plan = run.plan_after("reinspect_node");
    assert_eq!(
        (&plan["hosts_by_step"]["create_cluster"], &plan["batches"]),
        (&json!([]), &json!([["pve2"]]))
    );
    assert_eq!(run.calls_to("link_probe", Some("probed")).len(), 2, "pve2 has yet to join over these links");
    assert_eq!(run.calls_to("preflight", None)[3].1["only"], Value::Null);
}

#[test]
fn check_mode_reports_changes_once_and_neither_locks_nor_measures() {
    let mut run = TestRun::fresh(3);
    run.check_mode = true;
    assert_eq!(run.plan_after("inspect_node")["changed"], true);
    run.plan = Value::Null;
    let plan = run.run_to_locked_plan();
    assert_eq!((&plan["changed"], &plan["validation_timing"]), (&json!(false), &json!({})));
    assert!(
        run.calls.iter().all(|(_, module, _)| ["preflight", "cluster_join"].contains(module)),
        "{:?}",
        run.calls
    );
}

#[test]
fn new_firewall_rules_request_at_most_two_new_connections() {
    let mut run = TestRun::fresh(1);
    run.plan_after("inspect_node");
    run.stub = Box::new(|_, _, _| {
        let on_trial = "TCP port 22 from 10.88.0.1".to_owned();
        let output = preparation::modules::pve_node_prepare::spec::Output { on_trial, ..Default::default() };
        Some(exactly(Ok(Outcome::changed("supplied").returning(output))))
    });
    for reconnect_count in [0, 1] {
        let result = run.run_on_host("pve1", "prepare_node", json!({ "reconnect_count": reconnect_count }));
        assert!(
            result["reconnect_failure_msg"].as_str().unwrap().contains("drop TCP port 22 from 10.88.0.1"),
            "{result}"
        );
    }
    assert_eq!(run.run_on_host("pve1", "prepare_node", json!({ "reconnect_count": 2 }))["failed"], true);
    assert_eq!((&run.calls[0].2["hosts"], &run.calls[1].2["hosts"]), (&json!(true), &json!(false)));
}

#[test]
fn host_keys_are_written_and_views_compared_only_when_all_hosts_respond() {
    let mut run = TestRun::fresh(2);
    run.hosts.values_mut().for_each(|(_, variables)| variables["cluster"] = Value::Null);
    run.host("pve2").0 = Value::Null;
    run.plan_after("inspect_node");
    run.run_on_all_hosts("prepare_node", json!({}));
    assert_eq!(run.calls_to("node_prepare", None)[0].1["host_keys"], false);

    let mut run = TestRun::fresh(2);
    run.run_to_locked_plan();
    run.host("pve2").0 = Value::Null;
    run.validate();
    assert_eq!(
        run.run_on_all_hosts("compare_views", json!({}))["pve1"]["msg"],
        "comparison skipped: some members did not share their view"
    );
}

#[test]
fn plan_size_grows_linearly_and_the_batch_count_logarithmically() {
    let plan = |count| TestRun::fresh(count).plan_after("inspect_node");
    let document_size = |plan: &Value| plan["full_plan"].as_str().unwrap().len();
    let (small, large) = (plan(5), plan(50));
    assert!(
        document_size(&large) < 11 * document_size(&small),
        "{} and {}",
        document_size(&small),
        document_size(&large)
    );
    // A host's reduced plan contains little more than the names of the other hosts.
    let host_plan_size = |plan: &Value| plan["plan_by_host"]["pve2"].as_str().unwrap().len();
    assert!(
        host_plan_size(&large) - host_plan_size(&small) < 45 * 20,
        "{} and {}",
        host_plan_size(&small),
        host_plan_size(&large)
    );
    let batches: Vec<usize> =
        large["batches"].as_array().unwrap().iter().map(|batch| batch.as_array().unwrap().len()).collect();
    assert_eq!(batches, [2, 2, 4, 8, 16, 17]);
}

#[test]
fn joining_with_guests_requires_every_node_to_report_its_resources() {
    let mut run = TestRun::fresh(2);
    run.host("pve2").1["cluster"]["pve_join_with_guests"] = json!(["pve2"]);
    assert!(run.plan_after("inspect_node")["shown"].to_string().contains("set it for the whole group"));
    let plan =
        TestRun::fresh(2).with_variable("pve_join_with_guests", json!(["pve2"])).plan_after("inspect_node");
    assert_eq!(plan["preflight_args"]["pve2"]["with_guests"], true);
}

#[test]
fn preview_of_a_join_with_guests_shows_its_consequences_but_no_secrets() {
    let plan = |password| {
        let mut run = TestRun::fresh(2).with_variable("pve_join_with_guests", json!(["pve2"]));
        run.host("pve2").0["guests"] = json!([formats::facts::Guest { vmid: 200, kind: "qemu".to_owned() }]);
        run.files = vec![
            ["pve1", "/etc/pve/storage.cfg", "cifs: nas\n"],
            ["pve1", "/etc/pve/priv/storage/nas.pw", password],
            ["pve1", "/etc/pve/jobs.cfg", "vzdump: theirs\n\tall 1\n\tprune-backups keep-last=1\n"],
            ["pve2", "/etc/pve/storage.cfg", "cifs: nas\n"],
            ["pve2", "/etc/pve/priv/storage/nas.pw", "Hunter-2"],
            ["pve2", "/etc/pve/.vmlist", r#"{"ids": {"200": {"node": "pve2", "type": "qemu"}}}"#],
            ["pve2", "/etc/pve/nodes/pve2/qemu-server/200.conf", "scsi0: nas:a\n"],
            ["pve2", "/etc/pve/nodes/pve2/qemu-server/200.conf.bak", "a"],
            ["pve2", "/etc/pve/nodes/pve2/config", "acmedomain0: pve2.example.test\n"],
            ["pve2", "/etc/pve/priv/acme/default", "{}"],
        ];
        let plan = run.plan_after("inspect_node");
        assert!(!json!([run.results, plan]).to_string().contains("Hunter"));
        plan["shown"].to_string()
    };
    let shown = plan("Hunter-2");
    let lost = "loses the following when it joins: file /etc/pve/nodes/pve2/qemu-server/200.conf.bak, \
         /etc/pve/priv/acme/default.";
    for expected in [lost, "certificate renewal will fail", "backup job theirs will cover its guests"] {
        assert!(shown.contains(expected), "{expected} in {shown}");
    }
    assert!(plan("Hunter-3").contains("nas.pw differs"));
}

#[test]
fn view_inherits_the_common_fields_unless_it_overrides_them() {
    let mut run = TestRun::fresh(2);
    run.run_to_locked_plan();
    run.run_task(|_, host| match host {
        "pve1" => json!({ "view": { "node": host } }),
        _ => json!({ "view": { "node": host, "members": [] } }),
    });
    run.run_on_host("pve1", "compare_views", json!({ "common_view": { "members": ["pve1", "pve2"] } }));
    let views = &run.calls.last().unwrap().2["views"];
    assert_eq!((&views[0]["members"], &views[1]["members"]), (&json!(["pve1", "pve2"]), &json!([])));
}

#[test]
fn node_without_a_vote_may_not_join_through_the_api() {
    for method in ["brokered", "token", "ssh", "ticket", "auto", "api", "expect"] {
        let mut run = TestRun::with_existing_cluster(2)
            .with_variable("pve_join_method", json!(method))
            .with_variable("pve_join_password", json!(true));
        run.run_on_all_hosts("inspect_node", json!({}));
        let hosts = json!([{ "host": "pve1" }, { "host": "pve2", "votes": "0" }]);
        let result = run.run_once("compute_plan", json!({ "hosts": hosts }));
        let is_refused = !["brokered", "token", "ssh"].contains(&method);
        assert_eq!(result["failed"] == true, is_refused, "{method}: {result}");
        assert_eq!(result["shown"].to_string().contains("pve2: pve_votes is 0"), is_refused, "{result}");
    }
}

#[test]
fn no_node_joins_a_cluster_whose_corosync_conf_is_invalid() {
    let mut run = TestRun::with_existing_cluster(2);
    let text = &mut run.host("pve1").0["cluster"]["text"];
    *text = json!(text.as_str().unwrap().replace("  version: 2\n", ""));
    let result = run.plan_after("inspect_node");
    assert!(result["shown"].to_string().contains("totem.version is missing"), "{result}");
}

#[test]
fn no_node_joins_while_a_member_outside_the_run_has_no_certificate() {
    let mut run = TestRun::fresh(3);
    run.host("pve1").0 = facts(&Fake::member("pve1", "10.88.0.11", &fake::fixtures::conf_with_second_node()));
    run.host("pve2").0 = Value::Null;
    let result = run.plan_after("inspect_node");
    assert!(result["shown"].to_string().contains("pve2: this member has no certificate"), "{result}");
}

#[test]
fn host_that_is_neither_a_member_nor_in_the_run_is_not_expected_in_the_cluster() {
    let mut run = TestRun::with_existing_cluster(3);
    run.host("pve3").0 = Value::Null;
    assert_eq!(run.plan_after("inspect_node")["members"], json!(["pve1", "pve2"]));
    run.results.clear();
    let summary = run.run_once("summarise_run", json!({}));
    assert!(summary["msg"].to_string().contains("is not complete: pve3 did not join"), "{summary}");
}

#[test]
fn node_that_has_begun_an_operation_since_the_plan_is_left_out_of_the_link_probe() {
    let mut run = TestRun::fresh(3);
    run.run_to_evaluation();
    run.host("pve3").0["operation"] = json!({ "id": "1", "kind": "join", "target": "pve3" });
    run.run_on_all_hosts("lock_node", json!({}));
    run.run_on_all_hosts("measure_links", json!({}));
    for state in ["listening", "probed"] {
        let hosts: Vec<_> =
            run.calls_to("link_probe", Some(state)).into_iter().map(|(host, _)| host).collect();
        assert_eq!(hosts, ["pve1", "pve2"], "{state}");
    }
}

/// Returns the plan for an inventory that does not set `cluster_name`.
fn plan_without_name(mut run: TestRun) -> Value {
    for (_, variables) in run.hosts.values_mut() {
        variables["inventory"]["cluster_name"] = json!("sddc-cluster");
        variables["is_name_unset"] = json!(true);
    }
    run.plan_after("inspect_node")
}

#[test]
fn unset_name_is_that_of_the_existing_cluster_or_the_default_for_a_new_one() {
    for (run, name, phase) in [
        (TestRun::with_existing_cluster(1), "oracle", "maintain_cluster"),
        (TestRun::with_existing_cluster(2), "oracle", "form_cluster"),
        (TestRun::fresh(2), "sddc-cluster", "form_cluster"),
    ] {
        let plan = plan_without_name(run);
        assert_eq!((&plan["cluster_name"], &plan["phase"]), (&json!(name), &json!(phase)), "{plan}");
    }
}

#[test]
fn nodes_do_not_join_a_cluster_that_the_user_may_not_have_meant() {
    let mut misspelt = TestRun::with_existing_cluster(2);
    misspelt.host("pve2").1["misspelt"] = json!({ "clustername": "cluster_name" });
    let mut partly_listed = TestRun::with_existing_cluster(2);
    let members = partly_listed.host("pve1").0["cluster"]["nodes"].as_array_mut().unwrap();
    let mut unlisted = members[0].clone();
    unlisted["name"] = json!("pve9");
    members.push(unlisted);
    let mut divided = TestRun::with_existing_cluster(2);
    let mut other_cluster = divided.host("pve1").0["cluster"].clone();
    other_cluster["name"] = json!("other");
    divided.host("pve2").0["cluster"] = other_cluster;
    for run in [misspelt, partly_listed, divided] {
        let plan = plan_without_name(run);
        assert_eq!(plan["failed"], true, "{plan}");
        assert!(plan.to_string().contains("belongs to cluster"), "{plan}");
    }
}

#[test]
fn package_sources_of_a_member_are_only_checked_if_they_change() {
    for (repository, is_skipped) in [("keep", true), ("no-subscription", false)] {
        let mut run = TestRun::with_existing_cluster(2);
        run.host("pve1").1["node_prepare"]["pve_repository"] = json!(repository);
        let plan = run.plan_after("inspect_node");
        let skips = |host: &str| plan["preflight_args"][host]["skip"].to_string().contains("apt-usable");
        assert_eq!((skips("pve1"), skips("pve2")), (is_skipped, false), "{repository}");
    }
}
