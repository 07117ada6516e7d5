//! Files as Proxmox VE, hosters and people write them.

use fake::golden;

use super::*;

fn body(text: &str) -> String {
    Interfaces::parse(text).unwrap().body()
}

#[test]
fn what_proxmox_ve_wrote_is_written_the_same() {
    for case in ["70-network/bond-and-vlans", "70-network/losses"] {
        let text = golden::stdout(case);
        assert_eq!(Interfaces::parse(&text).unwrap().to_string(), text, "{case}");
    }
}

#[test]
fn a_hoster_s_file_keeps_its_masks_and_lines() {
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
fn further_addresses_and_routes_become_lines_that_proxmox_ve_keeps() {
    let text = "iface eno1\n address 10.0.0.1/24\n address fd00::1/64\niface eno1 inet static\n address 10.0.0.2\n post-up ip \
                route replace 10.9.0.0/16 via 10.1.0.1 dev eno1\n";
    let written = "iface eno1 inet static\n\taddress 10.0.0.1/24\n\tpost-up ip address replace 10.0.0.2/32 dev eno1\n\tpost-up \
                   ip route replace 10.9.0.0/16 via 10.1.0.1 dev eno1 onlink\n\niface eno1 inet6 static\n\taddress fd00::1/64\n\n";
    assert_eq!((body(text), body(written)), (written.to_owned(), written.to_owned()));
}

#[test]
fn old_spellings_are_understood_and_no_is_no() {
    let text = "iface bond0 inet manual\n slaves eno2 eno1\n bond_mode 4\niface vmbr0 inet manual\n bridge_ports bond0\n \
                bridge-vlan-aware no\n";
    assert_eq!(
        body(text),
        "iface bond0 inet manual\n\tbond-slaves eno1 eno2\n\tbond-miimon 100\n\tbond-mode 802.3ad\n\niface vmbr0 inet \
         manual\n\tbridge-ports bond0\n\tbridge-stp off\n\tbridge-fd 0\n\n"
    );
}

#[test]
fn an_address_that_is_not_understood_is_an_error() {
    let error = Interfaces::parse("iface eno1 inet static\n address ${mine}\n").unwrap_err();
    assert_eq!(error.to_string(), "\"address ${mine}\" of eno1 is not understood");
}
