//! Tests completing published answer files with inventory settings. The files come from public repositories (2024 to
//! 2026), with names and passwords replaced.

use super::*;

const ZONE_TAB_SAMPLE: &str =
    "US\t+1\tAmerica/New_York\nFR\t+1\tEurope/Paris\nPL\t+1\tEurope/Warsaw\nJP\t+1\tAsia/Tokyo\n";
const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA admin";

fn node(file: &str) -> DesiredNode {
    DesiredNode {
        name: "node1".into(),
        address: "10.10.1.21".into(),
        mac: Some("52:54:00:12:00:01".into()),
        answer: Some(file.into()),
        ssh_keys: vec![KEY.into()],
        ..DesiredNode::default()
    }
}

fn build_answer(
    node: &DesiredNode,
    is_medium_public: bool,
) -> Result<(AnswerFile, toml::Table), Vec<String>> {
    let report = ReportTarget {
        server: "10.10.1.10:8443".into(),
        fingerprint: Fingerprint([7; 32]),
        token: "t".into(),
        supports_token: true,
        is_medium_public,
    };
    let generated = node.answer(&host::Node::real(), &report, &Locales::parse(ZONE_TAB_SAMPLE))?;
    let table = generated.text.expose_secret().parse().unwrap();
    Ok((generated, table))
}

#[test]
fn published_answer_file_is_accepted_without_edits() {
    let file = "[global]\nkeyboard = \"pl\"\ncountry = \"pl\"\nfqdn = \"pve.example.com\"\nmailto = \"a@example.com\"\n\
                timezone = \"Europe/Warsaw\"\nroot_password = \"Długie hasło\"\nreboot_mode = \"power-off\"\n\
                subscription-key = \"pve2c-0123456789\"\n[network]\nsource = \"from-dhcp\"\ninterface-name-pinning.enabled = true\n\
                [disk-setup]\nfilesystem = \"xfs\"\nlvm.swapsize = 0\nlvm.maxvz = 0.5\ndisk_list = ['/dev/vda']\n\
                [first-boot]\nsource = \"from-iso\"\nordering = \"fully-up\"\n[post-installation-webhook]\nurl = \"https://example.com\"\n";
    let (generated, table) = build_answer(&node(file), false).unwrap();
    assert!(generated.uses_dhcp && generated.warnings.len() == 2, "{:?}", generated.warnings);
    let global = table["global"].as_table().unwrap();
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
    assert_eq!(table["disk-setup"]["disk-list"][0].as_str(), Some("vda"));
    assert_eq!(table["disk-setup"]["lvm"]["swapsize"].as_integer(), Some(0));
    assert_eq!(
        table["post-installation-webhook"]["url"].as_str(),
        Some("https://10.10.1.10:8443/installed/node1")
    );
    assert_eq!(table["network"]["source"].as_str(), Some("from-dhcp"));
}

#[test]
fn inventory_takes_precedence_over_the_answer_file() {
    let file = "[global]\nkeyboard = \"fr\"\nfqdn = {source = \"from-dhcp\", domain = \"example.com\"}\nmailto = \"a@example.com\"\n\
                root-password = \"12345678\"\nroot-ssh-keys = [\"\"]\n[network]\nsource = \"from-answer\"\ncidr = \"10.10.1.7/16\"\n\
                dns = \"10.10.1.1\"\ngateway = \"10.10.1.1\"\nfilter.ID_NET_NAME = \"en*\"\n[disk-setup]\nfilesystem = \"zfs\"\n\
                disk-list = [\"sda\"]\n";
    let desired = DesiredNode {
        keyboard: Some("en-us".into()),
        disks: serde_json::json!(["ID_SERIAL_SHORT=S1", "ID_SERIAL_SHORT=S2"]),
        password: Some("From the vault".into()),
        ..node(file)
    };
    let (generated, table) = build_answer(&desired, false).unwrap();
    assert!(!generated.uses_dhcp);
    assert_eq!(table["global"]["keyboard"].as_str(), Some("en-us"));
    assert_eq!(table["global"]["root-password"].as_str(), Some("From the vault"));
    assert_eq!(table["network"]["cidr"].as_str(), Some("10.10.1.21/16"));
    assert_eq!(table["network"]["filter"]["ID_NET_NAME_MAC"].as_str(), Some("*525400120001"));
    let disks = table["disk-setup"].as_table().unwrap();
    assert!(!disks.contains_key("disk-list") && disks["filter"]["ID_SERIAL"].as_str() == Some("*S2"));
    assert_eq!(disks["zfs"]["raid"].as_str(), Some("raid1"));
}

#[test]
fn all_missing_settings_are_reported_together_without_secrets() {
    let problems_of = |node: &DesiredNode, is_medium_public: bool| {
        build_answer(node, is_medium_public).err().unwrap_or_default().join("\n")
    };
    let unconfigured = DesiredNode { answer: None, ssh_keys: Vec::new(), ..node("") };
    let message = problems_of(&unconfigured, false);
    for fragment in [
        "pve_install_domain",
        "pve_install_mail",
        "pve_install_disks",
        "pve_install_password",
        "pve_install_ssh_keys",
    ] {
        assert!(message.contains(fragment), "{fragment}: {message}");
    }
    let file = "[global]\nfqdn = \"a.example.com\"\nmailto = \"a@example.com\"\nroot-password = \"{{ Secret12 }}\"\n\
                [disk-setup]\ndisk-list = [\"sda\"]\n";
    let message = problems_of(&node(file), false);
    assert!(message.contains("placeholder") && !message.contains("Secret12"), "{message}");
    // Anyone who can read the medium could obtain the password too.
    assert!(problems_of(&node(&file.replace(['{', '}'], "")), true).contains("set pve_install_password"));
    let with_placeholder_uuid =
        DesiredNode { mac: None, serial: Some("03000200-0400-0500-0006-000700080009".into()), ..node(file) };
    assert!(problems_of(&with_placeholder_uuid, false).contains("set pve_install_mac instead"));
}
