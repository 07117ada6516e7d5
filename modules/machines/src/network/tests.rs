//! Plans, and the calls that stage them.

use fake::{Fake, golden};
use serde_json::{Value, json};

use super::*;

const INSTALLED: &str = "auto lo\niface lo inet loopback\n\niface eno1 inet manual\n\nauto vmbr0\niface vmbr0 inet static\n\taddress \
                         10.88.0.11/24\n\tgateway 10.88.0.1\n\tbridge-ports eno1\n\nsource /etc/network/interfaces.d/*\n";
const RENTED: &str = "auto eno1\niface eno1 inet static\n address 10.88.0.11/24\n gateway 10.88.0.1\n pre-up ethtool -K eno1 tso off\n \
                      up ip route add 10.9.0.0/16 dev eno1\n\nauto eno1:0\niface eno1:0 inet static\n address 192.0.2.7/32\n";

fn planned(text: &str, wanted: Value, bridge: Option<&str>) -> anyhow::Result<(Interfaces, Interfaces)> {
    let links = links::links(&Fake::standalone("pve1", "10.88.0.11").with_network(text).node())?;
    let mut before = Interfaces::parse(text)?;
    let wanted: Vec<Wanted> = serde_json::from_value(wanted)?;
    let after = foresee(&mut before, &wanted, bridge, &links)?;
    let again = foresee(&mut Interfaces::parse(&after.to_string())?, &wanted, bridge, &links);
    // But for a card that got an address, and gave it to the first bridge.
    assert!(bridge.is_some() || again?.all == after.all, "the second run changes it again");
    Ok((before, after))
}

fn stanza(text: &str, wanted: Value, name: &str) -> String {
    let body = planned(text, wanted, None).unwrap().1.body();
    let own = body.split("\n\n").filter(|part| part.contains(&format!("iface {name} ")));
    own.collect::<Vec<_>>().join("\n").replace('\t', "")
}

fn calls_of(text: &str, wanted: Value) -> Vec<String> {
    let (before, after) = planned(text, wanted, None).unwrap();
    let fake = Fake::standalone("pve1", "10.88.0.11").with_network(text);
    calls::calls("/network", &before, &after).iter().for_each(|call| drop(call.run(&fake.node())));
    fake.calls().iter().map(|line| line.replace("env LC_ALL=C.UTF-8 pvesh ", "")).collect()
}

#[test]
fn the_file_is_foreseen_as_proxmox_ve_writes_it() {
    let recorded = golden::stdout("01-standalone/hostname").replace("nic0", "eno1").replace("nic1", "eno2");
    let wanted = json!([
        {"name": "vmbr0", "ports": ["bond0"], "vlans": ["20", "100-200"], "address": "fd00:1::11/64", "gateway": "10.88.0.1"},
        {"name": "bond0", "slaves": ["eno2", "eno1"], "mode": "lacp", "hash_policy": "layer3+4"},
        {"name": "bond0.30", "address": "10.89.0.11/24", "mtu": 9000},
        {"name": "storage", "parent": "bond0", "vlan_id": 40},
    ]);
    let (_, mut after) = planned(&recorded[recorded.find("auto lo").unwrap()..], wanted, None).unwrap();
    after.all.remove("eno3");
    assert_eq!(after.entry("bond0").lines[0].remove(0), "bond-lacp-rate fast");
    assert_eq!(
        after.to_string().replace("eno1", "nic0").replace("eno2", "nic1"),
        golden::stdout("70-network/bond-and-vlans")
    );
}

#[test]
fn the_first_bridge_takes_over_addresses_routes_and_the_mac_address_of_its_card() {
    let (_, after) = planned(RENTED, json!([]), Some("vmbr0")).unwrap();
    assert_eq!(
        after.body().replace('\t', ""),
        "auto lo\niface lo inet loopback\n\nauto eno1\niface eno1 inet manual\npre-up ethtool -K eno1 tso off\n\niface eno2 inet \
         manual\n\niface eno3 inet manual\n\nauto vmbr0\niface vmbr0 inet static\naddress 10.88.0.11/24\ngateway 10.88.0.1\n\
         bridge-ports eno1\nbridge-stp off\nbridge-fd 0\npost-up ip address replace 192.0.2.7/32 dev vmbr0\nup ip route add \
         10.9.0.0/16 dev vmbr0\nhwaddress 52:54:00:00:00:00\n\n"
    );
    let (before, after) = planned(INSTALLED, json!([]), Some("vmbr7")).unwrap();
    assert_eq!(before.all, after.all);
}

#[test]
fn a_card_s_addresses_pass_through_a_bond_to_the_bridge() {
    let wanted =
        json!([{"name": "bond0", "slaves": ["eno1", "eno2"]}, {"name": "vmbr0", "ports": ["bond0"]}]);
    assert!(
        stanza(RENTED, wanted.clone(), "vmbr0")
            .contains("address 10.88.0.11/24\ngateway 10.88.0.1\nbridge-ports bond0")
    );
    assert_eq!(
        stanza(RENTED, wanted, "bond0"),
        "auto bond0\niface bond0 inet manual\nbond-slaves eno1 eno2\nbond-miimon 100\nbond-mode active-backup"
    );
}

