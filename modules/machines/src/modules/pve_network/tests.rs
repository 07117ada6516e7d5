//! Tests that run `pve_network` on a fake node whose kernel accepts every interfaces file.

use ansible_module::Invocation;
use fake::Fake;
use fake::fixtures::{assert_unchanged, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

mod guests;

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

fn safe_change() -> Value {
    json!({"name": "vmbr1", "ports": ["eno2"]})
}

fn risky_change() -> Value {
    json!({"name": "vmbr0", "ports": ["eno1.20"]})
}

#[test]
fn bridge_that_does_not_affect_the_connection_needs_no_confirmation() {
    let fake = node();
    let before = state(&fake);
    let predicted =
        run_module(run, &fake.node(), &with_check_mode(arguments(&safe_change(), ""), true)).unwrap();
    assert!(predicted.changed && format!("{:?}", predicted.diff).contains("bridge-ports eno2"));
    assert_unchanged(&fake, &before);
    let first = call(&fake, &safe_change(), "");
    assert_eq!((&first["msg"], &first["on_trial"]), (&json!("configured vmbr1"), &json!(0)));
    assert!(!fake.path(UNIT).exists());
    assert_eq!(call(&fake, &safe_change(), "")["changed"], false);
    assert_eq!(fake.machine().read(network::files::BACKUP), INSTALLED);
}

#[test]
fn cluster_name_is_optional() {
    let (fake, call) = (node(), invocation(&MODULE, json!({"interfaces": [safe_change()]})));
    assert_eq!(fields(run_module(run, &fake.node(), &call))["msg"], "configured vmbr1");
}

#[test]
fn unmarked_route_is_user_defined_unless_the_first_release_wrote_it() {
    let text =
        INSTALLED.replace("eno1\n", "eno1\n\tpost-up ip route replace 10.9.0.0/16 via 10.88.0.2 dev vmbr0\n");
    for (method, is_managed) in [(None, true), (Some(network::METHOD.to_owned()), false)] {
        let fake = node();
        fake.write(FILE, &text);
        let entry = Entry {
            operation: "network".to_owned(),
            result: "succeeded".to_owned(),
            method,
            ..Entry::for_cluster("oracle", vec!["vmbr0".to_owned()])
        };
        operation::audit::append(&fake.node(), entry).unwrap();
        let with_route = json!({"name": "vmbr0", "routes": [{"to": "10.9.0.0/16", "via": "10.88.0.2"}]});
        assert_eq!(call(&fake, &with_route, "a")["changed"], false);
        assert_eq!(call(&fake, &json!({"name": "vmbr0", "routes": []}), "a")["changed"], is_managed);
        assert_eq!(fake.machine().read(FILE), if is_managed { INSTALLED } else { &text });
    }
}

#[test]
fn number_of_commands_does_not_grow_with_the_number_of_cleared_interfaces() {
    let command_count = |count: u8| {
        let stanza = |id: u8| {
            format!(
                "auto vmbr{id}\niface vmbr{id}\n bridge-ports none\n post-up ip route replace 10.{id}.0.0/16 dev \
                 vmbr{id} # sddc.pve\n"
            )
        };
        let text = INSTALLED.to_owned() + &(1..=count).map(stanza).collect::<String>();
        let fake = node().with_network(&text);
        fake.write(FILE, &text);
        let interfaces: Value =
            (1..=count).map(|id| json!({"name": format!("vmbr{id}"), "routes": []})).collect();
        let call = invocation(&MODULE, json!({"cluster_name": "oracle", "interfaces": interfaces}));
        let result = fields(run_module(run, &fake.node(), &call));
        assert_eq!(result.get("changed"), Some(&json!(true)), "{result:?}");
        fake.calls().len()
    };
    assert_eq!(command_count(2), command_count(40));
}

#[test]
fn obsolete_route_that_the_kernel_still_has_is_deleted() {
    let text =
        INSTALLED.replace("eno1\n", "eno1\n\tpost-up ip route replace 10.9.0.0/16 dev vmbr0 # sddc.pve\n");
    let fake = node().with_network(&text);
    fake.write(FILE, &text);
    let routes = json!([{"dst": "default", "gateway": "10.88.0.1", "dev": "vmbr0"}, {"dst": "10.9.0.0/16", "dev": "vmbr0"}]);
    fake.answer("ip -json -4 route", 0, &routes.to_string());
    let delete = "ip route delete 10.9.0.0/16 dev vmbr0";
    fake.answer(delete, 0, "");
    assert_eq!(call(&fake, &json!({"name": "vmbr0", "routes": []}), "a")["on_trial"], 45);
    assert_eq!(fake.calls().iter().filter(|line| *line == delete).count(), 1);
}

#[test]
fn unapplied_edits_in_the_file_put_any_change_on_trial() {
    let fake = node();
    fake.write(FILE, INSTALLED.replace("10.88.0.1\n", "10.88.0.2\n"));
    assert_eq!(call(&fake, &safe_change(), "a")["on_trial"], 45);
}

#[test]
fn file_is_reloaded_once_if_an_address_is_missing() {
    for (lost_loads, reloads, message) in [
        (0, 0, "configured eno2"),
        (1, 1, "configured eno2"),
        (2, 2, "eno2 did not get the address 10.89.0.11/24"),
    ] {
        let fake = node();
        let mut loads = 0;
        fake.on(move |machine, cmd| {
            let line = cmd.line();
            loads += usize::from(line == "ifreload -a" || line.contains("pvesh set"));
            if line == "ip -json -details address" && (1..=lost_loads).contains(&loads) {
                machine.write("/run/loaded-interfaces", INSTALLED);
            }
            None
        });
        let result = call(&fake, &json!({"name": "eno2", "address": "10.89.0.11/24"}), "");
        assert!(result["msg"].to_string().contains(message), "{result:?}");
        // A rollback reloads the file too.
        assert_eq!(fake.calls().iter().filter(|line| *line == "ifreload -a").count(), reloads);
    }
}

#[test]
fn change_that_removes_the_gateway_of_another_interface_is_rolled_back() {
    let fake = node();
    fake.on(|machine, cmd| {
        let is_lost = cmd.line() == "ip -json -4 route" && machine.read(FILE).contains("vmbr1");
        is_lost.then(|| Ok(Output { code: Some(0), ..Output::default() }))
    });
    assert!(call(&fake, &safe_change(), "")["msg"].to_string().contains("vmbr0 did not get the gateway"));
    assert_eq!(fake.machine().read(FILE), INSTALLED);
}

#[test]
fn gateway_does_not_replace_a_default_route_from_a_custom_line() {
    let custom_route = "\tpost-up ip route add default via 10.88.0.1\n";
    let second = json!({"name": "eno2", "address": "10.89.0.11/24", "gateway": "10.89.0.1"});
    for (text, is_refused) in [
        (INSTALLED.replace("\tgateway 10.88.0.1\n", custom_route), true),
        (INSTALLED.replace("\tgateway 10.88.0.1\n", ""), false),
    ] {
        let fake = node().with_network(&text);
        fake.write(FILE, &text);
        let result = fields(run_module(run, &fake.node(), &with_check_mode(arguments(&second, ""), true)));
        assert_eq!(
            result["msg"].to_string().contains("would replace the default route on vmbr0"),
            is_refused,
            "{result:?}"
        );
    }
}

/// Returns the message of a run in check mode on a node that has this file and one additional default route.
fn preview_with_route(text: &str, (family, route): (&str, Value), interfaces: Value) -> String {
    let fake = node().with_network(text);
    fake.write(FILE, text);
    fake.answer(&format!("ip -json {family} route"), 0, &json!([route]).to_string());
    let call = invocation(&MODULE, json!({"cluster_name": "oracle", "interfaces": interfaces}));
    fields(run_module(run, &fake.node(), &with_check_mode(call, true)))["msg"].to_string()
}

#[test]
fn gateway_does_not_replace_a_default_route_from_dhcp() {
    let text = INSTALLED.replace("\tgateway 10.88.0.1\n", "") + "\nauto eno2\niface eno2 inet dhcp\n";
    let gateway = json!({"name": "vmbr0", "gateway": "10.88.0.1"});
    let leased = json!({"dst": "default", "gateway": "10.89.0.1", "dev": "eno2"});
    let bridge = json!({"name": "vmbr1", "ports": ["eno2"]});
    let without_dhcp = json!({"name": "eno2", "addresses": []});
    for (route, interfaces, expected) in [
        (&leased, json!([gateway, bridge]), "would replace the default route on eno2"),
        (&Value::Null, json!([gateway]), "eno2 has no DHCP lease"),
        (&leased, json!([gateway, without_dhcp]), "would configure"),
    ] {
        let message = preview_with_route(&text, ("-4", route.clone()), interfaces);
        assert!(message.contains(expected), "{expected}: {message}");
    }
}

#[test]
fn gateway_does_not_replace_an_ipv6_default_route() {
    let gateway = json!({"name": "eno3", "address": "fd00:3::11/64", "gateway6": "fd00:3::1"});
    let route = |protocol: &str| json!({"dst": "default", "gateway": "fd00:2::1", "dev": "eno2", "metric": 1024, "protocol": protocol});
    // The metric applies only to the stanza that contains it.
    let ipv4_metric = "auto eno2\niface eno2 inet static\n address 10.89.0.11/24\n gateway 10.89.0.1\n metric 100\n\n\
                       iface eno2 inet6 static\n address fd00:2::11/64\n gateway fd00:2::1\n";
    let advertised = "auto eno2\niface eno2 inet manual\n";
    for (stanzas, protocol, interfaces) in [
        (ipv4_metric, "kernel", json!([gateway])),
        (advertised, "ra", json!([gateway, {"name": "eno2", "mtu": 9000}])),
    ] {
        let message =
            preview_with_route(&format!("{INSTALLED}{stanzas}"), ("-6", route(protocol)), interfaces);
        assert!(message.contains("would replace the default route on eno2"), "{protocol}: {message}");
    }
}

#[test]
fn change_that_affects_the_connection_is_confirmed_by_a_new_connection() {
    let fake = node();
    assert_eq!(call(&fake, &risky_change(), "a")["on_trial"], 45);
    assert_eq!(call(&fake, &risky_change(), "a")["on_trial"], 45);
    fake.connect_from(50001);
    assert_eq!(call(&fake, &risky_change(), "a")["on_trial"], 0);
    assert!(!fake.path(UNIT).exists());
    assert_eq!(trial::run_rollback_unit(&fake.node()).unwrap(), "no network change is awaiting confirmation");
    assert!(fake.machine().read(FILE).contains("eno1.20"));
}

#[test]
fn slow_reload_does_not_use_up_the_time_for_a_new_connection() {
    let fake = node();
    call(&fake, &risky_change(), "a");
    let calls = fake.calls();
    let last = |end: &str| calls.iter().rposition(|line| line.ends_with(end)).unwrap();
    assert!(last("restart sddc-pve-undo-network.timer") > last("/nodes/pve1/network"), "{calls:#?}");
    assert!(trial::run_rollback_unit(&fake.node()).unwrap().ends_with("increase pve_network_undo_after"));
}

#[test]
fn unconfirmed_change_is_rolled_back_and_not_retried_by_the_same_attempt() {
    let fake = node();
    call(&fake, &risky_change(), "a");
    trial::run_rollback_unit(&fake.node()).unwrap();
    fake.connect_from(50001);
    for _ in 0..2 {
        assert!(
            call(&fake, &risky_change(), "a")["msg"]
                .to_string()
                .contains("restored: no new connection was made")
        );
        assert_eq!(fake.machine().read(FILE), INSTALLED);
    }
    assert_eq!(call(&fake, &risky_change(), "b")["on_trial"], 45);
}

#[test]
fn boot_restores_an_unconfirmed_file_before_the_network_starts() {
    let fake = node();
    call(&fake, &risky_change(), "a");
    let unit = fake.machine().read(UNIT);
    let dependencies = |key: &str| {
        let values = unit.lines().filter_map(|line| line.strip_prefix(key));
        values.flat_map(str::split_whitespace).collect::<Vec<_>>()
    };
    assert_eq!(dependencies("DefaultDependencies="), ["no"], "{unit}");
    assert_eq!(dependencies("After="), ["local-fs.target"], "{unit}");
    assert!(dependencies("Before=").contains(&"networking.service"), "{unit}");
    // The service is ordered after its timer, which must therefore not wait for a time server.
    let timer = fake.machine().read(&UNIT.replace(".service", ".timer"));
    assert!(timer.contains("\nDefaultDependencies=no\n"), "{timer}");

    let queued = "ActiveState=inactive\nJob=97\n";
    fake.answer("systemctl show --property=ActiveState,Job networking.service", 0, queued);
    let message = trial::run_rollback_unit(&fake.node()).unwrap();
    assert!(message.starts_with("the previous network configuration was restored"), "{message}");
    assert_eq!(fake.machine().read(FILE), INSTALLED);
    assert!(!fake.calls().contains(&"ifreload -a".to_owned()) && !fake.path(UNIT).exists());
}

#[test]
fn address_in_the_controller_network_is_put_on_trial() {
    let result = call(&node(), &json!({"name": "eno2", "address": "203.0.113.1/24"}), "");
    assert!(result["warnings"].to_string().contains("will roll back this change within 45 s"), "{result:?}");
}

#[test]
fn change_is_rolled_back_if_an_interface_does_not_come_up() {
    let fake = node();
    fake.on(|machine, cmd| {
        let is_reload = cmd.line().ends_with("pvesh set /nodes/pve1/network");
        is_reload.then(|| {
            std::fs::rename(machine.path("/etc/network/interfaces.new"), machine.path(FILE)).unwrap()
        })?;
        Some(Ok(Output { code: Some(0), ..Output::default() }))
    });
    let msg = call(&fake, &safe_change(), "")["msg"].to_string();
    assert!(
        msg.contains("previous network configuration was restored") && msg.contains("vmbr1 did not come up"),
        "{msg}"
    );
    assert_eq!(fake.machine().read(FILE), INSTALLED);
}

#[test]
fn killed_run_leaves_no_staged_file_for_the_next_boot() {
    let fake = node();
    fake.on(|_, cmd| cmd.line().ends_with("pvesh set /nodes/pve1/network").then(|| panic!("killed")));
    assert!(
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| call(&fake, &risky_change(), "a"))).is_err()
    );
    assert!(fake.path("/etc/network/interfaces.new").exists());
    assert!(trial::run_rollback_unit(&fake.node()).unwrap().ends_with("the change was interrupted"));
    assert!(!fake.path("/etc/network/interfaces.new").exists());
}

