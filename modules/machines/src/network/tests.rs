//! Tests for planning network changes and for the files that result.

mod generated;

use fake::{Fake, golden};
use serde_json::{Value, json};

use super::*;

const INSTALLED: &str = "auto lo\niface lo inet loopback\n\niface eno1 inet manual\n\nauto vmbr0\niface vmbr0 inet static\n\taddress \
                         10.88.0.11/24\n\tgateway 10.88.0.1\n\tbridge-ports eno1\n\nsource /etc/network/interfaces.d/*\n";
const HOSTED_SERVER: &str = "auto eno1\niface eno1 inet static\n address 10.88.0.11/24\n gateway 10.88.0.1\n pre-up ethtool -K eno1 tso off\n \
                      up ip route add 10.9.0.0/16 dev eno1\n\nauto eno1:0\niface eno1:0 inet static\n address 192.0.2.7/32\n";

const ROUTED: &str =
    "auto eno1\niface eno1 inet static\n address 10.88.0.11/24\n gateway 10.88.0.1\n pointopoint 10.88.0.1\n";
const UPLINKS: &str = "auto eno1\niface eno1 inet static\n address 10.88.0.11/24\n gateway 10.88.0.1\n metric 100\n\nauto eno2\n\
                       iface eno2 inet static\n address 10.89.0.11/24\n gateway 10.89.0.1\n metric 10\n";

fn links_of(text: &str) -> Vec<links::Link> {
    links::links(&Fake::standalone("pve1", "10.88.0.11").with_network(text).node()).unwrap()
}

/// Plans a change and returns the resulting file. Asserts that a second run leaves the file unchanged.
fn planned_with_links(
    links: &[links::Link],
    text: &str,
    desired: Value,
    bridge: Option<&str>,
) -> anyhow::Result<String> {
    let desired: Vec<DesiredInterface> = serde_json::from_value(desired)?;
    let run = |text: &str, links: &[links::Link]| {
        let before = Interfaces::parse(text)?;
        let after = predict(&before, &desired, bridge, links)?;
        edit(text, &after, &before.differing(&after))
    };
    let edited = run(text, links)?;
    if edited != text {
        assert_eq!(
            run(&edited, &links_of(&edited)).unwrap(),
            edited,
            "the second run changed the file again"
        );
    }
    Ok(edited)
}

fn planned(text: &str, desired: Value, bridge: Option<&str>) -> anyhow::Result<String> {
    planned_with_links(&links_of(text), text, desired, bridge)
}

fn stanza(text: &str, desired: Value, name: &str) -> String {
    let edited = planned(text, desired, None).unwrap();
    let matching = edited.split("\n\n").filter(|block| block.contains(&format!("iface {name} ")));
    matching.flat_map(str::lines).map(str::trim).collect::<Vec<_>>().join("\n")
}

fn refusal(text: &str, desired: Value) -> String {
    planned(text, desired, None).unwrap_or_else(|error| error.to_string())
}

#[track_caller]
fn assert_refused(text: &str, desired: Value, reason: &str) {
    let message = refusal(text, desired);
    assert!(message.contains(reason), "{message}");
}

#[test]
fn planned_file_matches_what_proxmox_ve_writes() {
    let recorded = golden::stdout("01-standalone/hostname").replace("nic0", "eno1").replace("nic1", "eno2");
    let desired = json!([
        {"name": "vmbr0", "ports": ["bond0"], "vlans": ["20", "100-200"], "address": "fd00:1::11/64", "gateway": "10.88.0.1"},
        {"name": "bond0", "slaves": ["eno2", "eno1"], "mode": "lacp", "hash_policy": "layer3+4"},
        {"name": "bond0.30", "address": "10.89.0.11/24", "mtu": 9000},
        {"name": "storage", "parent": "bond0", "vlan_id": 40},
    ]);
    let edited = planned(&recorded[recorded.find("auto lo").unwrap()..], desired, None).unwrap();
    let mut after = Interfaces::parse(&edited.replace("eno1", "nic0").replace("eno2", "nic1")).unwrap();
    assert_eq!(after.entry("bond0").custom_lines[0].remove(0), "bond-lacp-rate fast");
    assert_eq!(
        after.by_name,
        Interfaces::parse(&golden::stdout("70-network/bond-and-vlans")).unwrap().by_name
    );
}

