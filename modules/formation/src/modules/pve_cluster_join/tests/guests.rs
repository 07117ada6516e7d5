//! Tests joins with guests. No matter when the join is killed, each guest ends up either in the cluster or on the
//! standalone node.

use super::*;
use crate::guests::staging;

const VM: &str = "/etc/pve/nodes/pve2/qemu-server/200.conf";
const FILES: [(&str, &str); 3] = [
    (VM, "scsi0: tank:200/a.qcow2\n\n[before]\nscsi0: tank:200/a.qcow2\n"),
    ("/etc/pve/firewall/200.fw", "[RULES]\nIN ACCEPT # Büro\n"),
    ("/etc/pve/priv/storage/tank.pw", PASSWORD),
];

fn with_vm() -> (Fake, Value) {
    let fake = joiner();
    FILES.iter().for_each(|(path, text)| fake.write(path, text));
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"200": {"node": "pve2", "type": "qemu"}}}"#);
    fake.write("/etc/pve/storage.cfg", "cifs: tank\n\tserver nas\n");
    let mut args = brokered_args(&fake);
    args["with_guests"] = json!(true);
    (fake, args)
}

fn assert_has_guest(fake: &Fake, context: &str) {
    for (path, text) in FILES {
        assert_eq!(fake.machine().read(path), text, "{context}");
    }
    assert!(!staging::is_pending(&fake.node()), "{context}");
}

#[test]
fn guests_are_imported_only_on_request_and_no_password_is_recorded() {
    let (fake, args) = with_vm();
    let before = state(&fake);
    let mut without_guests = args.clone();
    without_guests["with_guests"] = json!(false);
    assert!(
        call(&fake, without_guests)["msg"]
            .to_string()
            .contains("import them with the option \\\"with_guests\\\"")
    );
    let mut over_api = api_args();
    over_api["with_guests"] = json!(true);
    assert!(call(&fake, over_api)["msg"].to_string().contains("only be imported with method=brokered"));
    fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args.clone()), true)));
    assert_unchanged(&fake, &before);

    let result = call(&fake, args.clone());
    assert_eq!(result["msg"], "node \"pve2\" joined cluster \"oracle\" with its guests 200; storages tank");
    assert_eq!(result.get("warnings"), None);
    assert_has_guest(&fake, "");
    assert_eq!(fake.machine().read("/etc/pve/storage.cfg"), "cifs: tank\n\tserver nas\n\tnodes pve2\n\n");
    assert!(!records(&fake).contains(PASSWORD));
    assert_eq!(call(&fake, args)["changed"], false);
}

#[test]
fn guest_id_in_use_in_the_cluster_rolls_the_join_back() {
    let (fake, args) = with_vm();
    let cluster_vmlist = br#"{"ids": {"200": {"node": "pve1", "type": "lxc"}}}"#;
    fake.machine().cluster_files.insert("/etc/pve/.vmlist".to_owned(), cluster_vmlist.to_vec());
    let before = state(&fake);
    let result = call(&fake, args);
    assert!(result["msg"].to_string().contains("guest 200 is in use on pve1"), "{result:?}");
    assert_eq!(result["rolled_back"], true);
    assert_unchanged(&fake, &before);
    assert_has_guest(&fake, "");
}

#[test]
fn guest_survives_a_kill_at_any_command_in_the_cluster_or_on_the_standalone_node() {
    let recover_args = json!({"cluster_name": "oracle", "state": "recovered"});
    let mut outcomes = std::collections::BTreeSet::new();
    for (number, is_rebooted) in (1..).flat_map(|number| [(number, false), (number, true)]) {
        let (fake, args) = with_vm();
        if killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args))).is_some() {
            break;
        }
        if is_rebooted {
            fake.machine().start("pve-cluster.service");
            fake.machine().start("corosync.service");
        }
        let result = call(&fake, recover_args.clone());
        assert_has_guest(&fake, &format!("{number} {is_rebooted}: {result:?}"));
        outcomes.insert(result["cluster"].to_string());
    }
    assert_eq!(Vec::from_iter(outcomes), ["\"oracle\"", "null"]);
}

#[test]
fn node_with_partly_imported_guests_stays_a_member_and_is_completed_later() {
    let (fake, args) = with_vm();
    // A file in place of the directory makes all writes into it fail.
    let directory = "/etc/pve/nodes/pve2/qemu-server";
    fake.machine().cluster_files.insert(directory.to_owned(), Vec::new());
    let result = call(&fake, args);
    assert_eq!((&result["failed"], &result["rolled_back"]), (&json!(true), &json!(false)), "{result:?}");
    std::fs::remove_file(fake.path(directory)).unwrap();
    let result = call(&fake, json!({"cluster_name": "oracle", "state": "recovered"}));
    assert_eq!((&result["changed"], &result["cluster"]), (&json!(true), &json!("oracle")), "{result:?}");
    assert_has_guest(&fake, "");
}

#[test]
fn resumed_join_warns_about_new_conflicts_but_not_about_its_own_guests() {
    let (fake, args) = with_vm();
    let directory = "/etc/pve/nodes/pve2/qemu-server";
    fake.machine().cluster_files.insert(directory.to_owned(), Vec::new());
    assert_eq!(call(&fake, args)["rolled_back"], false);
    std::fs::remove_file(fake.path(directory)).unwrap();
    fake.write("/etc/pve/storage.cfg", "cifs: tank\n\tserver other\n");
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"200": {"node": "pve2", "type": "qemu"}}}"#);
    let result = call(&fake, json!({"cluster_name": "oracle", "state": "recovered"}));
    let warnings = json!(result.get("warnings")).to_string();
    assert!(
        warnings.contains("storage tank is defined differently") && !warnings.contains("in use"),
        "{result:?}"
    );
}

#[test]
fn resumed_join_warns_about_a_firewall_file_unless_it_wrote_that_file_itself() {
    let (path, other_rules) = (FILES[1].0, "[RULES]\nIN DROP\n");
    for (has_own_rules, is_overwritten) in [(true, false), (true, true), (false, true)] {
        let (fake, args) = with_vm();
        if !has_own_rules {
            std::fs::remove_file(fake.path(path)).unwrap();
        }
        let directory = "/etc/pve/nodes/pve2/qemu-server";
        fake.machine().cluster_files.insert(directory.to_owned(), Vec::new());
        assert_eq!(call(&fake, args)["rolled_back"], false);
        std::fs::remove_file(fake.path(directory)).unwrap();
        if is_overwritten {
            fake.write(path, other_rules);
        }
        let result = call(&fake, json!({"cluster_name": "oracle", "state": "recovered"}));
        assert_eq!(json!(result.get("warnings")).to_string().contains(path), is_overwritten, "{result:?}");
        assert_eq!(fake.machine().read(path), if has_own_rules { FILES[1].1 } else { other_rules });
    }
}
