//! Detailed tests of individual checks. Each check must report the problem it targets with the right severity and a
//! remedy, and must pass otherwise.

use formats::facts::{Address, NodeFacts};

use super::*;

mod firewalls;
mod membership;

/// Returns a healthy node and a desired state that includes the facts of its peers.
pub(super) fn with_known_peers() -> (Fake, Requirements) {
    let (fake, mut requirements) = healthy();
    for node in &mut requirements.nodes[1..] {
        let peer = Fake::standalone(&node.name, &node.address);
        peer.write("/etc/machine-id", format!("{}\n", formats::certificate::digest(node.name.as_bytes())));
        node.info = Some(Box::new(gather(&peer.node(), TIMEOUT)));
    }
    (fake, requirements)
}

fn peer(requirements: &mut Requirements) -> &mut NodeFacts {
    requirements.nodes[1].info.as_mut().unwrap()
}

/// Breaks a node with known peers and asserts that only the check `id` reports a problem, with the given severity and
/// finding.
pub(super) fn assert_reports(
    break_node: impl FnOnce(&Fake, &mut Requirements),
    id: &str,
    severity: Severity,
    finding: &str,
) {
    assert_reports_for(Purpose::Join, break_node, id, severity, finding);
}

fn assert_reports_for(
    purpose: Purpose,
    break_node: impl FnOnce(&Fake, &mut Requirements),
    id: &str,
    severity: Severity,
    finding: &str,
) {
    let (fake, mut requirements) = with_known_peers();
    let before = check_for(&fake, &requirements, purpose);
    assert!(!before[id].is_unmet(), "{id} fails on a healthy node: {}", before[id].line());
    break_node(&fake, &mut requirements);
    let reports = check_for(&fake, &requirements, purpose);
    let unmet: Vec<&str> =
        reports.values().filter(|report| report.is_unmet()).map(|report| report.id.as_str()).collect();
    assert_eq!(unmet, [id], "{:?}", reports[id]);
    assert_eq!((reports[id].severity, reports[id].finding.as_str()), (severity, finding));
    assert!(!reports[id].hint.is_empty());
}

/// Prepares a node with known peers so that the check `id` applies, and asserts that it passes.
pub(super) fn assert_passes(prepare: impl FnOnce(&Fake, &mut Requirements), id: &str, purpose: Purpose) {
    let (fake, mut requirements) = with_known_peers();
    prepare(&fake, &mut requirements);
    let report = check_for(&fake, &requirements, purpose).remove(id).unwrap();
    assert_eq!(report.status, Status::Passed, "{}", report.line());
}

#[test]
fn read_only_and_full_disks_are_reported() {
    let read_only = |fake: &Fake, _: &mut Requirements| {
        fake.write(
            "/proc/self/mounts",
            "/dev/mapper/pve-root / ext4 ro,relatime 0 0\ntmpfs /run tmpfs ro 0 0\n",
        );
    };
    assert_reports(read_only, "disks-writable", Severity::Error, "mounted read-only: /");
    let with_free_space = |kib: u64| {
        move |fake: &Fake, _: &mut Requirements| {
            let text = format!(
                "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/sda1 9 9 {kib} 99% /var/log\n"
            );
            fake.answer("df --portability --block-size=1024 -- / /var/lib/pve-cluster /var/log", 0, &text);
        }
    };
    assert_reports(with_free_space(50 << 10), "disk-space", Severity::Error, "50 MiB left on /var/log");
    assert_reports(with_free_space(500 << 10), "disk-space", Severity::Warning, "500 MiB left on /var/log");
}