#[test]
fn first_bridge_takes_over_the_addresses_routes_and_mac_address_of_its_nic() {
    assert_eq!(
        planned(HOSTED_SERVER, json!([]), Some("vmbr0")).unwrap().replace('\t', ""),
        "auto eno1\niface eno1 inet manual\n pre-up ethtool -K eno1 tso off\n\nauto vmbr0\niface vmbr0 inet static\naddress \
         10.88.0.11/24\ngateway 10.88.0.1\nbridge-ports eno1\nbridge-stp off\nbridge-fd 0\npost-up ip address replace \
         192.0.2.7/32 dev vmbr0\nup ip route add 10.9.0.0/16 dev vmbr0\nhwaddress 52:54:00:00:00:00\n"
    );
    assert_eq!(planned(INSTALLED, json!([]), Some("vmbr7")).unwrap(), INSTALLED);
}

#[test]
fn nic_addresses_move_through_a_bond_to_the_bridge() {
    let desired =
        json!([{"name": "bond0", "slaves": ["eno1", "eno2"]}, {"name": "vmbr0", "ports": ["bond0"]}]);
    assert!(
        stanza(HOSTED_SERVER, desired.clone(), "vmbr0")
            .contains("address 10.88.0.11/24\ngateway 10.88.0.1\nbridge-ports bond0")
    );
    assert_eq!(
        stanza(HOSTED_SERVER, desired, "bond0"),
        "auto bond0\niface bond0 inet manual\nbond-slaves eno1 eno2\nbond-miimon 100\nbond-mode active-backup"
    );
}

#[test]
fn gateway_moves_with_its_address_to_a_vlan() {
    let desired = json!([{"name": "vmbr0.20", "address": "10.88.0.11/24"}]);
    assert_eq!(
        stanza(INSTALLED, desired.clone(), "vmbr0"),
        "auto vmbr0\niface vmbr0 inet manual\nbridge-ports eno1"
    );
    assert!(stanza(INSTALLED, desired, "vmbr0.20").ends_with("address 10.88.0.11/24\ngateway 10.88.0.1"));
}

#[test]
fn omitted_settings_are_kept() {
    let text =
        INSTALLED.replace("\tbridge-ports", "\tbridge-vlan-aware yes\n\tbridge-stp on\n\tbridge-ports");
    assert_eq!(
        planned(&text, json!([{"name": "vmbr0", "address": "fd00::11/64"}]), None).unwrap(),
        text.replace("\nsource", "\niface vmbr0 inet6 static\n\taddress fd00::11/64\n\nsource")
    );
}

#[test]
fn stacked_interfaces_can_be_removed_in_any_order() {
    let text = format!("{INSTALLED}iface bond0 inet manual\n bond-slaves eno2\niface bond0.7 inet manual\n");
    let absent = |name: &str| json!({"name": name, "state": "absent"});
    assert_eq!(
        planned(&text, json!([absent("bond0"), absent("bond0.7"), absent("vmbr9")]), None).unwrap(),
        INSTALLED
    );
    assert_eq!(
        refusal(&text, json!([absent("bond0")])),
        "bond0.7 is built on bond0: change or remove that interface too"
    );
}

#[test]
fn thousands_of_interfaces_are_removed_and_the_others_keep_their_text() {
    let file_with = |ids: &[u32]| {
        let names: String = ids.iter().map(|id| format!(" eno2.{id} vmbr{id}")).collect();
        let stanzas = ids.iter().map(|id| {
            format!(
                "\niface eno2.{id} inet manual\n\niface vmbr{id} inet manual\n bridge-ports eno2.{id}\n up ip link set \
                 vmbr{id} promisc on\n"
            )
        });
        format!("{INSTALLED}auto lo{names}\n{}", stanzas.collect::<String>())
    };
    let all: Vec<_> = (1..=2040_u32).collect();
    let (kept, removed) = all.split_at(20);
    let names = removed.iter().flat_map(|id| [format!("eno2.{id}"), format!("vmbr{id}")]);
    let desired: Value = names.map(|name| json!({"name": name, "state": "absent"})).collect();
    let edited = planned_with_links(&links_of(INSTALLED), &file_with(&all), desired, None).unwrap();
    assert_eq!(edited, file_with(kept));
}

