//! Tests for restoring the first node of a cluster, and for restoring individual items into a running cluster.

use fake::fixtures::{CONTROLLER_KEY, assert_unchanged, killed_at, records, state, with_check_mode};
use fake::harness::read_tree;
use host::paths::HELD_HA;
use operation::hold::Hold;

use super::*;
use crate::modules::pve_restore::{MODULE, run};

fn arguments(text: &str, extra_args: &Value) -> Value {
    let mut args =
        json!({"cluster_name": "oracle", "content": base64::encode(text.as_bytes()), "password": PASSWORD});
    args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
    args
}

pub(super) fn restore(fake: &Fake, text: &str, extra_args: &Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, arguments(text, extra_args))))
}

pub(super) fn inventory(first: &Fake) -> Value {
    json!({"nodes": [inventory_entry(first), inventory_entry(&fresh_node(2)), inventory_entry(&fresh_node(3))]})
}

fn assert_restored(fake: &Fake, original: &Fake) {
    let read = |fake: &Fake, path: &str| std::fs::read(fake.path(path)).unwrap();
    for path in [
        "/etc/pve/pve-root-ca.pem",
        "/etc/pve/priv/token.cfg",
        "/etc/pve/nodes/pve3/lxc/101.conf",
        "/etc/corosync/authkey",
    ] {
        assert_eq!(read(fake, path), read(original, path), "{path}");
    }
    let members = |fake: &Fake| fake.machine().corosync_conf().unwrap().nodes();
    assert_eq!(members(fake), members(original));
    assert!(fake.machine().is_active("corosync.service") && Hold::active(&fake.node()).unwrap().awaits_user);
    assert_eq!(read(fake, &format!("{HELD_HA}/resources.cfg")), read(original, "/etc/pve/ha/resources.cfg"));
    assert!(
        !fake.path("/etc/pve/ha/resources.cfg").exists()
            && !fake.path("/etc/pve/nodes/pve2/pve-ssl.pem").exists()
    );
    assert!(fake.machine().read(tools::sshd::OWN_KEYS).contains(CONTROLLER_KEY));
}

#[test]
fn cluster_is_restored_under_its_archived_name_if_no_name_is_given() {
    let fake = fresh_node(1);
    let mut args = arguments(&archive_text(&member()), &inventory(&fake));
    args.as_object_mut().unwrap().remove("cluster_name");
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
    assert_msg_contains(&result, "pve1 has restored cluster \"oracle\"");
}

#[test]
fn restore_on_a_fresh_node_is_idempotent_and_holds_the_guests() {
    let (original, fake) = (member(), fresh_node(1));
    let (text, nodes, before) = (archive_text(&original), inventory(&fake), state(&fake));
    let preview = fields(run_module(
        run,
        &fake.node(),
        &with_check_mode(invocation(&MODULE, arguments(&text, &nodes)), true),
    ));
    assert_msg_contains(&preview, "pve1 would restore cluster \"oracle\"");
    assert_unchanged(&fake, &before);

    let result = restore(&fake, &text, &nodes);
    assert_eq!(
        (&result["changed"], &result["members"]),
        (&json!(true), &json!(["pve1", "pve2", "pve3"])),
        "{result:?}"
    );
    assert_restored(&fake, &original);
    assert!(!records(&fake).contains(&base64::encode(b"root@pam!ci 0123\n")));
    assert_eq!(restore(&fake, &text, &inventory(&fake))["changed"], false);
}

#[test]
fn restore_killed_at_any_point_is_finished_by_the_next_run() {
    let original = member();
    let text = archive_text(&original);
    for kill_point in 1.. {
        let fake = fresh_node(1);
        let call = invocation(&MODULE, arguments(&text, &inventory(&fake)));
        if killed_at(&fake, kill_point, |node| run_module(run, node, &call)).is_some() {
            assert!(kill_point > 5, "{kill_point}");
            break;
        }
        let result = restore(&fake, &text, &inventory(&fake));
        assert!(!result.contains_key("failed"), "killed at point {kill_point}: {result:?}");
        assert_restored(&fake, &original);
    }
}

