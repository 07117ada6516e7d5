//! Tests that a network change does not cut guests off from their networks or storages.

use std::sync::{Arc, Mutex};

use tools::sdn::{APPLIED, GENERATED};

use super::*;

const SECOND_BRIDGE: &str =
    "auto vmbr1\niface vmbr1\n address 10.89.0.11/24\n bridge-ports eno2\n bridge-vlan-aware yes\n";
const OLD_RULE: &str = "-s 10.50.0.0/24 -o vmbr0 -j SNAT --to-source 10.88.0.11";
const NEW_RULE: &str = "-s 10.50.0.0/24 -o vmbr1 -j SNAT --to-source 10.89.0.11";
const CUSTOM_RULE: &str = "-s 10.50.0.0/24 -o wg0 -j SNAT --to-source 10.7.0.1";

fn generated(rule: &str) -> String {
    let rule = rule.replace("10.50.0.0/24", "'10.50.0.0/24'");
    format!(
        "#version:1\n\nauto nat\niface nat\n\taddress 10.50.0.1/24\n\tpost-up iptables -t nat -A POSTROUTING {rule}\n\
         \tpost-down iptables -t nat -D POSTROUTING {rule}\n\tbridge_ports none\n"
    )
}

fn node_with_second_bridge() -> Fake {
    let text = format!("{INSTALLED}{SECOND_BRIDGE}");
    let fake = node().with_network(&text);
    fake.write(FILE, text);
    fake
}

/// Gives the node a NAT table in which earlier reloads have left two copies of SDN's rule.
fn with_snat(fake: &Fake) -> Arc<Mutex<Vec<String>>> {
    fake.write(GENERATED, generated(OLD_RULE));
    let table = Arc::new(Mutex::new(Vec::from([OLD_RULE, CUSTOM_RULE, OLD_RULE].map(str::to_owned))));
    let shared = Arc::clone(&table);
    fake.on(move |_, cmd| {
        let (line, mut rules) = (cmd.line(), shared.lock().unwrap());
        let (action, rule) = line.strip_prefix("iptables -w -t nat ")?.split_once(" POSTROUTING ")?;
        let position = rules.iter().position(|loaded| loaded == rule);
        match action {
            "-A" => rules.push(rule.to_owned()),
            "-D" => drop(rules.remove(position.unwrap())),
            _ => {}
        }
        Some(Ok(Output { code: Some(i32::from(action == "-C" && position.is_none())), ..Output::default() }))
    });
    for address in ["10.88.0.11", "10.89.0.11"] {
        fake.answer(&format!("conntrack -D --src-nat --reply-dst {address}"), 0, "");
    }
    table
}

#[test]
fn snat_follows_the_default_route_and_its_rollback() {
    let fake = node_with_second_bridge();
    let table = with_snat(&fake);
    let interfaces = json!([{"name": "vmbr0", "gateway": ""}, {"name": "vmbr1", "gateway": "10.89.0.1"}]);
    let call = invocation(&MODULE, json!({"interfaces": interfaces, "attempt": "a"}));
    let result = fields(run_module(run, &fake.node(), &call));
    assert_eq!(result.get("on_trial"), Some(&json!(45)), "{result:?}");
    assert_eq!(*table.lock().unwrap(), [CUSTOM_RULE, NEW_RULE]);
    assert_eq!(fake.machine().read(GENERATED), generated(NEW_RULE));
    assert!(fake.calls().contains(&"conntrack -D --src-nat --reply-dst 10.88.0.11".to_owned()));

    trial::run_rollback_unit(&fake.node()).unwrap();
    assert_eq!(*table.lock().unwrap(), [CUSTOM_RULE, OLD_RULE]);
    assert_eq!(fake.machine().read(GENERATED), generated(OLD_RULE));
}

#[test]
fn snat_is_left_alone_if_the_default_route_stays() {
    let fake = node();
    let table = with_snat(&fake);
    assert_eq!(call(&fake, &safe_change(), "")["changed"], true);
    assert_eq!(*table.lock().unwrap(), [OLD_RULE, CUSTOM_RULE, OLD_RULE]);
}