#[test]
fn routed_bridge_may_duplicate_the_nic_address() {
    let desired = json!([{"name": "vmbr1", "ports": [], "address": "10.88.0.11/32"}]);
    let edited = planned(ROUTED, desired, None).unwrap();
    assert!(
        edited.starts_with(ROUTED) && edited.contains("\taddress 10.88.0.11/32\n\tbridge-ports none"),
        "{edited}"
    );
}

#[test]
fn nics_share_or_move_an_address_only_if_both_are_listed() {
    let nic = |name: &str| json!({"name": name, "address": "10.88.0.11/24"});
    assert_refused(ROUTED, json!([nic("eno2")]), "list eno1 too");
    let shared = planned(ROUTED, json!([nic("eno2"), nic("eno1")]), None).unwrap();
    assert_eq!(shared, format!("{ROUTED}\nauto eno2\niface eno2 inet static\n\taddress 10.88.0.11/24\n"));
    let moved = json!([nic("eno2"), {"name": "eno1", "addresses": []}]);
    assert!(stanza(ROUTED, moved, "eno2").ends_with("gateway 10.88.0.1\npointopoint 10.88.0.1"));
}

#[test]
fn address_does_not_move_implicitly_between_vlans_of_the_same_nic() {
    let existing =
        |length: u8| format!("auto eno2.10\niface eno2.10 inet static\n address 10.0.0.1/{length}\n");
    let request = |name: &str, length: u8| json!([{"name": name, "address": format!("10.0.0.1/{length}")}]);
    assert_refused(&existing(24), request("eno2.20", 24), "list eno2.10 too");
    for name in ["eno2.20", "eno2"] {
        assert!(planned(&existing(32), request(name, 32), None).unwrap().contains(&existing(32)));
    }
}

#[test]
fn abbreviated_ip_commands_move_with_the_addresses() {
    let lines =
        ["up ip r add 10.9.0.0/16 via 10.88.0.1 dev eno1", "up /sbin/ip -4 a add 192.0.2.7/32 dev eno1"];
    let text = format!("{ROUTED} {}\n up ip l set eno1 promisc on\n", lines.join("\n "));
    let bridge = stanza(&text, json!([{"name": "vmbr0", "ports": ["eno1"]}]), "vmbr0");
    assert!(
        lines.iter().all(|line| bridge.contains(&line.replace("eno1", "vmbr0")))
            && !bridge.contains("promisc"),
        "{bridge}"
    );
}

#[test]
fn existing_bridge_vlans_are_accepted_even_if_proxmox_ve_would_not_write_them() {
    let text =
        INSTALLED.replace("\tbridge-ports", "\tbridge-vlan-aware yes\n\tbridge-vids 1-4094\n\tbridge-ports");
    assert_eq!(planned(&text, json!([{"name": "vmbr0", "vlans": ["1-4094"]}]), None).unwrap(), text);
}

#[test]
fn gateway_never_displaces_another_gateway() {
    let changed = planned(UPLINKS, json!([{"name": "eno1", "gateway": "10.88.0.2"}]), None).unwrap();
    assert_eq!(changed, UPLINKS.replace("10.88.0.1\n", "10.88.0.2\n"));
    let bridged = planned(UPLINKS, json!([]), Some("vmbr0")).unwrap();
    assert!(
        bridged.contains("gateway 10.88.0.1\n metric 100") && bridged.contains("bridge-ports eno2"),
        "{bridged}"
    );
    let second = json!({"name": "eno2", "address": "10.89.0.11/24", "gateway": "10.89.0.1"});
    assert_refused(
        INSTALLED,
        json!([second]),
        "eno2 would add a second default gateway in addition to that of vmbr0",
    );
    assert!(
        !stanza(INSTALLED, json!([second, {"name": "vmbr0", "gateway": ""}]), "vmbr0").contains("gateway")
    );
    assert_refused(
        UPLINKS,
        json!([{"name": "bond0", "slaves": ["eno1", "eno2"]}]),
        "specify the gateway to keep",
    );
}

#[test]
fn vlans_can_be_nested() {
    let desired = json!([{"name": "eno2.10"}, {"name": "eno2.10.20"}]);
    assert_eq!(stanza(INSTALLED, desired, "eno2.10.20"), "auto eno2.10.20\niface eno2.10.20 inet manual");
}

