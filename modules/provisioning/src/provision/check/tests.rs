//! Tests the validation of answer files. `tests/answers` contains files that were also checked with Proxmox VE's own
//! validator.

use super::super::draft::Draft;
use super::disks::is_kernel_disk_name;
use super::*;

const ZONE_TAB_SAMPLE: &str =
    "# zone.tab\nAT\t+4813+01620\tEurope/Vienna\nUS\t+404251-0740023\tAmerica/New_York\tEastern\n";

/// Parses one of the files that were checked with Proxmox VE's validator.
fn answer(name: &str) -> Result<Answer, Vec<String>> {
    let path = format!("{}/tests/answers/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    Draft::parse(&std::fs::read_to_string(&path).unwrap()).map_err(|problem| vec![problem])?.to_answer()
}

fn problems_in(name: &str) -> Vec<String> {
    answer(name)
        .map_or_else(|problems| problems, |answer| validate(&answer, None, &Locales::parse(ZONE_TAB_SAMPLE)))
}

#[test]
fn working_files_that_the_validator_accepts_are_accepted() {
    for name in ["good", "btrfs-raid1", "ipv6", "upper-name", "lvm-options", "snake"] {
        assert_eq!(problems_in(name), [""; 0], "{name}");
    }
}

#[test]
fn files_that_the_validator_rejects_are_rejected() {
    for (name, fragment) in [
        ("bad-mail", "\"admin\" is not valid"),
        ("country", "\"xx\" is not valid"),
        ("dns-missing", "set pve_install_dns"),
        ("ext4-two-disks", "ext4 supports only one disk"),
        ("keyboard-unknown", "use one of de, de-ch"),
        ("long-name", "1 to 63 letters"),
        ("no-mail", "set pve_install_mail"),
        ("raid1-one-disk", "needs at least 2 disks, but the selection has 1"),
        ("raid10", "needs at least 4 disks"),
        ("short", "has no domain"),
        ("shortpw", "8 characters"),
        ("timezone-unknown", "\"Europe/Wien\""),
        ("underscore-name", "letters, digits and hyphens"),
        ("unknown-section", "does not support section \"cluster\""),
    ] {
        let problems = problems_in(name);
        assert!(problems.len() == 1 && problems[0].contains(fragment), "{name}: {problems:?}");
    }
}

#[test]
fn broken_files_that_the_validator_accepts_are_rejected() {
    for (name, fragment) in [
        ("bad-fingerprint", "not a SHA-256 certificate fingerprint"),
        ("bad-hash", "create one with `openssl passwd -6`"),
        ("gateway-outside", "outside the node's network 192.0.2.0/24"),
        ("http-webhook", "over HTTPS"),
        ("nofilter", "no NIC"),
        ("nomask", "use the form \"10.10.1.21/24\""),
    ] {
        let problems = problems_in(name);
        assert!(problems.len() == 1 && problems[0].contains(fragment), "{name}: {problems:?}");
    }
}

#[test]
fn link_local_gateway_is_valid_in_any_ipv6_network() {
    for (cidr, gateway, count) in [
        ("2001:db8::11/64", "fe80::1", 0),
        ("2001:db8::11/64", "2001:db9::1", 1),
        ("192.0.2.11/24", "fe80::1", 1),
    ] {
        let mut network = answer("gateway-outside").unwrap().network;
        (network.cidr, network.gateway) = (Some(cidr.to_owned()), Some(gateway.to_owned()));
        let mut problems = Vec::new();
        network::validate(&network, &mut problems);
        assert_eq!(problems.len(), count, "{cidr} {gateway}: {problems:?}");
    }
}

#[test]
fn only_complete_kernel_names_of_whole_disks_are_accepted() {
    for name in ["sda", "sdaa", "vdb", "nvme0n1", "mmcblk0"] {
        assert!(is_kernel_disk_name(name), "{name}");
    }
    for name in ["", "a", "da", "sda1", "sd", "nvme0", "nvme0n1p1", "/dev/sda", "sdA", "me0n1"] {
        assert!(!is_kernel_disk_name(name), "{name}");
    }
}

#[test]
fn unreliable_disk_selection_causes_a_warning() {
    let evaluate = |setup: &str| {
        let mut draft =
            Draft::parse(&format!("[disk-setup]\nfilesystem = \"zfs\"\nzfs.raid = \"raid0\"\n{setup}"))
                .unwrap();
        for key in ["keyboard", "country", "fqdn", "timezone"] {
            draft.set("global", key, "x");
        }
        draft.set("network", "source", "from-dhcp");
        let mut problems = Vec::new();
        let answer = draft.to_answer().unwrap();
        disks::validate(&answer.disk_setup, None, &mut problems);
        (problems, selection_warning(&answer.disk_setup, None))
    };
    for setup in [
        "filter.ID_SERIAL_SHORT = \"S4XX01\"",
        "filter.ID_MODEL = \"BOSS[-_]S[!]x]\"",
        "filter.ID_PATH = \"pci-0000:00:17.0-ata-[12]\"",
    ] {
        assert_eq!(evaluate(setup), (Vec::new(), None), "{setup}");
    }
    for setup in [
        "disk-list = [\"sda\"]",
        "filter.DEVNAME = \"/dev/nvme*\"",
        "filter.ID_MODEL = \"*\"",
        "filter = {ID_MODEL = \"SSD\", ID_SERIAL = \"S1\"}",
        "filter = {ID_MODEL = \"SSD\", ID_SERIAL = \"S1\"}\nfilter-match = \"all\"",
    ] {
        let (problems, warning) = evaluate(setup);
        assert!(
            problems.is_empty() && warning.is_some_and(|text| text.contains("ID_SERIAL_SHORT=")),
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
        assert_eq!(evaluate(setup).0.len(), 1, "{setup}");
    }
}

#[test]
fn password_hash_is_distinguished_from_a_password() {
    let hash = "a".repeat(86);
    for valid in [
        format!("$6$salt${hash}"),
        format!("$6$rounds=5000$salt${hash}"),
        format!("$y$j9T$F5Jx5fExrKuPp53xLKQ..1${}", &hash[..43]),
        format!("$2b$12${}", &hash[..53]),
    ] {
        assert!(is_password_hash(&valid), "{valid}");
    }
    for invalid in ["", "Secret123!", "$6$salt$short", "$1$salt$abcdefghijklmnopqrstuv", "!", "*", "$6$"] {
        assert!(!is_password_hash(invalid), "{invalid}");
    }
    assert!(!is_password_hash(&format!("$6$salt${hash}\nx")));
}
