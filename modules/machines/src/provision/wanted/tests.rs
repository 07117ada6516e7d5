//! Answer files as people have published them (public repositories, 2024 to 2026; names and passwords are others), completed by an inventory.

use super::*;

const PLACES: &str =
    "US\t+1\tAmerica/New_York\nFR\t+1\tEurope/Paris\nPL\t+1\tEurope/Warsaw\nJP\t+1\tAsia/Tokyo\n";
const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA admin";

fn node(file: &str) -> Wanted {
    Wanted {
        name: "node1".into(),
        address: "10.10.1.21".into(),
        mac: Some("52:54:00:12:00:01".into()),
        answer: Some(file.into()),
        ssh_keys: vec![KEY.into()],
        ..Wanted::default()
    }
}

fn made(node: &Wanted, is_open: bool) -> Result<(Made, toml::Table), Vec<String>> {
    let report = Report {
        server: "10.10.1.10:8443".into(),
        fingerprint: Fingerprint([7; 32]),
        token: "t".into(),
        is_token_known: true,
        is_open,
    };
    let made = node.answer(&report, &Places::parse(PLACES))?;
    let text = made.text.expose_secret().parse().unwrap();
    Ok((made, text))
}

#[test]
fn a_published_file_is_taken_as_it_is() {
    let file = "[global]\nkeyboard = \"pl\"\ncountry = \"pl\"\nfqdn = \"pve.example.com\"\nmailto = \"a@example.com\"\n\
                timezone = \"Europe/Warsaw\"\nroot_password = \"Długie hasło\"\nreboot_mode = \"power-off\"\n\
                subscription-key = \"pve2c-0123456789\"\n[network]\nsource = \"from-dhcp\"\ninterface-name-pinning.enabled = true\n\
                [disk-setup]\nfilesystem = \"xfs\"\nlvm.swapsize = 0\nlvm.maxvz = 0.5\ndisk_list = ['/dev/vda']\n\
                [first-boot]\nsource = \"from-iso\"\nordering = \"fully-up\"\n[post-installation-webhook]\nurl = \"https://example.com\"\n";
    let (made, text) = made(&node(file), false).unwrap();
    assert!(made.is_by_dhcp && made.remarks.len() == 2, "{:?}", made.remarks);
    let global = text["global"].as_table().unwrap();
    for (key, value) in [
        ("keyboard", "pl"),
        ("timezone", "Europe/Warsaw"),
        ("fqdn", "node1.example.com"),
        ("root-password", "Długie hasło"),
        ("reboot-mode", "power-off"),
    ] {
        assert_eq!(global[key].as_str(), Some(value), "{key}");
    }
    assert_eq!(global["root-ssh-keys"][0].as_str(), Some(KEY));
    assert_eq!(text["disk-setup"]["disk-list"][0].as_str(), Some("vda"));
    assert_eq!(text["disk-setup"]["lvm"]["swapsize"].as_integer(), Some(0));
    assert_eq!(
        text["post-installation-webhook"]["url"].as_str(),
        Some("https://10.10.1.10:8443/installed/node1")
    );
    assert_eq!(text["network"]["source"].as_str(), Some("from-dhcp"));
}

#[test]
fn what_the_inventory_says_goes_before_the_file() {
    let file = "[global]\nkeyboard = \"fr\"\nfqdn = {source = \"from-dhcp\", domain = \"example.com\"}\nmailto = \"a@example.com\"\n\
                root-password = \"12345678\"\nroot-ssh-keys = [\"\"]\n[network]\nsource = \"from-answer\"\ncidr = \"10.10.1.7/16\"\n\
                dns = \"10.10.1.1\"\ngateway = \"10.10.1.1\"\nfilter.ID_NET_NAME = \"en*\"\n[disk-setup]\nfilesystem = \"zfs\"\n\
                disk-list = [\"sda\"]\n";
    let wanted = Wanted {
        keyboard: Some("en-us".into()),
        disks: serde_json::json!(["ID_SERIAL_SHORT=S1", "ID_SERIAL_SHORT=S2"]),
        password: Some("From the vault".into()),
        ..node(file)
    };
    let (made, text) = made(&wanted, false).unwrap();
    assert!(!made.is_by_dhcp);
    assert_eq!(text["global"]["keyboard"].as_str(), Some("en-us"));
    assert_eq!(text["global"]["root-password"].as_str(), Some("From the vault"));
    assert_eq!(text["network"]["cidr"].as_str(), Some("10.10.1.21/16"));
    assert_eq!(text["network"]["filter"]["ID_NET_NAME_MAC"].as_str(), Some("*525400120001"));
    let disks = text["disk-setup"].as_table().unwrap();
    assert!(!disks.contains_key("disk-list") && disks["filter"]["ID_SERIAL"].as_str() == Some("*S2"));
    assert_eq!(disks["zfs"]["raid"].as_str(), Some("raid1"));
}

#[test]
fn what_is_left_out_is_reported_at_once_and_no_secret_with_it() {
    let refused = |node: &Wanted, is_open: bool| made(node, is_open).err().unwrap_or_default().join("\n");
    let bare = Wanted { answer: None, ssh_keys: Vec::new(), ..node("") };
    let message = refused(&bare, false);
    for word in [
        "pve_install_domain",
        "pve_install_mail",
        "pve_install_disks",
        "pve_install_password",
        "pve_install_ssh_keys",
    ] {
        assert!(message.contains(word), "{word}: {message}");
    }
    let file = "[global]\nfqdn = \"a.example.com\"\nmailto = \"a@example.com\"\nroot-password = \"{{ Secret12 }}\"\n\
                [disk-setup]\ndisk-list = [\"sda\"]\n";
    let message = refused(&node(file), false);
    assert!(message.contains("placeholder") && !message.contains("Secret12"), "{message}");
    // Whoever reads the medium could read the password, too.
    assert!(refused(&node(&file.replace(['{', '}'], "")), true).contains("set pve_install_password"));
    let uuid =
        Wanted { mac: None, serial: Some("03000200-0400-0500-0006-000700080009".into()), ..node(file) };
    assert!(refused(&uuid, false).contains("set pve_install_mac instead"));
}