#[test]
fn package_and_repository_problems_are_reported() {
    let half_configured = |fake: &Fake, _: &mut Requirements| {
        let text = std::fs::read_to_string(fake.path("/var/lib/dpkg/status")).unwrap();
        fake.write(
            "/var/lib/dpkg/status",
            text + "Package: pve-firmware\nStatus: install ok half-configured\nVersion: 3\n",
        );
    };
    assert_reports(
        half_configured,
        "no-pending-upgrade",
        Severity::Error,
        "some packages are not fully configured: pve-firmware",
    );
    let newer_release = |fake: &Fake, _: &mut Requirements| {
        fake.write(
            "/etc/apt/sources.list",
            "deb [signed-by=/x] http://deb.example.org/debian forky-updates main\n",
        );
    };
    assert_reports(
        newer_release,
        "no-pending-upgrade",
        Severity::Warning,
        "the repositories are for Debian forky, but the node runs trixie",
    );
    let enterprise = |fake: &Fake, _: &mut Requirements| {
        fake.write(
            "/etc/apt/sources.list.d/e.list",
            "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n",
        );
    };
    let finding = "the enterprise repository is enabled, but APT cannot read it without a subscription";
    assert_reports(enterprise, "subscription", Severity::Warning, finding);
    assert_passes(
        |fake, requirements| {
            enterprise(fake, requirements);
            fake.write("/etc/subscription", "pve1c-0000000000\n");
        },
        "subscription",
        Purpose::Join,
    );
    let disabled_repository = |fake: &Fake, _: &mut Requirements| {
        let text = "Types: deb\nEnabled: no\nURIs: http://download.proxmox.com/debian/pve\nSuites: trixie\n";
        fake.write("/etc/apt/sources.list.d/pve.sources", text);
    };
    assert_reports(
        disabled_repository,
        "repositories",
        Severity::Info,
        "none of the 0 repositories provides Proxmox VE, so the node receives no updates",
    );
    let older_manager = |_: &Fake, requirements: &mut Requirements| {
        peer(requirements).version.as_mut().unwrap().manager = "9.0.3".into();
    };
    assert_reports(
        older_manager,
        "package-versions-match",
        Severity::Warning,
        "pve-manager is 9.1.10 on this node, but 9.0.3 on pve2",
    );
}

#[test]
fn missing_or_unreachable_time_sources_are_reported() {
    let unreachable = |fake: &Fake, _: &mut Requirements| {
        fake.answer("chronyc -c sources", 0, "^,?,ntp.example.org,0,6,0,4294967295,0.0,0.0,0.0\n");
    };
    assert_reports(
        unreachable,
        "time-source-reachable",
        Severity::Warning,
        "no time source responds: ntp.example.org",
    );
    let no_sources = |fake: &Fake, _: &mut Requirements| fake.answer("chronyc -c sources", 0, "");
    assert_reports(no_sources, "time-source-reachable", Severity::Warning, "chrony has no time source");
}

#[test]
fn clocks_are_compared_using_the_dates_in_api_responses() {
    // The fake node's clock reads 2026-11-22 15:00:00 UTC.
    let with_peer_date =
        |date: &'static str| move |fake: &Fake, _: &mut Requirements| fake.set_peer_date("10.88.0.12", date);
    assert_passes(with_peer_date("Sun, 22 Nov 2026 15:00:00 GMT"), "clock-agrees", Purpose::Join);
    let finding = "the clock is at least 9.0 s ahead of that of pve2";
    assert_reports(
        with_peer_date("Sun, 22 Nov 2026 14:59:50 GMT"),
        "clock-agrees",
        Severity::Warning,
        finding,
    );
    let finding = "the clock is at least 600.0 s behind that of pve2: tickets are rejected at an offset of 300 s or more";
    assert_reports(with_peer_date("Sun, 22 Nov 2026 15:10:00 GMT"), "clock-agrees", Severity::Error, finding);
}

#[test]
fn unstable_or_duplicate_identities_are_reported() {
    let renamed = |fake: &Fake, _: &mut Requirements| fake.write("/etc/hostname", "old\n");
    let finding = "the host name is \"pve1\", but /etc/hostname will change it to \"old\" at the next boot";
    assert_reports(renamed, "hostname-kept", Severity::Error, finding);
    let old_directory = |fake: &Fake, _: &mut Requirements| {
        std::fs::remove_file(fake.path("/etc/pve/local")).unwrap();
        std::os::unix::fs::symlink("nodes/old", fake.path("/etc/pve/local")).unwrap();
    };
    let finding = "/etc/pve/local points to the directory of \"old\", but the node is named \"pve1\"";
    assert_reports(old_directory, "local-directory-own", Severity::Error, finding);
    let cloned_machine_id = |_: &Fake, requirements: &mut Requirements| {
        peer(requirements).machine_id = Some("0123456789abcdef0123456789abcdef".into());
    };
    let finding = "pve2 has the same /etc/machine-id, so one node is a clone of the other";
    assert_reports(cloned_machine_id, "machine-id-unique", Severity::Error, finding);
    let shared_address = |_: &Fake, requirements: &mut Requirements| {
        peer(requirements).addresses.push(Address {
            interface: "eno2".into(),
            address: "10.88.0.11".into(),
            prefix: 24,
            mtu: None,
        });
    };
    assert_reports(
        shared_address,
        "addresses-unique",
        Severity::Error,
        "10.88.0.11 is also configured on eno2 of pve2",
    );
    let same_host_name = |_: &Fake, requirements: &mut Requirements| peer(requirements).node = "pve1".into();
    assert_reports(
        same_host_name,
        "addresses-unique",
        Severity::Error,
        "pve2 also has the host name \"pve1\"",
    );
    let other_key = |fake: &Fake, _: &mut Requirements| {
        fake.write(
            "/root/.ssh/known_hosts",
            "pve9 ssh-ed25519 AAAA\npve2,10.88.0.12 ssh-ed25519 AAAAother\n",
        );
    };
    let finding = "/root/.ssh/known_hosts contains a different ssh-ed25519 key for pve2";
    assert_reports(other_key, "known-hosts-agree", Severity::Warning, finding);
}

