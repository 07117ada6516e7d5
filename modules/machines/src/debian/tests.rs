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
        "auto lo\niface lo inet loopback\n\nauto eth0\niface eth0 inet static\naddress 10.88.0.11/24\ngateway 10.88.0.1\nmtu \
         1450\npost-up ip route replace 192.0.2.9/32 via 10.88.0.3 dev eth0 # sddc.pve\npost-up true\n\nsource /etc/network/interfaces.d/*\n"
    );
    assert_eq!(fake.machine().read(cloud), "iface wg0 inet manual\n\n");
}

#[test]
fn a_static_file_stays_byte_for_byte() {
    let fake = leased();
    let text = "# mine\nauto lo\niface lo inet loopback\nallow-hotplug eth0\niface eth0 inet static\n  address 10.88.0.11/24\n";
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
