//! Tests link changes on a fake three-node cluster: idempotence, check mode, recovery after a kill, rollback and
//! refusals.

use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formats::corosync_conf::CorosyncConf;
use serde_json::{Map, Value, json};

use super::*;

fn cluster() -> Fake {
    Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"))
}

/// Returns module arguments from pairs of link number and network, where 89 stands for 10.89.0.0/24.
fn args(links: &[(u8, u8)]) -> Value {
    let host = |id: u8| {
        let link = |(number, network): &(u8, u8)| json!({"number": number, "address": format!("10.{network}.0.1{id}")});
        json!({"host": format!("pve{id}"), "links": links.iter().map(link).collect::<Vec<_>>()})
    };
    json!({"cluster_name": "oracle", "hosts": [host(1), host(2), host(3)]})
}

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

/// Describes the links of pve2 in /etc/pve/corosync.conf.
fn links(fake: &Fake) -> String {
    let conf = CorosyncConf::parse(&fake.machine().read(SHARED_CONF)).unwrap();
    assert_eq!(conf.problems(), [""; 0]);
    let links = conf.cluster_links();
    let link = |(number, link): (&u8, &formats::corosync_conf::ClusterLink)| {
        format!("{number} {} {}", link.addresses["pve2"], link.priority().unwrap_or(0))
    };
    links.iter().map(link).collect::<Vec<_>>().join(", ")
}

#[test]
fn link_changes_are_idempotent_and_keep_an_unspecified_priority() {
    let fake = cluster();
    let mut add_second_link = args(&[(1, 89)]);
    add_second_link["hosts"][1]["links"][0]["priority"] = json!(20);
    let before = state(&fake);
    let preview = fields(run_module(
        run,
        &fake.node(),
        &with_check_mode(invocation(&MODULE, add_second_link.clone()), true),
    ));
    assert_eq!(preview["new_links"]["pve3"], json!([{"number": 1, "address": "10.89.0.13"}]), "{preview:?}");
    assert_unchanged(&fake, &before);
    for (args, expected_links) in [
        (add_second_link, "0 10.88.0.12 0, 1 10.89.0.12 20"),
        (args(&[(1, 90)]), "0 10.88.0.12 0, 1 10.90.0.12 20"),
        (args(&[(0, 88)]), "0 10.88.0.12 0"),
        (args(&[(0, 91)]), "0 10.91.0.12 0"),
    ] {
        let result = call(&fake, args.clone());
        assert_eq!(links(&fake), expected_links, "{result:?}");
        assert_eq!((&result["changed"], &call(&fake, args)["changed"]), (&json!(true), &json!(false)));
    }
}

#[test]
fn change_is_refused_while_a_member_has_a_damaged_corosync_key() {
    let fake = cluster();
    fake.write("/etc/corosync/authkey", "broken");
    let mut args = args(&[(1, 89)]);
    args["hosts"][0]["info"] =
        json!(observe::gather::gather(&fake.node(), std::time::Duration::from_secs(1)));
    let message = call(&fake, args)["msg"].to_string();
    assert!(message.contains("on pve1, /etc/corosync/authkey has only 6 bytes"), "{message}");
    assert_eq!(links(&fake), "0 10.88.0.12 0");
}

#[test]
fn link_that_does_not_connect_two_other_members_is_rolled_back() {
    let fake = cluster();
    fake.on(|machine, cmd| {
        // On the new link, only pve2 cannot reach pve3.
        machine.down_links = cmd.line().contains("HostKeyAlias=pve2").then_some((1, 3)).into_iter().collect();
        None
    });
    let result = call(&fake, args(&[(0, 90)]));
    assert!(result["msg"].to_string().contains("pve2 cannot reach pve3"), "{result:?}");
    assert_eq!((&result["rolled_back"], links(&fake).as_str()), (&json!(true), "0 10.88.0.12 0"));
}

#[test]
fn operation_stops_writing_and_fails_when_a_member_goes_offline() {
    let fake = cluster();
    fake.on(|machine, _| {
        if machine.read(SHARED_CONF).contains("ring1_addr") {
            machine.online = Some(["pve2".to_owned()].into());
        }
        None
    });
    let result = call(&fake, args(&[(0, 90)]));
    assert!(result["msg"].to_string().contains("offline members (pve3)"), "{result:?}");
    assert_eq!(
        (&result["rolled_back"], links(&fake).as_str()),
        (&json!(false), "0 10.88.0.12 0, 1 10.90.0.12 0")
    );
}