#[test]
fn custom_routes_and_comments_stay_in_place() {
    let text = "auto eno2\niface eno2 inet static\n\taddress 10.89.0.11/24\n\tpost-up ip route replace 198.51.100.0/24 via 10.89.0.1 \
                dev eno2\n\n\t# off until the audit is over\n\t#post-up iptables -F\n\tpost-up true\n";
    let routes = |to: &str, via: &str| json!([{"name": "eno2", "routes": [{"to": to, "via": via}]}]);
    let edited = planned(text, routes("203.0.113.0/24", "10.89.0.1"), None).unwrap();
    let added = "\n\tpost-up ip route replace 203.0.113.0/24 via 10.89.0.1 dev eno2 # sddc.pve\n\n";
    assert_eq!(edited, text.replace("\n\n", added));
    assert_eq!(planned(&edited, json!([{"name": "eno2", "routes": []}]), None).unwrap(), text);
    assert_refused(
        text,
        routes("198.51.100.0/24", "10.89.0.2"),
        "a custom line in the interfaces file already gives eno2 a different route",
    );
}

#[test]
fn new_bridge_or_bond_inherits_the_mtu_of_its_nic() {
    let bridge_on_bond =
        json!([{"name": "vmbr0", "ports": ["bond0"]}, {"name": "bond0", "slaves": ["eno1", "eno2"]}]);
    for mtu in [1450, 9000] {
        let text = format!("{ROUTED} mtu {mtu}\n");
        let mtus = |desired: Value, bridge| {
            let file = Interfaces::parse(&planned(&text, desired, bridge).unwrap()).unwrap();
            file.by_name.values().map(|iface| iface.mtu()).collect::<Vec<_>>()
        };
        assert_eq!(mtus(json!([]), Some("vmbr0")), [Some(mtu); 2]);
        assert_eq!(mtus(bridge_on_bond.clone(), None), [Some(mtu); 4]);
    }
    let from_dhcp = links_of(&format!("{ROUTED} mtu 1450\n"));
    assert!(planned_with_links(&from_dhcp, ROUTED, json!([]), Some("vmbr0")).unwrap().contains("\tmtu 1450"));
}

#[test]
fn bridge_with_a_larger_mtu_than_its_port_is_refused() {
    let text = format!("{INSTALLED}auto eno2.7\niface eno2.7 inet manual\n mtu 1400\n");
    assert!(stanza(&text, json!([{"name": "vmbr1", "ports": ["eno2.7"]}]), "vmbr1").ends_with("mtu 1400"));
    for desired in [
        json!({"name": "vmbr0", "ports": ["eno2.7"]}),
        json!({"name": "vmbr1", "ports": ["eno2.7"], "mtu": 1500}),
        json!({"name": "eno1", "mtu": 1400}),
    ] {
        assert_refused(&text, json!([desired]), "is incompatible with the MTU 1500 of vmbr");
    }
    let from_dhcp = links_of(&format!("{INSTALLED}auto eno2\niface eno2 inet manual\n mtu 1450\n"));
    let error =
        planned_with_links(&from_dhcp, INSTALLED, json!([{"name": "vmbr0", "ports": ["eno2"]}]), None)
            .unwrap_err();
    assert!(error.to_string().starts_with("the MTU 1450 of eno2 is incompatible"), "{error}");
}

#[test]
fn change_that_breaks_another_interface_is_refused() {
    let nat = format!(
        "{ROUTED}\nauto vmbr1\niface vmbr1 inet manual\n bridge-ports none\n post-up iptables -t nat -A POSTROUTING -o eno1 -j \
         MASQUERADE\n post-up ethtool -K eno2 tso off\n post-up iptables -A FORWARD -o vmbr2 -j DROP\n\niface vmbr2\n \
         bridge-ports none\n\niface eno3.20 inet manual\n"
    );
    assert_refused(
        &nat,
        json!([{"name": "vmbr0", "ports": ["eno1"]}]),
        "MASQUERADE\" of vmbr1 depends on it",
    );
    assert_refused(&nat, json!([{"name": "vmbr2", "state": "absent"}]), "vmbr2 would be removed");
    assert_refused(&nat, json!([{"name": "bond0", "slaves": ["eno3"]}]), "put the VLAN on bond0");
    planned(&nat, json!([{"name": "vmbr0", "ports": ["eno2"]}]), None).unwrap();
}