#[test]
fn sshd_settings_that_lock_root_out_are_reported() {
    let with_settings =
        |fake: &Fake, text: &'static str| fake_sshd(fake, move |_| format!("permitrootlogin yes\n{text}"));
    let root_login_disabled =
        |fake: &Fake, _: &mut Requirements| fake_sshd(fake, |_| "permitrootlogin no\n".to_owned());
    assert_reports(
        root_login_disabled,
        "sshd-lets-root-in",
        Severity::Warning,
        "sshd is configured with PermitRootLogin no",
    );
    for (text, setting) in [
        ("pubkeyauthentication no\n", "PubkeyAuthentication no"),
        ("allowusers admin\nallowusers ops@10.0.0.1\n", "AllowUsers admin ops"),
        ("denyusers root@10.0.0.1\n", "DenyUsers root"),
    ] {
        let locked_out = move |fake: &Fake, _: &mut Requirements| with_settings(fake, text);
        assert_reports(
            locked_out,
            "sshd-lets-root-in",
            Severity::Warning,
            &format!("sshd is configured with {setting}"),
        );
    }
    let root_allowed = |fake: &Fake, _: &mut Requirements| {
        with_settings(fake, "allowusers admin\nallowusers root@10.88.0.0/24\n")
    };
    assert_passes(root_allowed, "sshd-lets-root-in", Purpose::Join);
    let disabled_with_ssh_method = |fake: &Fake, requirements: &mut Requirements| {
        requirements.method = Some("ssh".into());
        root_login_disabled(fake, requirements);
    };
    assert_reports(
        disabled_with_ssh_method,
        "sshd-lets-root-in",
        Severity::Error,
        "sshd is configured with PermitRootLogin no",
    );
    let other_key_file =
        |fake: &Fake, _: &mut Requirements| with_settings(fake, "authorizedkeysfile /etc/keys/%u\n");
    let finding = "sshd reads root's keys only from /etc/keys/%u, not from .ssh/authorized_keys";
    assert_reports(other_key_file, "sshd-lets-root-in", Severity::Warning, finding);
    let default_key_file =
        |fake: &Fake, _: &mut Requirements| with_settings(fake, "authorizedkeysfile .ssh/authorized_keys\n");
    assert_passes(default_key_file, "sshd-lets-root-in", Purpose::Join);
}

/// Simulates `PermitRootLogin no` with a `Match Address` block for the cluster network that sets `PermitRootLogin
/// prohibit-password`.
#[test]
fn sshd_settings_are_evaluated_for_logins_from_the_other_nodes() {
    let allow_only_from = |networks: &'static [&'static str]| {
        move |fake: &Fake, _: &mut Requirements| {
            fake_sshd(fake, move |source| {
                let is_allowed = networks.iter().any(|network| source.starts_with(network));
                format!("permitrootlogin {}\n", if is_allowed { "without-password" } else { "no" })
            });
        }
    };
    assert_passes(allow_only_from(&["10.88.0."]), "sshd-lets-root-in", Purpose::Join);
    let finding = "sshd is configured with PermitRootLogin no for logins from pve3";
    assert_reports(allow_only_from(&["10.88.0.12"]), "sshd-lets-root-in", Severity::Warning, finding);
    assert_reports(
        allow_only_from(&["127."]),
        "sshd-lets-root-in",
        Severity::Warning,
        "sshd is configured with PermitRootLogin no",
    );
}