#[test]
fn change_that_would_break_the_node_is_refused_without_side_effects() {
    type SetUp = fn(&Fake);
    fn add_second_bridge(fake: &Fake) {
        fake.write(
            FILE,
            format!("{INSTALLED}auto vmbr1\niface vmbr1\n address 10.89.0.11/24\n bridge-ports eno2\n"),
        );
    }
    let absent = || json!({"name": "vmbr1", "state": "absent"});
    let cases: [(SetUp, Value, &str); 13] = [
        (
            |fake| {
                add_second_bridge(fake);
                fake.write(
                    "/etc/pve/nodes/pve1/qemu-server/100.conf",
                    "net0: virtio=BC:24:11:00:00:01,bridge=vmbr1\n",
                );
            },
            absent(),
            "VM 100 has a NIC on vmbr1",
        ),
        (
            |fake| {
                add_second_bridge(fake);
                fake.write("/etc/network/interfaces.d/sdn", "auto web\niface web\n bridge_ports vmbr1.20\n");
            },
            absent(),
            "web is built on vmbr1",
        ),
        (
            |fake| {
                add_second_bridge(fake);
                fake.write("/var/lib/ceph/osd/ceph-0/whoami", "0");
                fake.write("/etc/pve/ceph.conf", "[global]\n\tcluster network = 10.89.0.11/24\n");
            },
            absent(),
            "which its OSDs use",
        ),
        (
            |fake| {
                add_second_bridge(fake);
                fake.write("/etc/pve/ceph.conf", "[mon.pve1]\n\tpublic addr = 10.89.0.11:6789 # first\n");
            },
            json!({"name": "vmbr1", "address": "10.89.0.99/24"}),
            "10.89.0.11, which a Ceph monitor uses",
        ),
        (
            |fake| {
                add_second_bridge(fake);
                fake.write("/etc/pve/datacenter.cfg", "migration: secure,network=10.89.0.0/24\n");
            },
            absent(),
            "which is used for guest migration",
        ),
        (
            |fake| {
                add_second_bridge(fake);
                fake.write(
                    "/proc/mounts",
                    "nas:/pve /mnt/pve/nas nfs4 rw,clientaddr=10.89.0.11,addr=10.89.0.5 0 0\n",
                );
            },
            absent(),
            "from which /mnt/pve/nas is mounted",
        ),
        (
            |fake| fake.write("/etc/network/interfaces.d/own", "iface br0\n bridge-ports eno2\n"),
            safe_change(),
            "eno2 belongs to br0 on this node",
        ),
        (
            |fake| fake.answer("ip -json -details address", 0, r#"[{"ifname": "eno2", "master": "virbr0"}]"#),
            safe_change(),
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
        (
            |fake| fake.write("/etc/network/interfaces.new", INSTALLED),
            safe_change(),
            "apply or revert them first",
        ),
        (
            |fake| {
                fake.write("/etc/network/interfaces.d/own", "auto vmbr1\niface vmbr1\n bridge-ports none\n")
            },
            safe_change(),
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
            "is in use by guest port tap100i0",
        ),
    ];
    for (set_up, interface, reason) in cases {
        let fake = node();
        set_up(&fake);
        let before = state(&fake);
        let msg = call(&fake, &interface, "")["msg"].to_string();
        assert!(msg.contains(reason), "{msg}");
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn change_is_rolled_back_if_a_corosync_link_goes_down_after_a_delay() {
    let fake = node();
    let mut polls = 0;
    fake.on(move |machine, cmd| {
        polls += u32::from(cmd.program == "corosync-cfgtool" && machine.read(FILE).contains("vmbr1"));
        let status = if polls < 8 { "connected" } else { "disconnected" };
        let stdout =
            format!("Local node ID 1\nLINK ID 1 udp\n\taddr\t= 10.89.0.11\n\t\tnodeid: 2:\t{status}\n");
        (cmd.program == "corosync-cfgtool").then(|| Ok(Output { code: Some(0), stdout, ..Output::default() }))
    });
    assert!(call(&fake, &safe_change(), "")["msg"].to_string().contains("link 1 to node 2 is down"));
    assert_eq!(fake.machine().read(FILE), INSTALLED);
}