#[test]
fn unmanaged_interfaces_may_be_described_but_not_changed() {
    let text = "auto vmbr0\niface vmbr0\n ovs_type OVSBridge\n ovs_ports eno1\n\nauto vmbr1\niface vmbr1\n bridge-ports glob eno[2-3]\n\n\
                auto br0\niface br0\n pre-up ip link add br0 type bridge\n";
    let link = |name: &str, kind: &str, master: Option<&str>| links::Link {
        name: name.to_owned(),
        kind: kind.to_owned(),
        mac: "52:54:00:00:00:01".to_owned(),
        master: master.map(str::to_owned),
        altnames: vec![format!("{name}s0")],
        ..links::Link::default()
    };
    let bridges = ["vmbr1", "br0", "docker0"].map(|name| link(name, "bridge", None));
    let links = [&bridges[..], &[link("eno2", "", Some("vmbr1")), link("eno4", "", None)]].concat();
    let ports = |name: &str, ports: &[&str]| json!({"name": name, "ports": ports});
    let unchanged = json!([ports("vmbr0", &["eno1"]), ports("vmbr1", &["eno2"]), ports("br0", &[])]);
    assert_eq!(planned_with_links(&links, text, unchanged, None).unwrap(), text);
    for (desired, reason) in [
        (ports("vmbr0", &["eno4"]), "is managed by Open vSwitch"),
        (json!({"name": "vmbr0", "address": "10.1.0.1/24"}), "is managed by Open vSwitch"),
        (ports("vmbr1", &["eno4"]), "specifies its ports with a pattern"),
        (ports("br0", &["eno4"]), "is created by custom lines"),
        (json!({"name": "docker0", "mtu": 1400}), "created by another program"),
        (ports("eno4", &[]), "is not a bridge"),
        (json!({"name": "vmbr1s0"}), "is called vmbr1"),
    ] {
        let error = planned_with_links(&links, text, json!([desired]), None).unwrap_err().to_string();
        assert!(error.contains(reason), "{desired}: {error}");
    }
}

#[test]
fn invalid_requests_are_refused() {
    let bond = |options: Value| json!([{"name": "bond0", "slaves": ["eno2"], "mode": options["mode"], "primary": options["primary"]}]);
    for (desired, reason) in [
        (json!([{"name": "vmbr1\niface x", "ports": []}]), "is not a valid interface name"),
        (json!([{"name": "vmbr1", "ports": ["eno1"]}]), "eno1 belongs to vmbr0"),
        (json!([{"name": "vmbr1", "ports": ["eno9"]}]), "no NIC named eno9: its NICs are eno1, eno2, eno3"),
        (json!([{"name": "eno9.20"}]), "no NIC named eno9"),
        (json!([{"name": "vmbr1", "ports": ["vmbr1.7"]}]), "built on itself"),
        (json!([{"name": "eno1", "address": "10.1.0.1/24"}]), "assign the address to vmbr0"),
        (json!([{"name": "eno2", "address": "10.1.0.1"}]), "is not in CIDR notation"),
        (json!([{"name": "eno2"}, {"name": "eno2"}]), "listed twice"),
        (json!([{"name": "eno2", "gateway": "10.1.0.1"}]), "no address of the same family"),
        (
            json!([{"name": "eno2", "routes": [{"to": "0.0.0.0/0"}]}]),
            "For a default route, use the gateway option",
        ),
        (
            json!([{"name": "eno2", "routes": [{"to": "10.0.0.0/8", "via": "fd00::1"}]}]),
            "mixes IPv4 and IPv6",
        ),
        (json!([{"name": "lagg0", "slaves": ["eno2"]}]), "a name such as bond0"),
        (bond(json!({"mode": "lacp", "primary": "eno2"})), "requires mode=active-backup"),
        (json!([{"name": "vlan20"}]), "needs a parent"),
        (json!([{"name": "eno2.4095"}]), "from 1 to 4094"),
        (json!([{"name": "eno2.20", "vlan_id": 21}]), "contradicts"),
        (json!([{"name": "vmbr0", "vlans": ["20; up reboot"]}]), "must be IDs"),
        (json!([{"name": "vmbr0", "mtu": 9000}, {"name": "eno1", "mtu": 1500}]), "is incompatible with"),
    ] {
        assert_refused(INSTALLED, desired, reason);
    }
}
