//! Answers that work and answers that don't; `tests/answers` has the files that Proxmox VE's own validator was asked about.

use super::super::draft::Draft;
use super::disks::is_disk;
use super::*;

const PLACES: &str =
    "# zone.tab\nAT\t+4813+01620\tEurope/Vienna\nUS\t+404251-0740023\tAmerica/New_York\tEastern\n";

/// One of the files that Proxmox VE's validator was asked about.
fn answer(name: &str) -> Result<Answer, Vec<String>> {
    let path = format!("{}/tests/answers/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    Draft::read(&std::fs::read_to_string(&path).unwrap()).map_err(|fault| vec![fault])?.answer()
}

fn verdict(name: &str) -> Vec<String> {
    answer(name).map_or_else(|faults| faults, |answer| faults(&answer, None, &Places::parse(PLACES)))
}

#[test]
fn what_the_validator_accepts_and_works_is_accepted() {
    for name in ["good", "btrfs-raid1", "ipv6", "upper-name", "lvm-options", "snake"] {
        assert_eq!(verdict(name), [""; 0], "{name}");
    }
}

#[test]
fn what_the_validator_refuses_is_refused() {
    for (name, word) in [
        ("bad-mail", "\"admin\" is not valid"),
        ("country", "\"xx\" is not valid"),
        ("dns-missing", "set pve_install_dns"),
        ("ext4-two-disks", "ext4 takes one disk"),
        ("keyboard-unknown", "use one of de, de-ch"),
        ("long-name", "1 to 63 letters"),
        ("no-mail", "set pve_install_mail"),
        ("raid1-one-disk", "needs 2 disks, and 1"),
        ("raid10", "needs 4 disks"),
        ("short", "has no domain"),
        ("shortpw", "8 characters"),
        ("timezone-unknown", "\"Europe/Wien\""),
        ("underscore-name", "letters, digits and hyphens"),
        ("unknown-section", "does not know section \"cluster\""),
    ] {
        let found = verdict(name);
        assert!(found.len() == 1 && found[0].contains(word), "{name}: {found:?}");
    }
}

#[test]
fn what_the_validator_accepts_and_can_not_work_is_refused() {
    for (name, word) in [
        ("bad-fingerprint", "not SHA-256 of a certificate"),
        ("bad-hash", "make one with `openssl passwd -6`"),
        ("gateway-outside", "outside of the node's network 192.0.2.0/24"),
        ("http-webhook", "over https"),
        ("nofilter", "no network card"),
        ("nomask", "write it as in \"10.10.1.21/24\""),
    ] {
        let found = verdict(name);
        assert!(found.len() == 1 && found[0].contains(word), "{name}: {found:?}");
    }
}

#[test]
fn a_link_local_gateway_is_one_of_any_ipv6_network() {
    for (cidr, gateway, count) in [
        ("2001:db8::11/64", "fe80::1", 0),
        ("2001:db8::11/64", "2001:db9::1", 1),
        ("192.0.2.11/24", "fe80::1", 1),
    ] {
        let mut network = answer("gateway-outside").unwrap().network;
        (network.cidr, network.gateway) = (Some(cidr.to_owned()), Some(gateway.to_owned()));
        let mut faults = Vec::new();
        network::faults(&network, &mut faults);
        assert_eq!(faults.len(), count, "{cidr} {gateway}: {faults:?}");
    }
}

#[test]
fn a_disk_is_meant_by_its_whole_name_or_one_property_that_identifies_it() {
    for name in ["sda", "sdaa", "vdb", "nvme0n1", "mmcblk0"] {
        assert!(is_disk(name), "{name}");
    }
    for name in ["", "a", "da", "sda1", "sd", "nvme0", "nvme0n1p1", "/dev/sda", "sdA", "me0n1"] {
        assert!(!is_disk(name), "{name}");
    }
}

#[test]
fn whoever_names_a_disk_that_may_be_another_is_warned() {
    let found = |setup: &str| {
        let mut draft =
            Draft::read(&format!("[disk-setup]\nfilesystem = \"zfs\"\nzfs.raid = \"raid0\"\n{setup}"))
                .unwrap();
        for key in ["keyboard", "country", "fqdn", "timezone"] {
            draft.set("global", key, "x");
        }
        draft.set("network", "source", "from-dhcp");
        let mut faults = Vec::new();
        let answer = draft.answer().unwrap();
        disks::faults(&answer.disk_setup, None, &mut faults);
        (faults, remark(&answer.disk_setup, None))
    };
    for setup in [
        "filter.ID_SERIAL_SHORT = \"S4XX01\"",
        "filter.ID_MODEL = \"BOSS[-_]S[!]x]\"",
        "filter.ID_PATH = \"pci-0000:00:17.0-ata-[12]\"",
    ] {
        assert_eq!(found(setup), (Vec::new(), None), "{setup}");
    }
    for setup in [
        "disk-list = [\"sda\"]",
        "filter.DEVNAME = \"/dev/nvme*\"",
        "filter.ID_MODEL = \"*\"",
        "filter = {ID_MODEL = \"SSD\", ID_SERIAL = \"S1\"}",
        "filter = {ID_MODEL = \"SSD\", ID_SERIAL = \"S1\"}\nfilter-match = \"all\"",
    ] {
        let (faults, remark) = found(setup);
        assert!(
            faults.is_empty() && remark.is_some_and(|remark_text| remark_text.contains("ID_SERIAL_SHORT=")),
            "{setup}"
        );
    }
    for setup in [
        "filter.id_serial = \"S1\"",
        "filter.ID_MODEL = \"x[\"",
        "disk-list = [\"sda\", \"sda\"]",
        "disk-list = [\"mmcblk0\"]",
        "filter.DEVNAME = \"/dev/mmcblk0\"",
        "",
    ] {
        assert_eq!(found(setup).0.len(), 1, "{setup}");
    }
}

#[test]
fn a_hash_is_distinguished_from_a_password() {
    let long = "a".repeat(86);
    for good in [
        format!("$6$salt${long}"),
        format!("$6$rounds=5000$salt${long}"),
        format!("$y$j9T$F5Jx5fExrKuPp53xLKQ..1${}", &long[..43]),
        format!("$2b$12${}", &long[..53]),
    ] {
        assert!(is_password_hash(&good), "{good}");
    }
    for bad in ["", "Secret123!", "$6$salt$short", "$1$salt$abcdefghijklmnopqrstuv", "!", "*", "$6$"] {
        assert!(!is_password_hash(bad), "{bad}");
    }
    assert!(!is_password_hash(&format!("$6$salt${long}\nx")));
}