#[test]
fn the_gateway_follows_an_address_to_a_vlan() {
    let wanted =
        json!([{"name": "vmbr0", "vlan_aware": true}, {"name": "vmbr0.20", "address": "10.88.0.11/24"}]);
    assert_eq!(
        calls_of(INSTALLED, wanted),
        [
            "set /network/vmbr0 --delete cidr,gateway --type bridge --autostart 1 --bridge_ports eno1",
            "set /network/vmbr0 --type bridge --autostart 1 --bridge_ports eno1 --bridge_vlan_aware 1 --bridge_vids 2-4094",
            "create /network --iface vmbr0.20 --type vlan --autostart 1 --cidr 10.88.0.11/24 --gateway 10.88.0.1",
        ]
    );
}

#[test]
fn a_port_is_released_before_a_bond_gets_it_and_mtus_rise_from_the_cards() {
    let wanted =
        json!([{"name": "vmbr0", "ports": ["bond0"], "mtu": 9000}, {"name": "bond0", "slaves": ["eno1"]}]);
    let address = "--autostart 1 --cidr 10.88.0.11/24 --gateway 10.88.0.1";
    assert_eq!(
        calls_of(INSTALLED, wanted),
        [
            format!("set /network/vmbr0 --delete bridge_ports --type bridge {address}"),
            "set /network/eno1 --type eth --autostart 1 --mtu 9000".to_owned(),
            "create /network --iface bond0 --type bond --autostart 1 --slaves eno1 --bond_mode active-backup --mtu 9000".to_owned(),
            format!("set /network/vmbr0 --type bridge {address} --bridge_ports bond0 --mtu 9000"),
        ]
    );
}

#[test]
fn what_is_left_out_stays() {
    let text =
        INSTALLED.replace("\tbridge-ports", "\tbridge-vlan-aware yes\n\tbridge-stp on\n\tbridge-ports");
    assert_eq!(
        stanza(&text, json!([{"name": "vmbr0", "address": "fd00::11/64"}]), "vmbr0"),
        "auto vmbr0\niface vmbr0 inet static\naddress 10.88.0.11/24\ngateway 10.88.0.1\nbridge-ports eno1\nbridge-stp on\n\
         bridge-vlan-aware yes\nbridge-vids 2-4094\niface vmbr0 inet6 static\naddress fd00::11/64"
    );
}

#[test]
fn interfaces_are_removed_from_the_top_in_any_order() {
    let text = format!("{INSTALLED}iface bond0 inet manual\n bond-slaves eno2\niface bond0.7 inet manual\n");
    let gone = |name: &str| json!({"name": name, "state": "absent"});
    let calls = calls_of(&text, json!([gone("bond0"), gone("bond0.7"), gone("vmbr9")]));
    assert_eq!(calls, ["delete /network/bond0.7", "delete /network/bond0"]);
    let error = planned(&text, json!([gone("bond0")]), None).unwrap_err().to_string();
    assert_eq!(error, "bond0.7 is built on bond0: change or remove it too");
}

#[test]
fn what_the_api_can_t_name_is_not_sent_to_it() {
    assert_eq!(calls_of(INSTALLED, json!([{"name": "br-lan", "ports": ["eno2"]}])), [""; 0]);
}

#[test]
fn what_makes_no_sense_is_refused() {
    let bond = |more: Value| json!([{"name": "bond0", "slaves": ["eno2"], "mode": more["mode"], "primary": more["primary"]}]);
    for (wanted, reason) in [
        (json!([{"name": "vmbr1\niface x", "ports": []}]), "is not the name of an interface"),
        (json!([{"name": "vmbr1", "ports": ["eno1"]}]), "eno1 belongs to vmbr0"),
        (
            json!([{"name": "vmbr1", "ports": ["eno9"]}]),
            "no network card eno9: its cards are eno1, eno2, eno3",
        ),
        (json!([{"name": "eno9.20"}]), "no network card eno9"),
        (json!([{"name": "vmbr1", "ports": ["vmbr1.7"]}]), "built on itself"),
        (json!([{"name": "eno1", "address": "10.1.0.1/24"}]), "give it to vmbr0"),
        (json!([{"name": "eno2", "address": "10.1.0.1"}]), "write it as in"),
        (json!([{"name": "eno2"}, {"name": "eno2"}]), "named twice"),
        (json!([{"name": "eno2", "gateway": "10.1.0.1"}]), "no address of the same family"),
        (json!([{"name": "eno2", "routes": [{"to": "0.0.0.0/0"}]}]), "a default route is a gateway"),
        (
            json!([{"name": "eno2", "routes": [{"to": "10.0.0.0/8", "via": "fd00::1"}]}]),
            "mixes IPv4 and IPv6",
        ),
        (json!([{"name": "lagg0", "slaves": ["eno2"]}]), "a name such as bond0"),
        (bond(json!({"mode": "lacp", "primary": "eno2"})), "needs the mode active-backup"),
        (json!([{"name": "vlan20"}]), "needs a parent"),
        (json!([{"name": "eno2.4095"}]), "from 1 to 4094"),
        (json!([{"name": "eno2.20", "vlan_id": 21}]), "contradicts"),
        (json!([{"name": "vmbr0", "vlans": ["20; up reboot"]}]), "must be ids"),
        (json!([{"name": "vmbr0", "mtu": 9000}, {"name": "eno1", "mtu": 1500}]), "does not suit"),
    ] {
        let error = planned(INSTALLED, wanted.clone(), None).map(drop).unwrap_err().to_string();
        assert!(error.contains(reason), "{wanted}: {error}");
    }
}