fn with_second_link(fake: &Fake, requirements: &mut Requirements, interface: &str, network: &str) {
    fake.write("/sys/class/net/eno2/flags", "0x1003\n");
    let address = |last_octet: u8| format!("{network}.{last_octet}");
    let own_address =
        Address { interface: interface.into(), address: address(11), prefix: 24, mtu: Some(1500) };
    fake.machine().addresses.push(own_address);
    for (index, node) in requirements.nodes.iter_mut().enumerate() {
        let second_address = address(11 + u8::try_from(index).unwrap());
        let link = |number, address: &str| formats::corosync_conf::LinkAddress {
            number,
            address: address.into(),
            priority: None,
        };
        node.links = Some(vec![link(0, &node.address.clone()), link(1, &second_address)]);
    }
}

#[test]
fn link_interface_and_network_problems_are_reported() {
    let interface_down = |fake: &Fake, requirements: &mut Requirements| {
        with_second_link(fake, requirements, "eno2", "10.89.0");
        fake.write("/sys/class/net/eno2/flags", "0x1002\n");
    };
    assert_reports(interface_down, "link-interfaces", Severity::Error, "interface eno2 of link 1 is down");
    let same_interface = |fake: &Fake, requirements: &mut Requirements| {
        with_second_link(fake, requirements, "vmbr0", "10.89.0")
    };
    assert_reports(
        same_interface,
        "link-interfaces",
        Severity::Warning,
        "links 0 and 1 share interface vmbr0",
    );
    let extra_address = |interface: &'static str, address: &'static str| {
        move |fake: &Fake, _: &mut Requirements| {
            let (interface, address) = (interface.to_owned(), address.to_owned());
            fake.machine().addresses.push(Address { interface, address, prefix: 24, mtu: Some(1500) });
        }
    };
    let finding = "address 10.88.0.99 on vmbr0 is also in 10.88.0.0/24, the network of link 0";
    assert_reports(extra_address("vmbr0", "10.88.0.99"), "link-addresses", Severity::Warning, finding);
    let finding = "address 10.88.0.11 of link 0 is also configured on eno9";
    assert_reports(extra_address("eno9", "10.88.0.11"), "link-addresses", Severity::Warning, finding);
    assert_passes(extra_address("vmbr0", "10.77.0.11"), "link-addresses", Purpose::Join);
    let routed = |_: &Fake, requirements: &mut Requirements| {
        let link =
            formats::corosync_conf::LinkAddress { number: 0, address: "10.77.0.13".into(), priority: None };
        requirements.nodes[2].links = Some(vec![link]);
    };
    assert_reports(
        routed,
        "link-networks",
        Severity::Warning,
        "link 0 of pve3 has the address 10.77.0.13, which is outside 10.88.0.0/24",
    );
    assert_passes(
        |fake, requirements| with_second_link(fake, requirements, "eno2", "10.89.0"),
        "link-networks",
        Purpose::Join,
    );
    let jumbo = |_: &Fake, requirements: &mut Requirements| peer(requirements).addresses[0].mtu = Some(9000);
    assert_reports(
        jumbo,
        "link-mtu",
        Severity::Warning,
        "link 0 has MTU 1500 on this node, but 9000 on pve2",
    );
}

#[test]
fn unsuitable_bonds_are_found_below_bridges_and_vlans() {
    let bond = |mode: &'static str, rate: &'static str| {
        move |fake: &Fake, _: &mut Requirements| {
            fake.write("/sys/class/net/vmbr0/brif/bond0.7/state", "3\n");
            fake.write("/sys/class/net/bond0.7/lower_bond0/x", "");
            fake.write("/sys/class/net/bond0/bonding/mode", mode);
            fake.write("/sys/class/net/bond0/bonding/lacp_rate", rate);
        }
    };
    assert_reports(
        bond("balance-rr 0\n", ""),
        "bonds-suit",
        Severity::Warning,
        "link 0 is on bond0 with mode balance-rr",
    );
    assert_reports(
        bond("802.3ad 4\n", "slow 0\n"),
        "bonds-suit",
        Severity::Warning,
        "link 0 is on bond0 with the slow LACP rate",
    );
    assert_passes(bond("802.3ad 4\n", "fast 1\n"), "bonds-suit", Purpose::Join);
    assert_passes(bond("active-backup 1\n", ""), "bonds-suit", Purpose::Join);
}

