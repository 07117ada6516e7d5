//! The module over a node whose kernel takes every file.

use ansible_module::Invocation;
use fake::Fake;
use fake::harness::{run_module, fields, invocation};
use fake::fixtures::{assert_unchanged, with_check_mode, state};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const INSTALLED: &str = "auto vmbr0\niface vmbr0 inet static\n\taddress 10.88.0.11/24\n\tgateway 10.88.0.1\n\tbridge-ports eno1\n\n\
                         source /etc/network/interfaces.d/*\n";
const UNIT: &str = "/etc/systemd/system/sddc-pve-undo-network.service";

fn node() -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11").with_network(INSTALLED);
    fake.write(FILE, INSTALLED);
    let status = fake.machine().read("/var/lib/dpkg/status");
    fake.write(
        "/var/lib/dpkg/status",
        status + "\nPackage: ifupdown2\nStatus: install ok installed\nVersion: 3.3.0\n",
    );
    fake.connect_from(50000);
    fake
}

fn arguments(interface: &Value, attempt: &str) -> Invocation {
    invocation(&MODULE, json!({"cluster_name": "oracle", "interfaces": [interface], "attempt": attempt}))
}

fn call(fake: &Fake, interface: &Value, attempt: &str) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &arguments(interface, attempt)))
}

fn beside() -> Value {
    json!({"name": "vmbr1", "ports": ["eno2"]})
}

fn on_the_way() -> Value {
    json!({"name": "vmbr0", "ports": ["eno1.20"]})
}

#[test]
fn a_bridge_beside_the_way_needs_no_second_connection() {
    let fake = node();
    let before = state(&fake);
    let foreseen = run_module(run, &fake.node(), &with_check_mode(arguments(&beside(), ""), true)).unwrap();
    assert!(foreseen.changed && format!("{:?}", foreseen.diff).contains("bridge-ports eno2"));
    assert_unchanged(&fake, &before);
    let first = call(&fake, &beside(), "");
    assert_eq!((&first["msg"], &first["on_trial"]), (&json!("it got vmbr1"), &json!(0)));
    assert!(!fake.path(UNIT).exists());
    assert_eq!(call(&fake, &beside(), "")["changed"], false);
    assert_eq!(fake.machine().read(network::files::FORMER), INSTALLED);
}

#[test]
fn a_route_without_a_mark_is_one_s_own_unless_the_first_release_wrote_it() {
    let text =
        INSTALLED.replace("eno1\n", "eno1\n\tpost-up ip route replace 10.9.0.0/16 via 10.88.0.2 dev vmbr0\n");
    for (method, is_ours) in [(None, true), (Some(network::METHOD.to_owned()), false)] {
        let fake = node();
        fake.write(FILE, &text);
        let entry = Entry {
            operation: "network".to_owned(),
            result: "succeeded".to_owned(),
            method,
            ..Entry::about("oracle", vec!["vmbr0".to_owned()])
        };
        operation::audit::append(&fake.node(), entry).unwrap();
        let listed = json!({"name": "vmbr0", "routes": [{"to": "10.9.0.0/16", "via": "10.88.0.2"}]});
        assert_eq!(call(&fake, &listed, "a")["changed"], false);
        assert_eq!(call(&fake, &json!({"name": "vmbr0", "routes": []}), "a")["changed"], is_ours);
        assert_eq!(fake.machine().read(FILE), if is_ours { INSTALLED } else { &text });
    }
}

#[test]
fn a_file_that_was_never_loaded_puts_any_change_on_trial() {
    let fake = node();
    fake.write(FILE, INSTALLED.replace("10.88.0.1\n", "10.88.0.2\n"));
    assert_eq!(call(&fake, &beside(), "a")["on_trial"], 45);
}

#[test]
fn a_change_that_costs_another_interface_its_gateway_is_undone() {
    let fake = node();
    fake.on(|machine, cmd| {
        let is_lost = cmd.line() == "ip -json -4 route" && machine.read(FILE).contains("vmbr1");
        is_lost.then(|| Ok(Output { code: Some(0), ..Output::default() }))
    });
    assert!(call(&fake, &beside(), "")["msg"].to_string().contains("vmbr0 did not get the gateway"));
    assert_eq!(fake.machine().read(FILE), INSTALLED);
}

