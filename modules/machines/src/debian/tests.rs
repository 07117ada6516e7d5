//! Tests for converting the existing network configuration of a Debian host.

use fake::Fake;
use formats::interfaces::FILE;
use serde_json::json;

use super::conversion::NetworkConversion;
use super::*;

/// Converts the host's network configuration and returns the resulting file, without its header and tabs.
fn convert(fake: &Fake) -> String {
    let node = fake.node();
    let node_address = "10.88.0.11".parse().unwrap();
    NetworkConversion::plan(&node, node_address).unwrap().write(&node, &mut Record::default()).unwrap();
    let text = fake.machine().read(FILE);
    text.split_once("files!\n\n").map_or(&*text, |(_, body)| body).replace('\t', "")
}

fn host_with_links(links: serde_json::Value) -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.answer("ip -json -details address", 0, &links.to_string());
    let route = |to: &str, via: &str| json!({"dst": to, "gateway": via, "dev": links[0]["ifname"]});
    let routes = json!([
        route("default", "10.88.0.1"),
        route("default", "10.88.0.2"),
        route("192.0.2.9", "10.88.0.3")
    ]);
    fake.answer("ip -json -4 route", 0, &routes.to_string());
    fake.answer("ip -json -6 route", 0, &json!([route("default", "fe80::1")]).to_string());
    fake
}

fn dhcp_host() -> Fake {
    let address = |local: &str, length: u8| json!({"local": local, "prefixlen": length, "dynamic": true});
    host_with_links(
        json!([{"ifname": "eth0", "link_type": "ether", "address": "52:54:00:00:00:01", "mtu": 1450,
        "addr_info": [address("10.88.0.11", 24), address("2001:db8::5054:ff:fe00:1", 64)]}]),
    )
}

#[test]
fn dhcp_address_in_a_sourced_file_becomes_static_but_slaac_address_does_not() {
    let fake = dhcp_host();
    let cloud_init_file = "/etc/network/interfaces.d/50-cloud-init";
    fake.write(FILE, "source /etc/network/interfaces.d/*\n");
    fake.write(cloud_init_file, "auto eth0\niface eth0 inet dhcp\n post-up true\n\niface wg0 inet manual\n");
    assert_eq!(
        convert(&fake),
        "source /etc/network/interfaces.d/*\n\nauto lo\niface lo inet loopback\n\nauto eth0\niface eth0 inet static\naddress \
         10.88.0.11/24\ngateway 10.88.0.1\nmtu 1450\npost-up ip route replace 192.0.2.9/32 via 10.88.0.3 dev eth0 # sddc.pve\n\
         post-up true\n"
    );
    assert_eq!(fake.machine().read(cloud_init_file), "\niface wg0 inet manual\n");
}

#[test]
fn first_bridge_inherits_the_mtu_from_dhcp() {
    let fake = dhcp_host();
    fake.write(FILE, "auto eth0\niface eth0 inet dhcp\n");
    let NetworkConversion { file, links, .. } =
        NetworkConversion::plan(&fake.node(), "10.88.0.11".parse().unwrap()).unwrap();
    assert_eq!(
        crate::network::predict(&file, &[], Some("vmbr0"), &links).unwrap().by_name["vmbr0"].mtu(),
        Some(1450)
    );
}

/// Returns a host with a bond of two NICs that uses the MAC address of the second NIC.
fn bonded_host() -> Fake {
    let mac = |last_digit: u8| format!("52:54:00:00:00:0{last_digit}");
    let nic = |last_digit: u8| {
        json!({"ifname": format!("eno{last_digit}"), "link_type": "ether", "address": mac(2), "mtu": 1500, "master": "bond0",
            "linkinfo": {"info_slave_data": {"perm_hwaddr": mac(last_digit)}}})
    };
    let bond = json!({"ifname": "bond0", "link_type": "ether", "address": mac(2), "mtu": 1500,
        "linkinfo": {"info_kind": "bond", "info_data": {"mode": "active-backup"}},
        "addr_info": [{"local": "10.88.0.11", "prefixlen": 24}]});
    host_with_links(json!([bond, nic(1), nic(2)]))
}

#[test]
fn cloud_init_bond_lists_its_slaves_and_keeps_its_mac_address() {
    let fake = bonded_host();
    let nic = |name: &str| {
        format!("auto {name}\niface {name} inet manual\nbond-master bond0\nbond-mode active-backup\n\n")
    };
    let bond =
        "auto bond0\niface bond0 inet static\naddress 10.88.0.11/24\nbond-mode active-backup\nbond-slaves";
    let lo = "auto lo\niface lo inet loopback\n\n";
    fake.write(FILE, format!("{lo}{}{}{bond} none\n", nic("eno1"), nic("eno2")));
    assert_eq!(
        convert(&fake),
        format!(
            "{lo}auto eno1\niface eno1 inet manual\n\nauto eno2\niface eno2 inet manual\n\n{bond} eno1 eno2\nhwaddress \
             52:54:00:00:00:02\n"
        )
    );
}