#[test]
fn used_and_filtered_ports_are_reported() {
    let port_in_use = |fake: &Fake, _: &mut Requirements| {
        let text = "  sl  local_address rem_address\n 1: 0B00580A:151D 00000000:0000 07\n 2: 00000000:0044 00000000:0000 07\n";
        fake.write("/proc/net/udp", text);
    };
    assert_reports(
        port_in_use,
        "corosync-ports-free",
        Severity::Error,
        "UDP ports are already in use on this node: 5405",
    );
    let (fake, mut requirements) = with_known_peers();
    port_in_use(&fake, &mut requirements);
    fake.write("/run/systemd/transient/sddc-pve-link-probe.service", "");
    assert_eq!(check_for(&fake, &requirements, Purpose::Join)["corosync-ports-free"].status, Status::Skipped);
    let udp_blocked = |fake: &Fake, _: &mut Requirements| {
        let rules = "*filter\n:INPUT DROP [0:0]\n-A INPUT -p tcp -j ACCEPT\n-A INPUT -s 10.88.0.12 -p udp -j ACCEPT\nCOMMIT\n";
        fake.answer("iptables-save -t filter", 0, rules);
    };
    assert_reports(
        udp_blocked,
        "packet-filter-open",
        Severity::Error,
        "the packet filter drops udp 5405 from pve3",
    );
    let nft_drops_spice = |fake: &Fake, _: &mut Requirements| {
        let text = r#"{"nftables": [{"chain": {"family": "inet", "table": "f", "name": "in", "type": "filter", "hook": "input", "policy": "accept"}},
          {"rule": {"family": "inet", "table": "f", "chain": "in", "expr": [
            {"match": {"op": "==", "left": {"payload": {"protocol": "tcp", "field": "dport"}}, "right": {"range": [3000, 3200]}}},
            {"match": {"op": "==", "left": {"payload": {"protocol": "ip", "field": "saddr"}}, "right": "10.88.0.13"}}, {"drop": null}]}}]}"#;
        fake.answer("nft --json list ruleset", 0, text);
    };
    assert_reports(
        nft_drops_spice,
        "packet-filter-open",
        Severity::Warning,
        "the packet filter drops tcp 3128 from pve3",
    );
    let part_of_range_blocked = |fake: &Fake, _: &mut Requirements| {
        let rules = "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -s 10.88.0.13 -p tcp --dport 60010:60040 -j DROP\nCOMMIT\n";
        fake.answer("iptables-save -t filter", 0, rules);
    };
    assert_reports(
        part_of_range_blocked,
        "packet-filter-open",
        Severity::Warning,
        "the packet filter drops tcp 60010-60040 from pve3",
    );
}

#[test]
fn skipped_checks_are_reported_and_mandatory_checks_still_run() {
    let (fake, mut requirements) = with_known_peers();
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#);
    fake.write("/etc/hostname", "old\n");
    requirements.skip = vec!["hostname-kept".into(), "no-guests".into()];
    let reports = check(&fake, &requirements);
    assert_eq!(fatal(&reports), ["no-guests"]);
    assert_eq!(
        (reports["hostname-kept"].status, reports["hostname-kept"].finding.as_str()),
        (Status::Skipped, "skipped as requested")
    );
}

#[test]
fn failing_command_is_reported_as_could_not_check() {
    let (fake, requirements) = with_known_peers();
    fake.answer("df --portability --block-size=1024 -- / /var/lib/pve-cluster /var/log", 1, "");
    fake.answer("iptables-save -t filter", 1, "");
    let reports = check(&fake, &requirements);
    assert_eq!(fatal(&reports), ["disk-space", "packet-filter-open"]);
    assert!(
        ["disk-space", "packet-filter-open"].iter().all(|id| reports[*id].status == Status::CouldNotCheck)
    );
}

#[test]
fn unknown_minor_release_is_a_warning_and_unknown_major_release_an_error() {
    let id = "pve-version-supported";
    let finding_for = |version: &str| {
        let (fake, requirements) = healthy();
        let status = format!("Package: pve-manager\nStatus: install ok installed\nVersion: {version}\n");
        fake.write("/var/lib/dpkg/status", status);
        check(&fake, &requirements).remove(id).unwrap()
    };
    assert!(["8.4.21", "9.3.99"].iter().all(|version| finding_for(version).status == Status::Passed));
    for (version, severity) in
        [("9.4.0", Severity::Warning), ("9.10.1", Severity::Warning), ("10.0.0~8", Severity::Error)]
    {
        let finding = finding_for(version);
        assert_eq!((finding.status, finding.severity), (Status::Failed, severity), "{version}");
        assert!(finding.finding.starts_with(&format!("version {version} is newer than 9.3")), "{finding}");
    }
}
