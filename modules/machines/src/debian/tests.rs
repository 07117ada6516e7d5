//! Taking over the networks that machines have.

use fake::Fake;
use formats::interfaces::FILE;
use serde_json::json;

use super::adoption::Adoption;
use super::*;

/// The file after the network was written down, of a machine whose kernel has this.
fn adopted(fake: &Fake) -> String {
    let node = fake.node();
    let own = "10.88.0.11".parse().unwrap();
    Adoption::look(&node, own).unwrap().write(&node, &mut Record::default()).unwrap();
    let text = fake.machine().read(FILE);
    text.split_once("files!\n\n").map_or(&*text, |(_, body)| body).replace('\t', "")
}

fn machine(links: serde_json::Value) -> Fake {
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

fn leased() -> Fake {
    let address = |local: &str, length: u8| json!({"local": local, "prefixlen": length, "dynamic": true});
    machine(json!([{"ifname": "eth0", "link_type": "ether", "address": "52:54:00:00:00:01", "mtu": 1450,
        "addr_info": [address("10.88.0.11", 24), address("2001:db8::5054:ff:fe00:1", 64)]}]))
}

#[test]
fn a_lease_in_a_sourced_file_becomes_a_fixed_address_and_the_router_keeps_its_own() {
    let fake = leased();
    let cloud = "/etc/network/interfaces.d/50-cloud-init";
    fake.write(FILE, "source /etc/network/interfaces.d/*\n");
    fake.write(cloud, "auto eth0\niface eth0 inet dhcp\n post-up true\n\niface wg0 inet manual\n");
    assert_eq!(
        adopted(&fake),
        "source /etc/network/interfaces.d/*\n\nauto lo\niface lo inet loopback\n\nauto eth0\niface eth0 inet static\naddress \
         10.88.0.11/24\ngateway 10.88.0.1\nmtu 1450\npost-up ip route replace 192.0.2.9/32 via 10.88.0.3 dev eth0 # sddc.pve\n\
         post-up true\n"
    );
    assert_eq!(fake.machine().read(cloud), "\niface wg0 inet manual\n");
}

#[test]
fn the_first_bridge_has_the_mtu_of_the_lease() {
    let fake = leased();
    fake.write(FILE, "auto eth0\niface eth0 inet dhcp\n");
    let Adoption { file, links, .. } = Adoption::look(&fake.node(), "10.88.0.11".parse().unwrap()).unwrap();
    assert_eq!(
        crate::network::foresee(&file, &[], Some("vmbr0"), &links).unwrap().all["vmbr0"].mtu(),
        Some(1450)
    );
}

/// A bond of two cards that has the MAC address of the second.
fn bonded() -> Fake {
    let mac = |last: u8| format!("52:54:00:00:00:0{last}");
    let card = |last: u8| {
        json!({"ifname": format!("eno{last}"), "link_type": "ether", "address": mac(2), "mtu": 1500, "master": "bond0",
            "linkinfo": {"info_slave_data": {"perm_hwaddr": mac(last)}}})
    };
    let bond = json!({"ifname": "bond0", "link_type": "ether", "address": mac(2), "mtu": 1500,
        "linkinfo": {"info_kind": "bond", "info_data": {"mode": "active-backup"}},
        "addr_info": [{"local": "10.88.0.11", "prefixlen": 24}]});
    machine(json!([bond, card(1), card(2)]))
}

#[test]
fn a_bond_of_cloud_init_names_its_cards_and_keeps_its_mac_address() {
    let fake = bonded();
    let card = |name: &str| {
        format!("auto {name}\niface {name} inet manual\nbond-master bond0\nbond-mode active-backup\n\n")
    };
    let bond =
        "auto bond0\niface bond0 inet static\naddress 10.88.0.11/24\nbond-mode active-backup\nbond-slaves";
    let lo = "auto lo\niface lo inet loopback\n\n";
    fake.write(FILE, format!("{lo}{}{}{bond} none\n", card("eno1"), card("eno2")));
    assert_eq!(
        adopted(&fake),
        format!(
            "{lo}auto eno1\niface eno1 inet manual\n\nauto eno2\niface eno2 inet manual\n\n{bond} eno1 eno2\nhwaddress \
             52:54:00:00:00:02\n"
        )
    );
}

#[test]
fn second_gateways_rules_and_tables_of_a_manager_are_named() {
    let fake = bonded();
    fake.on(|_, cmd| {
        let listed = match cmd.line().strip_prefix("ip -json ")? {
            "-4 rule" => json!([{"priority": 100, "src": "10.88.0.11", "table": "7"}, {"priority": 32766, "table": "main"}]),
            "-4 route show table all" => json!([
                {"dst": "default", "gateway": "10.88.0.9", "dev": "bond0", "table": "7"},
                {"dst": "10.88.0.11", "type": "local", "dev": "bond0", "table": "local"},
                {"dst": "10.0.0.0/8", "type": "blackhole"},
            ]),
            "-6 rule" | "-6 route show table all" | "-6 route" => json!([]),
            _ => return None,
        };
        Some(Ok(host::Output { code: Some(0), stdout: listed.to_string(), stderr: String::new() }))
    });
    let mut adoption = Adoption::look(&fake.node(), "10.88.0.11".parse().unwrap()).unwrap();
    adoption.managers.push("systemd-networkd");
    assert_eq!(
        adoption.left_behind(&fake.node()).unwrap(),
        [
            "the route to 0.0.0.0/0 via 10.88.0.2 over bond0",
            "the rule 100 from 10.88.0.11 to table 7",
            "the route to default in table 7",
            "the blackhole route to 10.0.0.0/8",
        ]
    );
}

#[test]
fn going_back_beside_a_manager_keeps_the_uplink_of_ifupdown_in_its_fixed_form() {
    let (main, cloud) = ("source /etc/network/interfaces.d/*\n", "/etc/network/interfaces.d/50-cloud-init");
    for is_of_ifupdown in [true, false] {
        let fake = leased();
        fake.write(FILE, main);
        fake.write(cloud, if is_of_ifupdown { "auto eth0\niface eth0 inet dhcp\n" } else { "" });
        fake.on(|_, cmd| {
            cmd.line().contains("unmask").then(|| Ok(host::Output { code: Some(0), ..Default::default() }))
        });
        let (node, mut record) = (fake.node(), Record::default());
        let mut adoption = Adoption::look(&node, "10.88.0.11".parse().unwrap()).unwrap();
        adoption.managers.push("systemd-networkd");
        adoption.write(&node, &mut record).unwrap();
        adoption::go_back(&node, &record).unwrap();
        let text = fake.machine().read(FILE);
        assert_eq!(text.contains("address 10.88.0.11/24\n\tgateway 10.88.0.1"), is_of_ifupdown, "{text}");
        assert!(text.starts_with(main) && fake.machine().read(adoption::FAILED) == adoption.text);
    }
}

#[test]
fn a_vlan_whose_name_says_another_card_is_named_and_not_written() {
    let vlan = |name: &str, id: u16| {
        json!({"ifname": name, "link_type": "ether", "mtu": 1500, "link": "eno2", "linkinfo": {"info_kind": "vlan", "info_data": {"id": id}},
            "addr_info": [{"local": format!("10.{id}.0.11"), "prefixlen": 24}]})
    };
    let fake = machine(json!([vlan("eno2.88", 88), vlan("vlan.101", 101)]));
    fake.on(|_, cmd| {
        let is_special = cmd.line().ends_with(" rule") || cmd.line().ends_with("table all");
        is_special.then(|| Ok(host::Output { code: Some(0), ..Default::default() }))
    });
    let mut adoption = Adoption::look(&fake.node(), "10.88.0.11".parse().unwrap()).unwrap();
    adoption.managers.push("systemd-networkd");
    assert!(adoption.text.contains("iface eno2.88") && !adoption.text.contains("vlan.101"));
    assert_eq!(adoption.left_behind(&fake.node()).unwrap()[0], "vlan.101");
}

#[test]
fn a_static_file_stays_byte_for_byte() {
    let fake = leased();
    let text = "# mine\nauto lo\niface lo inet loopback\nallow-hotplug eth0\niface eth0 inet static\n  address 10.88.0.11/24\n  mtu 1450\n";
    fake.write(FILE, text);
    assert_eq!(adopted(&fake), text);
}

#[test]
fn a_vlan_on_a_bond_is_read_from_the_kernel_and_docker_s_links_are_not() {
    let link = |name: &str, master: Option<&str>, info: serde_json::Value, address: Option<&str>| {
        json!({"ifname": name, "link_type": "ether", "address": "52:54:00:00:00:01", "mtu": 1500, "master": master, "link": "bond0",
            "linkinfo": info, "addr_info": Vec::from_iter(address.map(|local| json!({"local": local, "prefixlen": 24})))})
    };
    let lacp = json!({"mode": "802.3ad", "ad_lacp_rate": "fast", "xmit_hash_policy": "layer3+4"});
    let fake = machine(json!([
        link("public", None, json!({"info_kind": "vlan", "info_data": {"id": 20}}), Some("10.88.0.11")),
        link("bond0", None, json!({"info_kind": "bond", "info_data": lacp}), None),
        link("eno1", Some("bond0"), json!({"info_slave_kind": "bond"}), None),
        link("eno2", None, json!(null), None),
        link("docker0", None, json!({"info_kind": "bridge"}), Some("172.17.0.1")),
        link("veth7", Some("docker0"), json!({"info_kind": "veth"}), None),
    ]));
    std::fs::remove_file(fake.path(FILE)).ok();
    assert_eq!(
        adopted(&fake),
        "auto lo\niface lo inet loopback\n\nauto eno1\niface eno1 inet manual\n\nauto bond0\niface bond0 inet manual\nbond-slaves \
         eno1\nbond-miimon 100\nbond-mode 802.3ad\nbond-xmit-hash-policy layer3+4\nbond-lacp-rate fast\n\nauto public\niface public \
         inet static\naddress 10.88.0.11/24\ngateway 10.88.0.1\nvlan-id 20\nvlan-raw-device bond0\npost-up ip route replace \
         192.0.2.9/32 via 10.88.0.3 dev public # sddc.pve\n\nsource /etc/network/interfaces.d/*\n"
    );
}