#[test]
fn extra_gateways_rules_and_tables_of_a_network_manager_are_reported() {
    let fake = bonded_host();
    fake.on(|_, cmd| {
        let response = match cmd.line().strip_prefix("ip -json ")? {
            "-4 rule" => json!([{"priority": 100, "src": "10.88.0.11", "table": "7"}, {"priority": 32766, "table": "main"}]),
            "-4 route show table all" => json!([
                {"dst": "default", "gateway": "10.88.0.9", "dev": "bond0", "table": "7"},
                {"dst": "10.88.0.11", "type": "local", "dev": "bond0", "table": "local"},
                {"dst": "10.0.0.0/8", "type": "blackhole"},
            ]),
            "-6 rule" | "-6 route show table all" | "-6 route" => json!([]),
            _ => return None,
        };
        Some(Ok(host::Output { code: Some(0), stdout: response.to_string(), stderr: String::new() }))
    });
    let mut plan = NetworkConversion::plan(&fake.node(), "10.88.0.11".parse().unwrap()).unwrap();
    plan.managers.push("systemd-networkd");
    assert_eq!(
        plan.not_converted(&fake.node()).unwrap(),
        [
            "the route to 0.0.0.0/0 via 10.88.0.2 on bond0",
            "the rule 100 from 10.88.0.11 to table 7",
            "the route to default in table 7",
            "the blackhole route to 10.0.0.0/8",
        ]
    );
}

#[test]
fn rollback_with_a_network_manager_keeps_the_ifupdown_uplink_static() {
    let (main, cloud_init_file) =
        ("source /etc/network/interfaces.d/*\n", "/etc/network/interfaces.d/50-cloud-init");
    for uses_ifupdown in [true, false] {
        let fake = dhcp_host();
        fake.write(FILE, main);
        fake.write(cloud_init_file, if uses_ifupdown { "auto eth0\niface eth0 inet dhcp\n" } else { "" });
        fake.on(|_, cmd| {
            cmd.line().contains("unmask").then(|| Ok(host::Output { code: Some(0), ..Default::default() }))
        });
        let (node, mut record) = (fake.node(), Record::default());
        let mut plan = NetworkConversion::plan(&node, "10.88.0.11".parse().unwrap()).unwrap();
        plan.managers.push("systemd-networkd");
        plan.write(&node, &mut record).unwrap();
        conversion::roll_back(&node, &record).unwrap();
        let text = fake.machine().read(FILE);
        assert_eq!(text.contains("address 10.88.0.11/24\n\tgateway 10.88.0.1"), uses_ifupdown, "{text}");
        assert!(text.starts_with(main) && fake.machine().read(conversion::FAILED_CONFIG) == plan.text);
    }
}

#[test]
fn vlan_whose_name_implies_another_parent_is_reported_and_not_written() {
    let vlan = |name: &str, id: u16| {
        json!({"ifname": name, "link_type": "ether", "mtu": 1500, "link": "eno2", "linkinfo": {"info_kind": "vlan", "info_data": {"id": id}},
            "addr_info": [{"local": format!("10.{id}.0.11"), "prefixlen": 24}]})
    };
    let fake = host_with_links(json!([vlan("eno2.88", 88), vlan("vlan.101", 101)]));
    fake.on(|_, cmd| {
        let is_advanced_routing = cmd.line().ends_with(" rule") || cmd.line().ends_with("table all");
        is_advanced_routing.then(|| Ok(host::Output { code: Some(0), ..Default::default() }))
    });
    let mut plan = NetworkConversion::plan(&fake.node(), "10.88.0.11".parse().unwrap()).unwrap();
    plan.managers.push("systemd-networkd");
    assert!(plan.text.contains("iface eno2.88") && !plan.text.contains("vlan.101"));
    assert_eq!(plan.not_converted(&fake.node()).unwrap()[0], "vlan.101");
}

#[test]
fn static_configuration_is_preserved_byte_for_byte() {
    let fake = dhcp_host();
    let text = "# mine\nauto lo\niface lo inet loopback\nallow-hotplug eth0\niface eth0 inet static\n  address 10.88.0.11/24\n  mtu 1450\n";
    fake.write(FILE, text);
    assert_eq!(convert(&fake), text);
}

#[test]
fn vlan_on_a_bond_is_converted_from_the_kernel_state_but_docker_links_are_not() {
    let link = |name: &str, master: Option<&str>, info: serde_json::Value, address: Option<&str>| {
        json!({"ifname": name, "link_type": "ether", "address": "52:54:00:00:00:01", "mtu": 1500, "master": master, "link": "bond0",
            "linkinfo": info, "addr_info": Vec::from_iter(address.map(|local| json!({"local": local, "prefixlen": 24})))})
    };
    let lacp = json!({"mode": "802.3ad", "ad_lacp_rate": "fast", "xmit_hash_policy": "layer3+4"});
    let fake = host_with_links(json!([
        link("public", None, json!({"info_kind": "vlan", "info_data": {"id": 20}}), Some("10.88.0.11")),
        link("bond0", None, json!({"info_kind": "bond", "info_data": lacp}), None),
        link("eno1", Some("bond0"), json!({"info_slave_kind": "bond"}), None),
        link("eno2", None, json!(null), None),
        link("docker0", None, json!({"info_kind": "bridge"}), Some("172.17.0.1")),
        link("veth7", Some("docker0"), json!({"info_kind": "veth"}), None),
    ]));
    std::fs::remove_file(fake.path(FILE)).ok();
    assert_eq!(
        convert(&fake),
        "auto lo\niface lo inet loopback\n\nauto eno1\niface eno1 inet manual\n\nauto bond0\niface bond0 inet manual\nbond-slaves \
         eno1\nbond-miimon 100\nbond-mode 802.3ad\nbond-xmit-hash-policy layer3+4\nbond-lacp-rate fast\n\nauto public\niface public \
         inet static\naddress 10.88.0.11/24\ngateway 10.88.0.1\nvlan-id 20\nvlan-raw-device bond0\npost-up ip route replace \
         192.0.2.9/32 via 10.88.0.3 dev public # sddc.pve\n\nsource /etc/network/interfaces.d/*\n"
    );
}