#[test]
fn refused_restore_reports_the_reason_and_changes_nothing() {
    let (text, fake) = (archive_text(&member()), fresh_node(1));
    let with_third_node =
        |third: Value| json!({"nodes": [inventory_entry(&fake), inventory_entry(&fresh_node(2)), third]});
    let with_arg = |mut args: Value, key: &str, value: Value| {
        args[key] = value;
        args
    };
    let (with_guests, survivor) = (fresh_node(3), Fake::member("pve3", "10.88.0.13", &three_node_conf()));
    with_guests.machine().put_guest(900, "qemu", "pve3", "");
    let (unreachable, before) =
        (with_third_node(json!({"name": "pve3", "address": "10.88.0.13"})), state(&fake));
    for (extra_args, reason) in [
        (with_third_node(inventory_entry(&survivor)), "pve3 is still a member of \"oracle\""),
        (with_third_node(inventory_entry(&with_guests)), "900"),
        (unreachable.clone(), "pve3 does not respond"),
        (with_arg(unreachable, "gone", json!(["pve3"])), "power off the former member"),
        (with_arg(inventory(&fake), "gone", json!(["pve3"])), "pve3 is listed in pve_gone, but it responds"),
        (
            with_arg(inventory(&fake), "cluster_name", json!("other")),
            "belongs to cluster \"oracle\", not \"other\"",
        ),
        (with_arg(inventory(&fake), "password", json!("something else")), "the password is wrong"),
    ] {
        assert_msg_contains(&restore(&fake, &text, &extra_args), reason);
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn cluster_is_restored_without_a_lost_member_and_with_new_addresses() {
    let original = member();
    original.write("/etc/pve/ha/resources.cfg", "vm: 100\n\nct: 101\n");
    let (text, fake) = (archive_text(&original), fresh_node(1));
    let moved = fake::fixtures::fresh_node("pve2", "10.88.0.22");
    for endpoint in ["10.88.0.12:22", "10.88.0.12:8006", "10.88.0.13:22", "10.88.0.13:8006"] {
        fake.machine().ports.insert(endpoint.parse().unwrap(), fake::Port::Silent);
    }
    let result = restore(
        &fake,
        &text,
        &json!({"nodes": [inventory_entry(&fake), inventory_entry(&moved)], "gone": ["pve3"]}),
    );
    assert_msg_contains(&result, "pve1 has restored cluster");
    assert_eq!((&result["members"], &result["gone"]), (&json!(["pve1", "pve2"]), &json!(["pve3"])));
    assert!(fake.machine().read("/etc/pve/corosync.conf").contains("ring0_addr: 10.88.0.22"));
    assert!(result["warnings"].to_string().contains("pve3's guests remain in /etc/pve/nodes/pve3"));
    assert_eq!(
        fake.machine().read(&format!("{HELD_HA}/resources.cfg")),
        "vm: 100\n\nct: 101\n\tstate ignored\n"
    );
}

#[test]
fn selective_restore_writes_only_the_requested_items() {
    let fake = member();
    let (text, items) = (archive_text(&fake), json!({"only": ["100,storage:far"]}));
    let guest = "/etc/pve/nodes/pve1/qemu-server/100.conf";
    fake.write(guest, "name: web\n");
    // A line with only whitespace does not end a section.
    fake.write("/etc/pve/storage.cfg", "nfs: later\n\t\n\tserver 10.0.0.8\n");
    for path in ["firewall/100.fw", "priv/storage/far.pw", "priv/storage/far.away.pw"] {
        std::fs::remove_file(fake.path(&format!("/etc/pve/{path}"))).unwrap();
    }
    assert_msg_contains(
        &restore(&fake, &text, &items),
        "100 is running on pve1 with a different configuration",
    );
    fake.machine().guests.running.clear();
    let preview =
        run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, arguments(&text, &items)), true));
    let shown = format!("{:?}", preview.unwrap());
    assert!(shown.contains("memory: 512") && !shown.contains("$5$") && !shown.contains("of far"), "{shown}");

    let files = ["firewall/100.fw", "nodes/pve1/qemu-server/100.conf", "priv/storage/far.pw", "storage.cfg"];
    assert_eq!(restore(&fake, &text, &items)["files"], json!(files));
    assert_eq!(fake.machine().read(guest), GUEST);
    assert_eq!(
        fake.machine().read("/etc/pve/storage.cfg").trim(),
        "nfs: later\n\t\n\tserver 10.0.0.8\n\npbs: far\n\tserver 10.0.0.9"
    );
    assert!(
        read_tree(&fake.path("/var/lib/sddc-pve/replaced")).values().any(|content| content == b"name: web\n")
    );
    assert_eq!(restore(&fake, &text, &items)["changed"], false);
}

