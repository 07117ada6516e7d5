//! Property tests on interfaces files that are assembled from real-world layouts in several formatting styles. Each
//! layout comes with a request that describes it exactly.

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use super::*;

const SOURCED: &str = "/etc/network/interfaces.d/own";

/// Returns the stanzas of each layout with the matching `pve_networks` value. No two layouts share an interface.
fn layouts() -> Vec<(&'static str, Value)> {
    vec![
        (
            // Routed addresses at a hosting provider.
            "allow-hotplug ena\niface ena inet static\n address 192.0.2.70\n netmask 255.255.255.255\n pointopoint 192.0.2.65\n \
             gateway 192.0.2.65\n up route add -net 192.0.2.64 netmask 255.255.255.192 gw 192.0.2.65 dev ena\n\niface ena inet6 \
             static\n address 2001:db8::2\n netmask 128\n gateway fe80::1\n\nauto vmbr1\niface vmbr1 inet static\n address \
             192.0.2.70/32\n bridge_ports none\n up ip route add 192.0.2.200/32 dev vmbr1\n",
            json!([
                {"name": "ena", "addresses": ["2001:db8::2/128", "192.0.2.70/32"], "gateway": "192.0.2.65", "gateway6": "fe80::1",
                    "routes": [{"to": "192.0.2.64/26", "via": "192.0.2.65"}], "mtu": 1500},
                {"name": "vmbr1", "ports": [], "address": "192.0.2.70/32", "vlan_aware": false, "routes": [{"to": "192.0.2.200"}]},
            ]),
        ),
        (
            // The routed mesh from the Proxmox wiki.
            "auto enb enc\niface enb inet static\n address 10.15.15.50/24\n mtu 9000\n up ip route add 10.15.15.51/32 dev enb\n down \
             ip route del 10.15.15.51/32\n\niface enc inet static\n address 10.15.15.50/24\n mtu 9000\n up ip route add \
             10.15.15.52/32 dev $IFACE\n",
            json!([
                {"name": "enb", "address": "10.15.15.50/24", "mtu": 9000, "routes": [{"to": "10.15.15.51/32"}]},
                {"name": "enc", "address": "10.15.15.50/24", "mtu": 9000, "routes": [{"to": "10.15.15.52/32"}]},
            ]),
        ),
        (
            // Two uplinks.
            "iface end inet manual\n\nauto vmbr2\niface vmbr2 inet static\n address 10.1.0.2/24\n gateway 10.1.0.1\n bridge-ports \
             end\n metric 10\n\nauto ene\niface ene inet static\n address 10.2.0.2/24\n gateway 10.2.0.1\n metric 100\n",
            json!([
                {"name": "vmbr2", "ports": ["end"], "address": "10.1.0.2/24", "gateway": "10.1.0.1", "mtu": 1500},
                {"name": "ene", "address": "10.2.0.2/24", "gateway": "10.2.0.1", "routes": []},
                {"name": "end", "addresses": [], "mtu": 1500},
            ]),
        ),
        (
            // NAT.
            "auto vmbr3\niface vmbr3 inet static\n address 10.3.0.1/24\n bridge-ports none\n post-up ip route replace 10.33.0.0/16 \
             via 10.3.0.9 dev vmbr3\n\n # off for now\n #post-up iptables -F\n post-up iptables -t nat -A POSTROUTING \\\n -s \
             10.3.0.0/24 -o ena -j MASQUERADE\n",
            json!([{"name": "vmbr3", "ports": [], "addresses": ["10.3.0.1/24"], "routes": [{"to": "10.33.0.0/16", "via": "10.3.0.9"}]}]),
        ),
        (
            // A bond with VLANs, whose slaves have no stanzas.
            "auto bond0\niface bond0 inet manual\n slaves eng enf\n bond_mode 4\n bond-xmit-hash-policy 1\n mtu 9000\n\nauto vmbr4\n\
             iface vmbr4 inet manual\n bridge-ports bond0\n bridge-vlan-aware on\n bridge-vids 10 11 12 20\n#guests\n\nauto vlan7\n\
             iface vlan7\n address 10.7.0.2/24\n address fd00:7::2/64\n vlan-raw-device vmbr4\n\nauto vmbr5\niface vmbr5 inet \
             manual\n bridge-ports bond0.30\n",
            json!([
                {"name": "bond0", "slaves": ["enf", "eng"], "mode": "lacp", "hash_policy": "layer3+4", "mtu": 9000},
                {"name": "vmbr4", "ports": ["bond0"], "vlans": ["20", "10-12"], "vlan_aware": true},
                {"name": "vlan7", "parent": "vmbr4", "vlan_id": 7, "addresses": ["10.7.0.2/24", "fd00:7::2/64"]},
                {"name": "vmbr5", "ports": ["bond0.30"]},
                {"name": "bond0.30"},
                {"name": "enf"},
            ]),
        ),
        (
            // Additional addresses, configured in three different ways.
            "auto enh enh:0\niface enh inet static\n address 10.8.0.2/24\n address 10.8.0.3/24\n up ip addr add 10.8.0.4/24 dev \
             enh\n\niface enh inet6 auto\n\niface enh:0 inet static\n address 10.8.0.5/24\n",
            json!([{"name": "enh", "addresses": ["10.8.0.2/24", "10.8.0.5/24", "10.8.0.4/24", "10.8.0.3/24"]}]),
        ),
        (
            // Open vSwitch, a bond with a non-standard name, and VXLAN.
            "auto eni\niface eni inet manual\n ovs_type OVSPort\n ovs_bridge vmbr6\n\nallow-ovs vmbr6\niface vmbr6 inet static\n \
             address 10.6.0.2/24\n ovs_type OVSBridge\n ovs_ports eni\n ovs_mtu 9000\n\nauto lagg\niface lagg inet dhcp\n bond-slaves \
             enj\n bond-mode balance-alb\n bond-primary enj\n\nauto vx1\niface vx1\n vxlan-id 1\n\nauto br-vx\niface br-vx\n \
             bridge-ports vx1\n",
            json!([
                {"name": "vmbr6", "ports": ["eni"], "address": "10.6.0.2/24", "mtu": 9000},
                {"name": "lagg", "slaves": ["enj"], "mode": "balance-alb", "primary": "enj"},
                {"name": "br-vx", "ports": ["vx1"]},
            ]),
        ),
    ]
}