#[test]
fn change_that_would_cut_guests_off_is_refused() {
    const STORAGES: &str = "/etc/pve/storage.cfg";
    const GUEST: &str = "/etc/pve/nodes/pve1/qemu-server/100.conf";
    let moved = || json!({"name": "vmbr1", "addresses": ["10.89.0.21/24"]});
    let cleared = || json!({"name": "vmbr1", "addresses": []});
    let vlan_zone =
        r#"{"zones":{"ids":{"z":{"bridge":"vmbr1"}}},"vnets":{"ids":{"v":{"zone":"z","tag":20}}}}"#;
    let cases = [
        (STORAGES, "nfs: own\n\tserver 10.89.0.11\n", moved(), "the storage own depends on 10.89.0.11"),
        (
            STORAGES,
            "iscsi: san\n\tportal 10.89.0.9:3260\n",
            cleared(),
            "10.89.0.9, which serves the storage san",
        ),
        ("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.89.0.12\n", cleared(), "which is a Ceph monitor"),
        (
            APPLIED,
            r#"{"zones":{"ids":{"vx":{"peers":"10.89.0.11,10.89.0.12"}}},"vnets":{"ids":{"v":{}}}}"#,
            moved(),
            "the SDN zone vx depends on 10.89.0.11",
        ),
        (
            "/etc/network/interfaces.d/own",
            "iface tunnel\n vxlan-local-tunnelip 10.89.0.11\n",
            moved(),
            "in /etc/network/interfaces.d/own of pve1 depends on 10.89.0.11",
        ),
        (GENERATED, &generated(OLD_RULE), json!({"name": "vmbr0", "gateway": ""}), "needs a default route"),
        (GENERATED, &generated(NEW_RULE), moved(), "install the package conntrack"),
        (
            GUEST,
            "net0: virtio=BC:24:11:00:00:01,bridge=vmbr1,trunks=30;20\n",
            json!({"name": "vmbr1", "vlans": ["30"]}),
            "VM 100 uses VLAN 20",
        ),
        (APPLIED, vlan_zone, json!({"name": "vmbr1", "vlans": ["30"]}), "the SDN zone z uses VLAN 20"),
        (APPLIED, vlan_zone, json!({"name": "vmbr1", "vlan_aware": false}), "take this node out of the zone"),
    ];
    for (path, content, interface, reason) in cases {
        let fake = node_with_second_bridge();
        fake.write(path, content);
        let before = state(&fake);
        let msg = call(&fake, &interface, "")["msg"].to_string();
        assert!(msg.contains(reason), "{msg}");
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn address_in_a_custom_nat_rule_is_not_removed() {
    let fake = node_with_second_bridge();
    let rule = "-A PREROUTING -d 10.89.0.11/32 -j DNAT --to-destination 10.50.0.5";
    fake.answer(
        "iptables-save",
        0,
        &format!("*filter\n-A INPUT -d 10.89.0.11/32\nCOMMIT\n*nat\n{rule}\nCOMMIT\n"),
    );
    let result = call(&fake, &json!({"name": "vmbr1", "addresses": []}), "");
    let msg = result["msg"].as_str().unwrap();
    assert!(msg.contains(rule) && !msg.contains("INPUT"), "{msg}");
}

#[test]
fn vlan_mode_does_not_change_under_a_running_guest() {
    let fake = node_with_second_bridge();
    fake.machine().put_guest(100, "qemu", "pve1", "net0: virtio=BC:24:11:00:00:01,bridge=vmbr1,tag=20\n");
    fake.machine().guests.running.clear();
    let preview = || {
        let call = with_check_mode(arguments(&json!({"name": "vmbr1", "vlan_aware": false}), ""), true);
        fields(run_module(run, &fake.node(), &call))["msg"].to_string()
    };
    assert!(preview().contains("would configure vmbr1"));
    fake.machine().guests.running.push(100);
    assert!(preview().contains("migrate it or shut it down first"), "{}", preview());
}
