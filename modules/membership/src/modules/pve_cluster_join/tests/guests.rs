//! A node joins with its guests: killed anywhere, each of them ends in the cluster or on the lone node.

use super::*;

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
    let mut args = brokered(&fake);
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
fn guests_come_along_only_when_asked_for_and_no_password_is_recorded() {
    let (fake, args) = with_vm();
    let before = state(&fake);
    let mut unasked = args.clone();
    unasked["with_guests"] = json!(false);
    assert!(call(&fake, unasked)["msg"].to_string().contains("take them along (with_guests)"));
    let mut by_api = api();
    by_api["with_guests"] = json!(true);
    assert!(call(&fake, by_api)["msg"].to_string().contains("by the method brokered only"));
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
fn an_id_that_the_cluster_has_undoes_the_join() {
    let (fake, args) = with_vm();
    let theirs = br#"{"ids": {"200": {"node": "pve1", "type": "lxc"}}}"#;
    fake.machine().cluster_files.insert("/etc/pve/.vmlist".to_owned(), theirs.to_vec());
    let before = state(&fake);
    let result = call(&fake, args);
    assert!(result["msg"].to_string().contains("guest 200 is in use on pve1"), "{result:?}");
    assert_eq!(result["rolled_back"], true);
    assert_unchanged(&fake, &before);
    assert_has_guest(&fake, "");
}

#[test]
fn killed_at_any_program_the_guest_ends_in_the_cluster_or_on_the_lone_node() {
    let recovered = json!({"cluster_name": "oracle", "state": "recovered"});
    let mut ends = std::collections::BTreeSet::new();
    for (number, is_rebooted) in (1..).flat_map(|number| [(number, false), (number, true)]) {
        let (fake, args) = with_vm();
        if killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args))).is_some() {
            break;
        }
        if is_rebooted {
            fake.machine().start("pve-cluster.service");
            fake.machine().start("corosync.service");
        }
        let result = call(&fake, recovered.clone());
        assert_has_guest(&fake, &format!("{number} {is_rebooted}: {result:?}"));
        ends.insert(result["cluster"].to_string());
    }
    assert_eq!(Vec::from_iter(ends), ["\"oracle\"", "null"]);
}

#[test]
fn a_node_whose_guests_have_begun_to_arrive_stays_a_member_and_is_finished_later() {
    let (fake, args) = with_vm();
    // Nothing can be written below a file.
    let folder = "/etc/pve/nodes/pve2/qemu-server";
    fake.machine().cluster_files.insert(folder.to_owned(), Vec::new());
    let result = call(&fake, args);
    assert_eq!((&result["failed"], &result["rolled_back"]), (&json!(true), &json!(false)), "{result:?}");
    std::fs::remove_file(fake.path(folder)).unwrap();
    let result = call(&fake, json!({"cluster_name": "oracle", "state": "recovered"}));
    assert_eq!((&result["changed"], &result["cluster"]), (&json!(true), &json!("oracle")), "{result:?}");
    assert_has_guest(&fake, "");
}

#[test]
fn a_join_that_goes_on_warns_of_what_collides_by_now_and_not_of_its_own_guests() {
    let (fake, args) = with_vm();
    let folder = "/etc/pve/nodes/pve2/qemu-server";
    fake.machine().cluster_files.insert(folder.to_owned(), Vec::new());
    assert_eq!(call(&fake, args)["rolled_back"], false);
    std::fs::remove_file(fake.path(folder)).unwrap();
    fake.write("/etc/pve/storage.cfg", "cifs: tank\n\tserver other\n");
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"200": {"node": "pve2", "type": "qemu"}}}"#);
    let result = call(&fake, json!({"cluster_name": "oracle", "state": "recovered"}));
    let warnings = json!(result.get("warnings")).to_string();
    assert!(
        warnings.contains("storage tank is defined differently") && !warnings.contains("in use"),
        "{result:?}"
    );
}
