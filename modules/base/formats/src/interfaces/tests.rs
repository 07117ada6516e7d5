//! Tests with interfaces files as written by Proxmox VE, hosting providers and administrators.

use fake::golden;

use super::*;

fn body(text: &str) -> String {
    Interfaces::parse(text).unwrap().body()
}

#[test]
fn files_written_by_proxmox_ve_round_trip() {
    for case in ["70-network/bond-and-vlans", "70-network/losses"] {
        let text = golden::stdout(case);
        assert_eq!(Interfaces::parse(&text).unwrap().to_string(), text, "{case}");
    }
}

#[test]
fn hosting_provider_file_keeps_its_netmasks_and_custom_lines() {
    let text = "### by the installer\nsource /etc/network/interfaces.d/*\n\nauto lo\niface lo inet loopback\niface lo inet6 \
                loopback\n\nallow-hotplug eno1\niface eno1 inet static\n  address 192.0.2.70\n  netmask 255.255.255.192\n  \
                gateway 192.0.2.65\n\n  up route add -net 192.0.2.64/26 gw 192.0.2.65 dev eno1\n\niface eno1 inet6 static\n  \
                address 2001:db8::2\n  netmask 64\n  gateway fe80::1\n";
    let written = "source /etc/network/interfaces.d/*\n\nauto lo\niface lo inet loopback\n\niface lo inet6 loopback\n\nauto \
                   eno1\niface eno1 inet static\n\taddress 192.0.2.70/26\n\tgateway 192.0.2.65\n\tup route add -net \
                   192.0.2.64/26 gw 192.0.2.65 dev eno1\n\niface eno1 inet6 static\n\taddress 2001:db8::2/64\n\tgateway fe80::1\n\n";
    assert_eq!(body(text), written);
    assert_eq!(body(&format!("\u{feff}{}", text.replace('\n', "\r\n"))), written);
}

#[test]
fn additional_addresses_and_routes_become_post_up_lines() {
    let text = "iface eno1\n address 10.0.0.1/24\n address fd00::1/64\niface eno1 inet static\n address 10.0.0.2\n post-up ip \
                route replace 10.9.0.0/16 via 10.1.0.1 dev eno1 # sddc.pve\n";
    let written = "iface eno1 inet static\n\taddress 10.0.0.1/24\n\tpost-up ip address replace 10.0.0.2/32 dev eno1\n\tpost-up \
                   ip route replace 10.9.0.0/16 via 10.1.0.1 dev eno1 onlink # sddc.pve\n\niface eno1 inet6 static\n\taddress fd00::1/64\n\n";
    assert_eq!((body(text), body(written)), (written.to_owned(), written.to_owned()));
}

#[test]
fn legacy_option_names_and_disabled_flags_are_normalised() {
    let text = "iface bond0 inet manual\n slaves eno2 eno1\n bond_mode 4\niface vmbr0 inet manual\n bridge_ports bond0\n \
                bridge-vlan-aware no\n";
    assert_eq!(
        body(text),
        "iface bond0 inet manual\n\tbond-slaves eno1 eno2\n\tbond-miimon 100\n\tbond-mode 802.3ad\n\niface vmbr0 inet \
         manual\n\tbridge-ports bond0\n\tbridge-stp off\n\tbridge-fd 0\n\n"
    );
}

#[test]
fn aliases_of_ifupdown2_are_recognised() {
    let text = |slaves: &str, vids: &str| {
        format!(
            "iface bond0 inet manual\n {slaves} eno1\niface vmbr0 inet manual\n bridge-ports bond0\n \
             bridge-vlan-aware yes\n {vids} 10 20\n"
        )
    };
    assert_eq!(body(&text("bond-ports", "bridge-trunk")), body(&text("bond-slaves", "bridge-vids")));
}

#[test]
fn invalid_address_is_an_error() {
    let error = Interfaces::parse("iface eno1 inet static\n address ${mine}\n").unwrap_err();
    assert_eq!(error.to_string(), "cannot parse \"address ${mine}\" in the definition of eno1");
}

fn edited(text: &str, change: impl Fn(&mut Interfaces)) -> anyhow::Result<String> {
    let before = Interfaces::parse(text)?;
    let mut after = before.clone();
    change(&mut after);
    edit(text, &after, &before.differing(&after))
}

#[test]
fn edit_changes_only_the_lines_that_differ() {
    let text = "# mine\nauto lo eno1 old\niface eno1 inet static\n  address 192.0.2.70\n  netmask 255.255.255.192\n  \
                up true \\\n    || false\n\n  # off\n  up date\n\niface old inet manual\n#gone\n\niface eno1 inet6 static\n  \
                address 2001:db8::2/64\n\n# the rest\nsource more";
    let written = edited(text, |file| {
        file.by_name.remove("old");
        let interface = file.entry("eno1");
        interface.addresses =
            [vec!["192.0.2.71/26".parse().unwrap(), "192.0.2.9/32".parse().unwrap()], Vec::new()];
        interface.settings.insert(MTU, "1400".to_owned());
        file.entry("eno2").is_auto = true;
    });
    assert_eq!(
        written.unwrap(),
        "# mine\nauto lo eno1\niface eno1 inet static\n  address 192.0.2.71/26\n  mtu 1400\n  post-up ip address replace \
         192.0.2.9/32 dev eno1\n  up true \\\n    || false\n\n  # off\n  up date\n\nauto eno2\niface eno2 inet manual\n\n\
         # the rest\nsource more"
    );
}

#[test]
fn netmasks_move_into_the_address_lines_when_their_positions_would_shift() {
    let ipv6 = "iface vmbr0 inet6 static\n\taddress FD00::1 # mine\n\tnetmask 64\n";
    let both = format!("iface vmbr0 inet static\n\taddress 10.0.0.1\n\tnetmask 255.255.255.0\n\n{ipv6}");
    let with = |text: &str, addresses: &[&str]| {
        let addresses: Vec<_> = addresses.iter().map(|address| address.parse().unwrap()).collect();
        edited(text, |file| file.entry("vmbr0").addresses[0] = addresses.clone()).unwrap()
    };
    let moved = "iface vmbr0 inet static\n\taddress 10.0.0.2/24\n\niface vmbr0 inet6 static\n\taddress FD00::1/64 # mine\n";
    assert_eq!(with(&both, &["10.0.0.2/24"]), moved);
    assert_eq!(with(&format!("iface vmbr0 inet manual\n\n{ipv6}"), &["10.0.0.2/24"]), moved);
    assert!(!with(&both, &[]).contains("netmask"));
    assert_eq!(with(&both, &["10.0.0.1/24", "10.0.0.2/24"]).matches("netmask").count(), 2);
}

#[test]
fn file_with_a_template_or_range_is_not_edited() {
    for text in ["%for id in range(9):\niface v${id}\n%endfor\n", "iface eno[1-4] inet manual\n"] {
        let error = edited(text, |file| file.entry("eno2").is_auto = true).unwrap_err();
        assert!(error.to_string().ends_with("is not supported: replace it with explicit stanzas"), "{error}");
    }
}

#[test]
fn each_address_uses_its_own_netmask() {
    let file = Interfaces::parse(
        "iface a\n address 10.0.0.1\n netmask 8\n address 10.1.0.1 # two\n netmask 255.255.0.0\n",
    );
    assert_eq!(format!("{:?}", file.unwrap().by_name["a"].addresses[0]), "[10.0.0.1/8, 10.1.0.1/16]");
}