#[test]
fn settings_of_a_link_that_cannot_be_restored_are_reported() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")
        .replace("linknumber: 0", "knet_ping_timeout: 900\n    linknumber: 0");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    fake.on(|machine, _| {
        if !machine.read(SHARED_CONF).contains("ring0_addr") {
            machine.online = Some(["pve2".to_owned()].into());
        }
        None
    });
    let result = call(&fake, args(&[(0, 90)]));
    assert_eq!(links(&fake), "1 10.90.0.12 0");
    let warning = "link 0 was removed together with its settings (knet_ping_timeout: 900)";
    assert!(result["warnings"].to_string().contains(warning), "{result:?}");
}

#[test]
fn settings_that_an_interrupted_move_has_removed_are_reported_if_it_cannot_be_resumed() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")
        .replace("linknumber: 0", "knet_ping_timeout: 900\n    linknumber: 0");
    let move_link = invocation(&MODULE, args(&[(0, 90)]));
    let mut interrupted = (1..40).map(|number| {
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        killed_at(&fake, number, |node| run_module(run, node, &move_link));
        fake
    });
    let fake = interrupted.find(|fake| !fake.machine().read(SHARED_CONF).contains("ring0_addr")).unwrap();
    let mut edited = CorosyncConf::parse(&fake.machine().read(SHARED_CONF)).unwrap();
    edited.increment_version();
    fake.write(SHARED_CONF, edited.render());
    let result = call(&fake, args(&[(0, 90)]));
    assert!(result["warnings"].to_string().contains("(knet_ping_timeout: 900)"), "{result:?}");
}

#[test]
fn rerun_reaches_the_desired_links_and_priority_after_a_kill_at_any_command() {
    for number in 1.. {
        let fake = cluster();
        let mut with_priority = args(&[(0, 88)]);
        with_priority["hosts"][0]["links"][0]["priority"] = json!(7);
        call(&fake, with_priority);
        let move_link = invocation(&MODULE, args(&[(0, 90)]));
        let completed = killed_at(&fake, number, |node| run_module(run, node, &move_link));
        let rerun = call(&fake, args(&[(0, 90)]));
        assert_eq!(links(&fake), "0 10.90.0.12 7", "{number}: {rerun:?}");
        if completed.is_some() {
            assert!(number > 16, "{number}");
            break;
        }
    }
}

#[test]
fn invalid_changes_are_refused_and_change_nothing() {
    type Modify = fn(&Fake, &mut Value);
    let cases: [(Modify, &str); 8] = [
        (|fake, _| fake.machine().online = Some(["pve2".to_owned()].into()), "offline members (pve3)"),
        (|fake, _| _ = fake.machine().stale_config_versions.insert(2, 1), "different versions"),
        (
            |fake, _| fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"mode":"active","state":"active"}"#),
            "armed on pve1",
        ),
        (|_, args| args["hosts"][2]["links"] = json!([]), "pve3 has no address on link 1"),
        (|_, args| args["hosts"][2]["host"] = json!("pve4"), "member pve3 is not in the inventory"),
        (|_, args| args["hosts"][2]["links"][0]["address"] = json!("fd00::3"), "IPv4 and IPv6"),
        (|_, args| args["hosts"][2]["links"][0]["address"] = json!("10.88.0.12"), "address 10.88.0.12 of"),
        (|_, args| args["hosts"][2]["info"] = json!({"node": "pve3"}), "pve3 does not have 10.89.0.13"),
    ];
    for (modify, expected) in cases {
        let (fake, mut args) = (cluster(), args(&[(1, 89)]));
        modify(&fake, &mut args);
        let before = state(&fake);
        let result = call(&fake, args);
        assert!(
            result["failed"] == true && result["msg"].to_string().contains(expected),
            "{expected}: {result:?}"
        );
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn inventory_without_links_removes_no_link() {
    let fake = cluster();
    assert_eq!(call(&fake, args(&[]))["changed"], false);
    call(&fake, args(&[(1, 89)]));
    assert!(call(&fake, args(&[]))["msg"].to_string().contains("specifies no links"));
    assert_eq!(links(&fake), "0 10.88.0.12 0, 1 10.89.0.12 0");
}