#[test]
fn selective_restore_refuses_cluster_identity_files_and_unknown_items() {
    let fake = member();
    let (text, before) = (archive_text(&fake), state(&fake));
    for (name, reason) in [
        ("corosync.conf", "is essential to cluster membership"),
        ("/etc/pve/nodes/pve2/pve-ssl.pem", "is essential to cluster membership"),
        ("priv/authorized_keys", "would authorise old keys"),
        ("nodes/pve3/lxc/101.conf", "specify the guest by its ID"),
        ("../shadow", "the archive does not contain the file"),
        ("777", "the archive does not contain guest 777"),
        ("storage:none", "the archive does not contain storage"),
    ] {
        assert_msg_contains(&restore(&fake, &text, &json!({"only": [name]})), reason);
        assert_unchanged(&fake, &before);
    }
    let other_cluster = Fake::member("pve2", "10.88.0.12", &three_node_conf());
    other_cluster.write("/etc/corosync/authkey", [8; 256]);
    assert_msg_contains(
        &restore(&other_cluster, &text, &json!({"only": ["100"]})),
        "a different certificate authority",
    );
}

#[test]
fn restore_warns_about_a_node_with_an_older_version_than_the_archive() {
    let (mut archive, fake) = (archive(), fresh_node(1));
    archive.manifest.pve_manager = "9.10.0".to_owned();
    let result = restore(&fake, &archive.to_encrypted(&password()).unwrap(), &inventory(&fake));
    assert!(
        result["warnings"].to_string().contains("pve2 runs Proxmox VE 9.1.10, but the cluster ran 9.10.0"),
        "{result:?}"
    );
}

#[test]
fn restore_tells_where_an_archived_subscription_key_is() {
    let (mut archive, fake) = (archive(), fresh_node(1));
    archive.entries.insert("nodes/pve2/etc/subscription".to_owned(), Some(b"pve1c-0123456789\n".to_vec()));
    let result = restore(&fake, &archive.to_encrypted(&password()).unwrap(), &inventory(&fake));
    let warnings = result["warnings"].to_string();
    assert!(warnings.contains("first line of nodes/pve2/etc/subscription"), "{warnings}");
    assert!(!warnings.contains("pve1"), "{warnings}");
}

#[test]
fn unknown_file_is_restored_and_reported() {
    let mut archive = archive();
    archive.entries.insert("etc/pve/ha/future.cfg".to_owned(), Some(b"pve2".to_vec()));
    let (files, warnings) = crate::restore::files_to_restore(&archive, &[]);
    assert!(warnings.concat().contains("does not know /etc/pve/ha/future.cfg: check"), "{warnings:?}");
    assert!(files.contains_key("/etc/pve/ha/future.cfg"));
}

#[test]
fn node_keeps_its_cluster_id_whether_or_not_the_archive_has_one() {
    use formats::pmxcfs::CLUSTER_ID;
    for is_archived in [false, true] {
        let (original, fake) = (member(), fresh_node(1));
        if is_archived {
            original.write(CLUSTER_ID, "archived\n");
        }
        fake.write(CLUSTER_ID, "own\n");
        let result = restore(&fake, &archive_text(&original), &inventory(&fake));
        assert_msg_contains(&result, "has restored");
        assert_eq!(fake.machine().read(CLUSTER_ID), "own\n");
        assert_eq!(json!(result.get("warnings")).to_string().contains("gets a new ID"), is_archived);
    }
}
