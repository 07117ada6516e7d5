//! The first node of a restored cluster, and single things in one that lives.

use fake::harness::read_tree;
use fake::fixtures::{CONTROLLER_KEY, assert_unchanged, with_check_mode, killed_at, records, state};
use host::paths::HELD_HA;
use servicing::outage::Hold;

use super::*;
use crate::modules::pve_restore::{MODULE, run};

fn arguments(text: &str, more: &Value) -> Value {
    let mut args =
        json!({"cluster_name": "oracle", "content": base64::encode(text.as_bytes()), "password": PASSWORD});
    args.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    args
}

pub(super) fn restore(fake: &Fake, text: &str, more: &Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, arguments(text, more))))
}

pub(super) fn inventory(first: &Fake) -> Value {
    json!({"nodes": [described(first), described(&new(2)), described(&new(3))]})
}

fn assert_restored(fake: &Fake, former: &Fake) {
    let read = |fake: &Fake, path: &str| std::fs::read(fake.path(path)).unwrap();
    for path in [
        "/etc/pve/pve-root-ca.pem",
        "/etc/pve/priv/token.cfg",
        "/etc/pve/nodes/pve3/lxc/101.conf",
        "/etc/corosync/authkey",
    ] {
        assert_eq!(read(fake, path), read(former, path), "{path}");
    }
    let members = |fake: &Fake| fake.machine().corosync_conf().unwrap().nodes();
    assert_eq!(members(fake), members(former));
    assert!(
        fake.machine().is_active("corosync.service") && Hold::active(&fake.node()).unwrap().awaits_user
    );
    assert_eq!(read(fake, &format!("{HELD_HA}/resources.cfg")), read(former, "/etc/pve/ha/resources.cfg"));
    assert!(
        !fake.path("/etc/pve/ha/resources.cfg").exists()
            && !fake.path("/etc/pve/nodes/pve2/pve-ssl.pem").exists()
    );
    assert!(fake.machine().read(tools::sshd::OWN_KEYS).contains(CONTROLLER_KEY));
}

#[test]
fn a_new_node_becomes_the_cluster_once_and_holds_its_guests() {
    let (former, fake) = (member(), new(1));
    let (text, nodes, before) = (sealed(&former), inventory(&fake), state(&fake));
    let preview =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, arguments(&text, &nodes)), true)));
    assert_says(&preview, "pve1 would get cluster \"oracle\"");
    assert_unchanged(&fake, &before);

    let result = restore(&fake, &text, &nodes);
    assert_eq!(
        (&result["changed"], &result["members"]),
        (&json!(true), &json!(["pve1", "pve2", "pve3"])),
        "{result:?}"
    );
    assert_restored(&fake, &former);
    assert!(!records(&fake).contains(&base64::encode(b"root@pam!ci 0123\n")));
    assert_eq!(restore(&fake, &text, &inventory(&fake))["changed"], false);
}

#[test]
fn a_restore_that_was_killed_anywhere_is_finished_by_the_next() {
    let former = member();
    let text = sealed(&former);
    for number in 1.. {
        let fake = new(1);
        let call = invocation(&MODULE, arguments(&text, &inventory(&fake)));
        if killed_at(&fake, number, |node| run_module(run, node, &call)).is_some() {
            assert!(number > 5, "{number}");
            break;
        }
        let result = restore(&fake, &text, &inventory(&fake));
        assert!(!result.contains_key("failed"), "at {number}: {result:?}");
        assert_restored(&fake, &former);
    }
}