#[test]
fn a_gateway_replaces_no_default_route_that_the_file_has_in_another_way() {
    let own = "\tpost-up ip route add default via 10.88.0.1\n";
    let second = json!({"name": "eno2", "address": "10.89.0.11/24", "gateway": "10.89.0.1"});
    for (text, is_refused) in [
        (INSTALLED.replace("\tgateway 10.88.0.1\n", own), true),
        (INSTALLED.replace("\tgateway 10.88.0.1\n", ""), false),
    ] {
        let fake = node().with_network(&text);
        fake.write(FILE, &text);
        let result = fields(run_module(run, &fake.node(), &with_check_mode(arguments(&second, ""), true)));
        assert_eq!(
            result["msg"].to_string().contains("would replace the default route over vmbr0"),
            is_refused,
            "{result:?}"
        );
    }
}

#[test]
fn a_change_on_the_way_stays_once_a_new_connection_gets_in() {
    let fake = node();
    assert_eq!(call(&fake, &on_the_way(), "a")["on_trial"], 45);
    assert_eq!(call(&fake, &on_the_way(), "a")["on_trial"], 45);
    fake.connect_from(50001);
    assert_eq!(call(&fake, &on_the_way(), "a")["on_trial"], 0);
    assert!(!fake.path(UNIT).exists());
    assert_eq!(trial::undo_as_unit(&fake.node()).unwrap(), "no network is on trial");
    assert!(fake.machine().read(FILE).contains("eno1.20"));
}

#[test]
fn without_one_it_is_undone_and_not_tried_again_by_the_same_attempt() {
    let fake = node();
    call(&fake, &on_the_way(), "a");
    trial::undo_as_unit(&fake.node()).unwrap();
    fake.connect_from(50001);
    for _ in 0..2 {
        assert!(
            call(&fake, &on_the_way(), "a")["msg"].to_string().contains("restored: no new connection got in")
        );
        assert_eq!(fake.machine().read(FILE), INSTALLED);
    }
    assert_eq!(call(&fake, &on_the_way(), "b")["on_trial"], 45);
}

#[test]
fn an_address_in_the_controller_s_network_is_on_trial_too() {
    let result = call(&node(), &json!({"name": "eno2", "address": "203.0.113.1/24"}), "");
    assert!(result["warnings"].to_string().contains("undoes this change within 45 s"), "{result:?}");
}

#[test]
fn a_network_that_does_not_come_up_is_undone() {
    let fake = node();
    fake.on(|machine, cmd| {
        let is_it = cmd.line().ends_with("pvesh set /nodes/pve1/network");
        is_it.then(|| {
            std::fs::rename(machine.path("/etc/network/interfaces.new"), machine.path(FILE)).unwrap()
        })?;
        Some(Ok(Output { code: Some(0), ..Output::default() }))
    });
    let msg = call(&fake, &beside(), "")["msg"].to_string();
    assert!(
        msg.contains("previous network configuration was restored") && msg.contains("vmbr1 did not come up"),
        "{msg}"
    );
    assert_eq!(fake.machine().read(FILE), INSTALLED);
}

#[test]
fn a_run_that_is_killed_with_a_staged_file_leaves_none_for_the_boot() {
    let fake = node();
    fake.on(|_, cmd| cmd.line().ends_with("pvesh set /nodes/pve1/network").then(|| panic!("killed")));
    assert!(
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| call(&fake, &on_the_way(), "a"))).is_err()
    );
    assert!(fake.path("/etc/network/interfaces.new").exists());
    assert!(trial::undo_as_unit(&fake.node()).unwrap().ends_with("the change was interrupted"));
    assert!(!fake.path("/etc/network/interfaces.new").exists());
}