/// A node with a subset of the layouts, and a request that describes part of its configuration.
#[derive(Debug)]
struct Case {
    main: String,
    sourced: String,
    described: Vec<Value>,
}

fn cases() -> impl Strategy<Value = Case> {
    let (count, indent) = (layouts().len(), prop::sample::select(vec!["\n\t", "\n    ", "\n"]));
    let gap = prop::sample::select(vec!["", "\n", "\n# by hand\n", "\n\n### by the installer ###\n\n"]);
    let choices = prop::collection::vec((0..4u8, indent, gap, any::<u64>(), any::<u64>()), count);
    (Just(layouts()).prop_shuffle(), choices).prop_map(|(layouts, choices)| {
        let mut case = Case {
            main: "auto lo\niface lo inet loopback\n".to_owned(),
            sourced: String::new(),
            described: Vec::new(),
        };
        for ((text, described), (location, indent, gap, mask_a, mask_b)) in layouts.into_iter().zip(choices) {
            match location {
                0 => continue,
                1 => case.sourced.extend([gap, &text.replace("\n ", indent)]),
                _ => case.main.extend([gap, &text.replace("\n ", indent)]),
            }
            let mut is_included = (0..64).cycle().map(|bit| (mask_a | mask_b) >> bit & 1 == 1);
            for mut iface in described.as_array().unwrap().iter().cloned() {
                iface.as_object_mut().unwrap().retain(|key, _| key == "name" || is_included.next().unwrap());
                case.described.extend(is_included.next().unwrap().then_some(iface));
            }
        }
        case.main.push_str("\nsource /etc/network/interfaces.d/*\n");
        case
    })
}

fn for_each_case(test: impl Fn(&Case, &dyn Fn(&str, &[Value]) -> Change)) {
    let config = Config { cases: 60, max_shrink_iters: 40, ..Config::default() };
    let mut runner = TestRunner::new(config);
    let result = runner.run(&cases(), |case| {
        let fake =
            Fake::standalone("pve1", "10.88.0.11").with_network(&format!("{}{}", case.main, case.sourced));
        fake.write(SOURCED, &case.sourced);
        fake.write(
            "/var/lib/dpkg/status",
            "Package: ifupdown2\nStatus: install ok installed\nVersion: 3.3.0\n",
        );
        test(&case, &|text, desired| {
            fake.write(FILE, text);
            prepare(
                &fake.node(),
                &serde_json::from_value::<Vec<DesiredInterface>>(json!(desired)).unwrap(),
                None,
            )
            .unwrap()
        });
        Ok(())
    });
    result.unwrap();
}

#[test]
fn describing_the_current_network_changes_nothing() {
    for_each_case(|case, plan_change| {
        let change = plan_change(&case.main, &case.described);
        assert_eq!((change.changed_names, &change.edited), (Vec::new(), &case.main));
    });
}

#[test]
fn adding_and_removing_a_bridge_restores_the_file_byte_for_byte() {
    for_each_case(|case, plan_change| {
        let bridge =
            json!({"name": "vmbr9", "ports": [], "addresses": ["10.9.0.1/24", "fd00:9::1/64"], "mtu": 1400});
        let desired = [&case.described[..], &[bridge]].concat();
        let added = plan_change(&case.main, &desired);
        assert_eq!(added.changed_names, ["vmbr9"]);
        assert_eq!(plan_change(&added.edited, &desired).changed_names, [""; 0]);
        assert_eq!(
            plan_change(&added.edited, &[json!({"name": "vmbr9", "state": "absent"})]).edited,
            case.main
        );
    });
}

#[test]
fn adding_a_route_to_any_interface_adds_exactly_one_line() {
    for_each_case(|case, plan_change| {
        let file = Interfaces::parse(&case.main).unwrap();
        let has_address =
            |name: &&String| !name.contains(':') && !file.by_name[*name].addresses[0].is_empty();
        for name in file.by_name.keys().filter(has_address).filter(|name| !file.by_name[*name].is_ovs()) {
            let edited =
                plan_change(&case.main, &[json!({"name": name, "routes": [{"to": "203.0.113.0/24"}]})])
                    .edited;
            let (added, rest): (Vec<&str>, Vec<&str>) =
                edited.lines().partition(|line| line.contains("203.0.113."));
            assert_eq!((added.len(), rest), (1, case.main.lines().collect()));
        }
    });
}