#[test]
fn a_restore_is_refused_for_its_reason_and_changes_nothing() {
    let (text, fake) = (sealed(&member()), new(1));
    let beside = |third: Value| json!({"nodes": [described(&fake), described(&new(2)), third]});
    let with = |mut args: Value, key: &str, value: Value| {
        args[key] = value;
        args
    };
    let (used, living) = (new(3), Fake::member("pve3", "10.88.0.13", &three()));
    used.machine().put_guest(900, "qemu", "pve3", "");
    let (silent, before) = (beside(json!({"name": "pve3", "address": "10.88.0.13"})), state(&fake));
    for (more, reason) in [
        (beside(described(&living)), "pve3 is a member of \"oracle\""),
        (beside(described(&used)), "900"),
        (silent.clone(), "pve3 does not answer"),
        (with(silent, "gone", json!(["pve3"])), "switch the former member off"),
        (with(inventory(&fake), "gone", json!(["pve3"])), "pve3 is named as gone, and answers"),
        (
            with(inventory(&fake), "cluster_name", json!("other")),
            "is of cluster \"oracle\", not of \"other\"",
        ),
        (with(inventory(&fake), "password", json!("something else")), "the password does not open"),
    ] {
        assert_says(&restore(&fake, &text, &more), reason);
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn a_cluster_comes_back_without_a_member_and_at_other_addresses() {
    let former = member();
    former.write("/etc/pve/ha/resources.cfg", "vm: 100\n\nct: 101\n");
    let (text, fake) = (sealed(&former), new(1));
    let moved = fake::fixtures::fresh_node("pve2", "10.88.0.22");
    for place in ["10.88.0.12:22", "10.88.0.12:8006", "10.88.0.13:22", "10.88.0.13:8006"] {
        fake.machine().ports.insert(place.parse().unwrap(), fake::Port::Silent);
    }
    let result =
        restore(&fake, &text, &json!({"nodes": [described(&fake), described(&moved)], "gone": ["pve3"]}));
    assert_says(&result, "pve1 has cluster");
    assert_eq!((&result["members"], &result["gone"]), (&json!(["pve1", "pve2"]), &json!(["pve3"])));
    assert!(fake.machine().read("/etc/pve/corosync.conf").contains("ring0_addr: 10.88.0.22"));
    assert!(result["warnings"].to_string().contains("the guests of pve3 are in /etc/pve/nodes/pve3"));
    assert_eq!(
        fake.machine().read(&format!("{HELD_HA}/resources.cfg")),
        "vm: 100\n\nct: 101\n\tstate ignored\n\n"
    );
}

#[test]
fn single_things_come_back_and_nothing_else() {
    let fake = member();
    let (text, named) = (sealed(&fake), json!({"only": ["100,storage:far"]}));
    let guest = "/etc/pve/nodes/pve1/qemu-server/100.conf";
    fake.write(guest, "name: web\n");
    fake.write("/etc/pve/storage.cfg", "nfs: later\n\tserver 10.0.0.8\n");
    for path in ["firewall/100.fw", "priv/storage/far.pw", "priv/storage/far.away.pw"] {
        std::fs::remove_file(fake.path(&format!("/etc/pve/{path}"))).unwrap();
    }
    assert_says(&restore(&fake, &text, &named), "100 runs on pve1 with another configuration");
    fake.machine().guests.running.clear();
    let preview = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, arguments(&text, &named)), true));
    let shown = format!("{:?}", preview.unwrap());
    assert!(shown.contains("memory: 512") && !shown.contains("$5$") && !shown.contains("of far"), "{shown}");

    let files = ["firewall/100.fw", "nodes/pve1/qemu-server/100.conf", "priv/storage/far.pw", "storage.cfg"];
    assert_eq!(restore(&fake, &text, &named)["files"], json!(files));
    assert_eq!(fake.machine().read(guest), GUEST);
    assert_eq!(
        fake.machine().read("/etc/pve/storage.cfg").trim(),
        "nfs: later\n\tserver 10.0.0.8\n\npbs: far\n\tserver 10.0.0.9"
    );
    assert!(read_tree(&fake.path("/var/lib/sddc-pve/replaced")).values().any(|kept| kept == b"name: web\n"));
    assert_eq!(restore(&fake, &text, &named)["changed"], false);
}

#[test]
fn what_holds_a_living_cluster_together_is_not_put_back() {
    let fake = member();
    let (text, before) = (sealed(&fake), state(&fake));
    for (name, reason) in [
        ("corosync.conf", "holds the cluster together"),
        ("/etc/pve/nodes/pve2/pve-ssl.pem", "holds the cluster together"),
        ("priv/authorized_keys", "would let former keys in"),
        ("nodes/pve3/lxc/101.conf", "name a guest by its id"),
        ("../shadow", "the archive has no file"),
        ("777", "the archive has no guest 777"),
        ("storage:none", "the archive has no storage"),
    ] {
        assert_says(&restore(&fake, &text, &json!({"only": [name]})), reason);
        assert_unchanged(&fake, &before);
    }
    let namesake = Fake::member("pve2", "10.88.0.12", &three());
    assert_says(&restore(&namesake, &text, &json!({"only": ["100"]})), "another certificate authority");
}

#[test]
fn a_node_that_is_older_than_the_archive_gets_a_warning() {
    let (mut archive, fake) = (archive(), new(1));
    archive.manifest.pve_manager = "9.10.0".to_owned();
    let result = restore(&fake, &archive.seal(&password()).unwrap(), &inventory(&fake));
    assert!(
        result["warnings"].to_string().contains("pve2 has Proxmox VE 9.1.10, and the cluster had 9.10.0"),
        "{result:?}"
    );
}
