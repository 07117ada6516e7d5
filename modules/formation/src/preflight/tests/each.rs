//! A passing and a failing case for every check. The failure must include a finding and a remedy. These tests fail if a
//! check is added without both cases.

use fake::FakeUnit;
use formats::facts::Address;

use super::*;

/// A modification of a node or of its desired state.
type Change = fn(&Fake, &mut Requirements);

/// The initial state of the node in a test case. The facts of its peers are known.
#[derive(Clone, Copy)]
enum InitialState {
    /// A fresh node that is about to join.
    Fresh,
    /// A node that is already a member.
    Member,
}

/// A test case: the check ID, the initial state, the setup that makes the check applicable, and the fault that makes it
/// fail.
struct Case(&'static str, InitialState, Change, Change);

use InitialState::{Fresh, Member};

const CASES: &[Case] = &[
    Case("running-as-root", Fresh, no_setup, |fake, _| {
        fake.write("/proc/self/status", "Uid:\t1000\t1000\t1000\t1000\n");
    }),
    Case("pve-installed", Fresh, no_setup, |fake, _| fake.write("/var/lib/dpkg/status", "")),
    Case("pve-version-supported", Fresh, no_setup, |fake, _| {
        let status = "Package: pve-manager\nStatus: install ok installed\nVersion: 6.4-15\n";
        fake.write("/var/lib/dpkg/status", status);
    }),
    Case(
        "packages-installed",
        Fresh,
        |_, requirements| requirements.packages = vec!["corosync".into()],
        |_, requirements| requirements.packages.push("chrony".into()),
    ),
    Case(
        "files-current",
        Fresh,
        |fake, requirements| {
            let sha256 = formats::certificate::digest(b"rules\n");
            requirements.files = vec![RequiredFile { path: "/etc/rules".into(), sha256 }];
            fake.write("/etc/rules", "rules\n");
        },
        |fake, _| fake.write("/etc/rules", "others\n"),
    ),
    Case("pmxcfs-running", Fresh, no_setup, |fake, _| fake.machine().stop("pve-cluster.service")),
    Case("disks-writable", Fresh, no_setup, |fake, _| {
        fake.write("/proc/self/mounts", "/dev/sda1 / ext4 ro 0 0\n")
    }),
    Case("disk-space", Fresh, no_setup, |fake, _| {
        let text = "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/sda1 9 9 9 99% /\n";
        fake.answer("df --portability --block-size=1024 -- / /var/lib/pve-cluster /var/log", 0, text);
    }),
    Case("no-pending-upgrade", Fresh, no_setup, |fake, _| {
        let half_configured = "Package: pve-firmware\nStatus: install ok half-configured\nVersion: 3\n";
        fake.write(
            "/var/lib/dpkg/status",
            format!("{}{half_configured}", fake.machine().read("/var/lib/dpkg/status")),
        );
    }),
    Case("apt-usable", Fresh, no_setup, |fake, _| {
        fake.on(|_, cmd| {
            let stderr = "E: The list of sources could not be read.\n".to_owned();
            let failure = host::Output { code: Some(100), stdout: String::new(), stderr };
            (cmd.program == "apt-get").then_some(Ok(failure))
        });
    }),
    Case("repositories", Fresh, no_setup, |fake, _| fake.write("/etc/apt/sources.list.d/pve.sources", "")),
    Case("subscription", Fresh, no_setup, |fake, _| {
        let line = "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n";
        fake.write("/etc/apt/sources.list.d/enterprise.list", line);
    }),
    Case("time-synchronised", Fresh, no_setup, |fake, _| fake.machine().synchronised = Some(false)),
    Case("time-source-reachable", Fresh, no_setup, |fake, _| fake.answer("chronyc -c sources", 0, "")),
    Case(
        "clock-agrees",
        Fresh,
        |fake, _| fake.set_peer_date("10.88.0.12", "Sun, 22 Nov 2026 15:00:00 GMT"),
        |fake, _| fake.set_peer_date("10.88.0.12", "Sun, 22 Nov 2026 15:10:00 GMT"),
    ),
    Case("cluster-name-valid", Fresh, no_setup, |_, requirements| {
        requirements.cluster_name = "under_score".into()
    }),
    Case("inventory-consistent", Fresh, no_setup, |_, requirements| {
        requirements.nodes[1].name = "pve3".into()
    }),
    Case("node-name-matches", Fresh, no_setup, |_, requirements| requirements.own_name = "pve2".into()),
    Case("hostname-kept", Fresh, no_setup, |fake, _| fake.write("/etc/hostname", "old\n")),
    Case(
        "hosts-kept",
        Fresh,
        |fake, _| fake.write("/etc/cloud/cloud.cfg", "manage_etc_hosts: false\n- update_etc_hosts\n"),
        |fake, _| fake.write("/etc/cloud/cloud.cfg.d/50-site.cfg", "manage_etc_hosts: true\n"),
    ),
    Case("local-directory-own", Fresh, no_setup, |fake, _| {
        std::fs::remove_dir_all(fake.path("/etc/pve/nodes/pve1")).unwrap();
    }),
    Case("machine-id-unique", Fresh, no_setup, |_, requirements| {
        requirements.nodes[1].info.as_mut().unwrap().machine_id =
            Some("0123456789abcdef0123456789abcdef".into());
    }),
    Case("addresses-unique", Fresh, no_setup, |_, requirements| {
        requirements.nodes[1].info.as_mut().unwrap().node = "pve1".into();
    }),
    Case("own-name-resolves", Fresh, no_setup, |fake, _| _ = fake.machine().names.remove("pve1")),
    Case("address-current", Member, no_setup, |fake, _| {
        let members = fake.machine().read("/etc/pve/.members").replace("\"10.88.0.11\"", "\"10.88.0.99\"");
        fake.machine().members = Some(members);
    }),
    Case("names-resolve", Fresh, no_setup, |fake, _| _ = fake.machine().names.remove("pve3")),
    Case("known-hosts-agree", Fresh, no_setup, |fake, _| {
        fake.write("/etc/ssh/ssh_known_hosts", "pve2 ssh-ed25519 AAAAother\n");
    }),
    Case(
        "sshd-lets-root-in",
        Fresh,
        |fake, _| set_root_login(fake, "yes"),
        |fake, _| set_root_login(fake, "no"),
    ),
    Case(
        "root-keys-kept",
        Fresh,
        |fake, requirements| {
            fake.write(
                "/root/.ssh/authorized_keys",
                "ssh-ed25519 AAAAkey1 desk\ncommand=\"x\" ssh-rsa AAAAkey2 x\n",
            );
            force_command_on_pve2(requirements, "AAAAkey2");
        },
        |_, requirements| force_command_on_pve2(requirements, "AAAAkey1"),
    ),
    Case("api-open-to-nodes", Fresh, no_setup, |fake, _| {
        fake.write("/etc/default/pveproxy", "ALLOW_FROM=\"10.88.0.11,192.0.2.1\"\nDENY_FROM=\"all\"\n");
    }),
    Case("bridge-up", Fresh, no_setup, |fake, _| fake.write("/sys/class/net/vmbr0/flags", "0x1002\n")),
    Case("links-local", Fresh, no_setup, |_, requirements| set_link0(requirements, 0, "10.88.0.99")),
    Case("link-interfaces", Fresh, no_setup, |fake, _| fake.write("/sys/class/net/vmbr0/flags", "0x1002\n")),
    Case("link-addresses", Fresh, no_setup, |fake, _| add_address(fake, "vmbr0", "10.88.0.99")),
    Case("link-networks", Fresh, no_setup, |_, requirements| set_link0(requirements, 2, "10.77.0.13")),
    Case("link-mtu", Fresh, no_setup, |_, requirements| {
        requirements.nodes[1].info.as_mut().unwrap().addresses[0].mtu = Some(9000);
    }),
    Case(
        "bonds-suit",
        Fresh,
        |fake, _| add_bond(fake, "active-backup 1\n"),
        |fake, _| add_bond(fake, "balance-rr 0\n"),
    ),
    Case("corosync-ports-free", Fresh, no_setup, |fake, _| {
        let text = "  sl  local_address rem_address\n 1: 00000000:151D 00000000:0000 07\n";
        fake.write("/proc/net/udp", text);
    }),
    Case("firewall-open", Fresh, |fake, _| install_firewall(fake, 0), |fake, _| install_firewall(fake, 1)),
    Case("packet-filter-open", Fresh, no_setup, |fake, _| {
        let rules = "*filter\n:INPUT DROP [0:0]\n-A INPUT -p udp -j ACCEPT\nCOMMIT\n";
        fake.answer("iptables-save -t filter", 0, rules);
    }),
    Case(
        "pve-firewall-open",
        Fresh,
        |fake, requirements| {
            add_address(fake, "eno2", "10.89.0.11");
            let mut links = requirements.nodes[0].links();
            links.push(formats::corosync_conf::LinkAddress {
                number: 1,
                address: "10.89.0.11".into(),
                priority: None,
            });
            requirements.nodes[0].links = Some(links);
            let text = "[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p udp -dport 5405:5412\n";
            fake.write("/etc/pve/firewall/cluster.fw", text);
        },
        |fake, _| fake.write("/etc/pve/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n"),
    ),
    Case("peer-ports-reachable", Fresh, no_setup, |fake, _| {
        fake.machine().ports.remove(&"10.88.0.12:8006".parse().unwrap());
    }),
    Case("versions-match", Fresh, no_setup, |_, requirements| {
        requirements.nodes[1].version = Some("8.4.1".into())
    }),
    Case("package-versions-match", Fresh, no_setup, |_, requirements| {
        let version = requirements.nodes[1].info.as_mut().unwrap().version.as_mut().unwrap();
        version.corosync = Some("3.1.7-pve3".into());
    }),
    Case("certificate-valid", Fresh, no_setup, |fake, _| {
        std::fs::remove_file(fake.path("/etc/pve/nodes/pve1/pve-ssl.pem")).unwrap();
    }),
    Case("ca-usable", Member, add_joining_node, |fake, _| {
        std::fs::remove_file(fake.path("/etc/pve/pve-root-ca.pem")).unwrap();
    }),
    Case("services-enabled", Fresh, no_setup, |fake, _| fake.machine().stop("pvestatd.service")),
    Case("links-connected", Member, add_joining_node, |fake, _| fake.machine().down_links = [(0, 2)].into()),
    Case("authkey-fits", Member, no_setup, |fake, _| fake.write("/etc/corosync/authkey", [7; 100])),
    Case("no-qdevice", Member, add_joining_node, |fake, _| {
        let device = "device {\n    model: net\n  }\n  provider: corosync_votequorum";
        fake.write(
            "/etc/pve/corosync.conf",
            three_node_conf().replace("provider: corosync_votequorum", device),
        );
    }),
    Case(
        "ha-quiet",
        Member,
        |_, requirements| requirements.nodes[2].name = "pve4".into(),
        |fake, _| {
            fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"state":"active"}"#);
        },
    ),
    Case("no-replication", Fresh, no_setup, |fake, _| {
        fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve2\n");
    }),
    Case(
        "root-enabled",
        Member,
        |_, requirements| {
            (requirements.method, requirements.nodes[2].name) = (Some("ticket".into()), "pve4".into())
        },
        |fake, _| fake.write("/etc/pve/user.cfg", "user:root@pam:0:0::::::\n"),
    ),
    Case(
        "root-without-second-factor",
        Member,
        |_, requirements| requirements.method = Some("api".into()),
        |fake, _| fake.write("/etc/pve/priv/tfa.cfg", r#"{"users":{"root@pam":{"totp":[{"id":"x"}]}}}"#),
    ),
    Case("not-in-foreign-cluster", Member, no_setup, |_, requirements| {
        requirements.cluster_name = "prod".into()
    }),
    Case(
        "no-name-clash",
        Fresh,
        |_, requirements| {
            make_pve2_a_member(
                requirements,
                &three_node_conf().replace("pve1", "pve9").replace("10.88.0.11", "10.88.0.19"),
            )
        },
        |_, requirements| {
            make_pve2_a_member(requirements, &three_node_conf().replace("10.88.0.11", "10.88.0.19"))
        },
    ),
    Case("no-guests", Fresh, no_setup, |fake, _| {
        fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#);
    }),
    Case("no-remnants", Fresh, no_setup, |fake, _| fake.write("/etc/corosync/authkey", "key")),
    Case("corosync-not-running", Fresh, no_setup, |fake, _| {
        fake.machine().units.get_mut("corosync.service").unwrap().active = "active".into();
    }),
];

fn no_setup(_: &Fake, _: &mut Requirements) {}

fn add_joining_node(_: &Fake, requirements: &mut Requirements) {
    requirements.nodes[2].name = "pve4".into();
}

fn three_node_conf() -> String {
    golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")
}

fn set_root_login(fake: &Fake, value: &str) {
    let text = format!("permitrootlogin {value}\nauthorizedkeysfile .ssh/authorized_keys\n");
    fake_sshd(fake, move |_| text.clone());
}

fn force_command_on_pve2(requirements: &mut Requirements, key: &str) {
    let facts = requirements.nodes[1].info.as_mut().unwrap();
    facts.state = formats::facts::ClusterState::Member;
    facts.forced_keys = BTreeMap::from([(tools::ssh_keys::fingerprint_of(key).unwrap(), 3)]);
}

fn set_link0(requirements: &mut Requirements, node: usize, address: &str) {
    let link = formats::corosync_conf::LinkAddress { number: 0, address: address.into(), priority: None };
    requirements.nodes[node].links = Some(vec![link]);
}

fn add_address(fake: &Fake, interface: &str, address: &str) {
    let (interface, address) = (interface.to_owned(), address.to_owned());
    fake.machine().addresses.push(Address { interface, address, prefix: 24, mtu: Some(1500) });
}

fn add_bond(fake: &Fake, mode: &str) {
    fake.write("/sys/class/net/vmbr0/brif/bond0/state", "3\n");
    fake.write("/sys/class/net/bond0/bonding/mode", mode);
}

fn install_firewall(fake: &Fake, code: i32) {
    let unit = FakeUnit { active: "active".into(), enabled: "enabled".into() };
    fake.machine().units.insert("sddc-pve-firewall.service".into(), unit);
    fake.answer("iptables -w -C INPUT -j SDDC-PVE", code, "");
}

fn make_pve2_a_member(requirements: &mut Requirements, conf: &str) {
    let member = Fake::member("pve2", "10.88.0.12", conf);
    requirements.nodes[1].info = Some(Box::new(gather(&member.node(), TIMEOUT)));
    requirements.cluster_name = "oracle".into();
}

/// Returns the node and desired state with which a test case starts.
fn set_up(initial_state: InitialState) -> (Fake, Requirements) {
    let (fresh, mut requirements) = details::with_known_peers();
    match initial_state {
        Fresh => (fresh, requirements),
        Member => {
            requirements.cluster_name = "oracle".into();
            (Fake::member("pve1", "10.88.0.11", &three_node_conf()), requirements)
        }
    }
}

#[test]
fn each_check_can_pass_and_can_fail_with_a_remedy() {
    for Case(id, initial_state, setup, fault) in CASES {
        let (fake, mut requirements) = set_up(*initial_state);
        let purpose = match initial_state {
            Fresh => Purpose::Join,
            Member => Purpose::Member,
        };
        requirements.only = Some(vec![(*id).to_owned()]);
        let run_check =
            |requirements: &Requirements| check_for(&fake, requirements, purpose).remove(*id).unwrap();
        setup(&fake, &mut requirements);
        let report = run_check(&requirements);
        assert_eq!((report.status, report.hint.as_str()), (Status::Passed, ""), "{id}: {}", report.line());
        fault(&fake, &mut requirements);
        let report = run_check(&requirements);
        assert_eq!(report.status, Status::Failed, "{id}: {}", report.line());
        assert!(report.finding.len() > 8, "{id} does not report a finding: {:?}", report.finding);
        assert!(report.hint.len() > 8, "{id} does not give a remedy: {:?}", report.hint);
    }
}

#[test]
fn each_fault_fails_only_its_own_check() {
    for (id, finding) in [
        ("running-as-root", "runs as user ID 1000"),
        ("pve-installed", "pve-manager is not installed"),
        ("pve-version-supported", "version 6.4-15 is not supported (supported versions: 7 to 9)"),
        ("packages-installed", "not installed: chrony"),
        ("time-synchronised", "the clock is not synchronised according to chrony"),
        ("links-local", "link 0 uses 10.88.0.99, but this node only has 10.88.0.11"),
        ("versions-match", "this node runs 9.1.10, but pve2 runs 8.4.1"),
        ("no-guests", "the node has guests: 100 (qemu)"),
        ("no-remnants", "/etc/corosync/authkey: the key of a cluster this node is not in"),
    ] {
        let Case(_, _, setup, fault) = CASES.iter().find(|case| case.0 == id).unwrap();
        let break_node = |fake: &Fake, requirements: &mut Requirements| {
            setup(fake, requirements);
            fault(fake, requirements);
        };
        assert_only_failure(break_node, id, finding);
    }
}

#[test]
fn every_check_has_a_test_case() {
    let cases: Vec<&str> = CASES.iter().map(|case| case.0).collect();
    let checks: Vec<&str> = CHECKS.iter().map(|check| check.id).collect();
    assert_eq!(cases, checks);
}