#[test]
fn what_would_break_the_node_is_refused_and_changes_nothing() {
    type Spoil = fn(&Fake);
    fn second(fake: &Fake) {
        fake.write(
            FILE,
            format!("{INSTALLED}auto vmbr1\niface vmbr1\n address 10.89.0.11/24\n bridge-ports eno2\n"),
        );
    }
    let gone = || json!({"name": "vmbr1", "state": "absent"});
    let cases: [(Spoil, Value, &str); 12] = [
        (
            |fake| {
                second(fake);
                fake.write(
                    "/etc/pve/nodes/pve1/qemu-server/100.conf",
                    "net0: virtio=BC:24:11:00:00:01,bridge=vmbr1\n",
                );
            },
            gone(),
            "VM 100 has a network card on vmbr1",
        ),
        (
            |fake| {
                second(fake);
                fake.write("/etc/network/interfaces.d/sdn", "auto web\niface web\n bridge_ports vmbr1.20\n");
            },
            gone(),
            "web is built on vmbr1",
        ),
        (
            |fake| {
                second(fake);
                fake.write("/var/lib/ceph/osd/ceph-0/whoami", "0");
                fake.write("/etc/pve/ceph.conf", "[global]\n\tcluster network = 10.89.0.11/24\n");
            },
            gone(),
            "which its OSDs use",
        ),
        (
            |fake| {
                second(fake);
                fake.write("/etc/pve/datacenter.cfg", "migration: secure,network=10.89.0.0/24\n");
            },
            gone(),
            "which guests migrate over",
        ),
        (
            |fake| {
                second(fake);
                fake.write(
                    "/proc/mounts",
                    "nas:/pve /mnt/pve/nas nfs4 rw,clientaddr=10.89.0.11,addr=10.89.0.5 0 0\n",
                );
            },
            gone(),
            "from which /mnt/pve/nas is mounted",
        ),
        (
            |fake| fake.write("/etc/network/interfaces.d/own", "iface br0\n bridge-ports eno2\n"),
            beside(),
            "eno2 belongs to br0 on this node",
        ),
        (
            |fake| fake.answer("ip -json -details address", 0, r#"[{"ifname": "eno2", "master": "virbr0"}]"#),
            beside(),
            "eno2 belongs to virbr0",
        ),
        (
            |fake| {
                fake.write(
                    FILE,
                    format!("{INSTALLED}iface vmbr1\n address 10.88.0.11/32\n bridge-ports none\n"),
                )
            },
            json!({"name": "vmbr0", "addresses": []}),
            "vmbr0 would lose 10.88.0.11",
        ),
        (|fake| fake.write("/etc/network/interfaces.new", INSTALLED), beside(), "apply or revert them first"),
        (
            |fake| {
                fake.write("/etc/network/interfaces.d/own", "auto vmbr1\niface vmbr1\n bridge-ports none\n")
            },
            beside(),
            "is configured in /etc/network/interfaces.d/own",
        ),
        (
            |_| {},
            json!({"name": "vmbr0", "address": "10.88.0.99/24"}),
            "10.88.0.11, which this connection uses",
        ),
        (
            |fake| {
                let links = json!([{"ifname": "tap100i0", "master": "vmbr0"}]);
                fake.answer("ip -json -details address", 0, &links.to_string());
            },
            json!({"name": "vmbr0", "state": "absent"}),
            "has a guest's port, tap100i0",
        ),
    ];
    for (spoil, interface, reason) in cases {
        let fake = node();
        spoil(&fake);
        let before = state(&fake);
        let msg = call(&fake, &interface, "")["msg"].to_string();
        assert!(msg.contains(reason), "{msg}");
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn a_link_of_corosync_that_goes_down_late_undoes_the_change() {
    let fake = node();
    let mut looks = 0;
    fake.on(move |machine, cmd| {
        looks += u32::from(cmd.program == "corosync-cfgtool" && machine.read(FILE).contains("vmbr1"));
        let status = if looks < 8 { "connected" } else { "disconnected" };
        let stdout =
            format!("Local node ID 1\nLINK ID 1 udp\n\taddr\t= 10.89.0.11\n\t\tnodeid: 2:\t{status}\n");
        (cmd.program == "corosync-cfgtool").then(|| Ok(Output { code: Some(0), stdout, ..Output::default() }))
    });
    assert!(call(&fake, &beside(), "")["msg"].to_string().contains("link 1 to node 2 is down"));
    assert_eq!(fake.machine().read(FILE), INSTALLED);
}
