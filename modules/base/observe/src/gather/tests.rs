//! Tests of fact gathering against output recorded from real nodes in various states. The fake provides everything
//! else.

use fake::{Fake, golden};
use formats::facts::Guest;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(1);

/// Creates a fake node whose tools and status files return the output recorded on a real node for `case`.
fn golden_node(name: &str, case: &str, conf: &str, members: Option<&str>) -> Fake {
    let fake = Fake::member(name, "10.88.0.11", &golden::file_in(conf));
    for (tool, file_name) in
        [("corosync-quorumtool -s", "quorumtool-s"), ("corosync-cfgtool -s", "cfgtool-s")]
    {
        let case = format!("{case}/{file_name}");
        fake.answer(tool, golden::exit(&case), &golden::stdout(&case));
    }
    if let Some(members) = members {
        fake.machine().members = Some(golden::stdout(members));
    }
    fake
}

fn online(facts: &NodeFacts) -> Vec<(u32, Option<bool>)> {
    facts.cluster.as_ref().unwrap().nodes.iter().map(|node| (node.nodeid, node.online)).collect()
}

fn peers(facts: &NodeFacts) -> Vec<(u8, u32, bool)> {
    let links = facts.links.iter();
    links.flat_map(|link| link.peers.iter().map(|peer| (link.number, peer.nodeid, peer.connected))).collect()
}

#[test]
fn a_standalone_node_has_no_cluster_and_no_problem() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    for (tool, file_name) in
        [("corosync-quorumtool -s", "quorumtool-s"), ("corosync-cfgtool -s", "cfgtool-s")]
    {
        let stderr = golden::stderr(&format!("01-standalone/{file_name}"));
        let output = host::Output { code: Some(1), stdout: String::new(), stderr };
        fake.on(move |_, cmd| (cmd.line() == tool).then(|| Ok(output.clone())));
    }
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!(facts.problems, Vec::<String>::new());
    assert_eq!(facts.state, ClusterState::Standalone);
    assert_eq!((facts.node.as_str(), facts.name_addresses), ("pve1", vec!["10.88.0.11".to_owned()]));
    assert_eq!((facts.cluster, facts.quorum, facts.links), (None, None, vec![]));
    assert!(facts.pmxcfs.mounted && facts.pmxcfs.quorate.is_none());
    assert_eq!((facts.host_keys.len(), facts.fingerprint.unwrap().len()), (1, 95));
    assert!(facts.guests.is_empty() && facts.leftovers.is_empty() && !facts.ha.active);
}

#[test]
fn gathering_runs_six_small_programs_and_no_perl() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    gather(&fake.node(), TIMEOUT);
    let mut programs: Vec<String> =
        fake.calls().iter().map(|line| line.split(' ').next().unwrap_or_default().to_owned()).collect();
    programs.sort();
    assert_eq!(
        programs,
        ["corosync-cfgtool", "corosync-cmapctl", "corosync-quorumtool", "getent", "ip", "systemctl"]
    );
}

#[test]
fn a_single_node_is_a_member_of_its_own_cluster() {
    let conf = "05-single-node/files/corosync-conf-pve";
    let fake = golden_node("pve1", "05-single-node", conf, Some("05-single-node/files/members"));
    let facts = gather(&fake.node(), TIMEOUT);
    let cluster = facts.cluster.clone().unwrap();
    assert_eq!(
        (facts.state, cluster.name.as_str(), cluster.config_version),
        (ClusterState::Member, "oracle", 1)
    );
    assert_eq!(cluster.text, golden::file_in(conf));
    assert_eq!((online(&facts), peers(&facts), facts.links.len()), (vec![(1, Some(true))], vec![], 1));
}

#[test]
fn a_single_node_reports_its_second_link_too() {
    let fake = golden_node("pve1", "05-single-node", "30-dual-link/02-conf", None);
    let facts = gather(&fake.node(), TIMEOUT);
    let links: Vec<_> = facts.links.iter().map(|link| (link.number, link.address.as_str())).collect();
    assert_eq!(links, [(0, "10.88.0.11"), (1, "10.89.0.11")]);
}

#[test]
fn all_members_of_a_three_node_cluster_are_online() {
    let conf = "12-three-nodes/pve1-files/corosync-conf-pve";
    let members = "12-three-nodes/pve1-files/members";
    let facts = gather(&golden_node("pve1", "12-three-nodes/pve1", conf, Some(members)).node(), TIMEOUT);
    assert_eq!(facts.state, ClusterState::Member);
    assert_eq!(online(&facts), [(1, Some(true)), (2, Some(true)), (3, Some(true))]);
    assert_eq!(peers(&facts), [(0, 2, true), (0, 3, true)]);
    assert_eq!(facts.pmxcfs.online, ["pve1", "pve2", "pve3"]);
    assert_eq!(facts.quorum.unwrap().total_votes, 3);
}

#[test]
fn a_two_node_cluster_is_reported_from_the_second_node() {
    let fake = Fake::member("pve2", "10.88.0.12", &two_nodes());
    let text = |file_name: &str| golden::stdout(&format!("09-two-nodes/{file_name}"));
    fake.answer("corosync-quorumtool -s", 0, &text("quorumtool-s"));
    fake.answer("corosync-cfgtool -s", 0, &text("cfgtool-s"));
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!((facts.state, online(&facts)), (ClusterState::Member, vec![(1, Some(true)), (2, Some(true))]));
    assert_eq!((peers(&facts), facts.quorum.unwrap().quorum), (vec![(0, 1, true)], 2));
}

/// Returns a two-node corosync.conf. The golden files in 09-two-nodes do not include one, so it is derived from the one
/// in 12-three-nodes by removing the third node.
fn two_nodes() -> String {
    let mut conf =
        CorosyncConf::parse(&golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")).unwrap();
    conf.remove_node("pve3");
    conf.render()
}

#[test]
fn a_node_that_is_down_is_listed_as_offline() {
    let conf = "12-three-nodes/pve1-files/corosync-conf-pve";
    let facts =
        gather(&golden_node("pve1", "14-one-down", conf, Some("14-one-down/members")).node(), TIMEOUT);
    assert_eq!(facts.state, ClusterState::Member);
    assert_eq!(online(&facts), [(1, Some(true)), (2, Some(true)), (3, Some(false))]);
    assert_eq!(peers(&facts), [(0, 2, true), (0, 3, false)]);
    assert_eq!(facts.pmxcfs.online, ["pve1", "pve2"]);
}

#[test]
fn other_facts_are_still_gathered_without_quorum() {
    let conf = "12-three-nodes/pve1-files/corosync-conf-pve";
    let facts =
        gather(&golden_node("pve1", "15-no-quorum", conf, Some("15-no-quorum/members")).node(), TIMEOUT);
    assert_eq!((facts.state, facts.pmxcfs.quorate), (ClusterState::NoQuorum, Some(false)));
    let quorum = facts.quorum.clone().unwrap();
    assert_eq!((quorum.quorate, quorum.total_votes, quorum.quorum), (false, 1, 2));
    assert_eq!(online(&facts), [(1, Some(true)), (2, Some(false)), (3, Some(false))]);
    assert_eq!(facts.problems, Vec::<String>::new());
}

#[test]
fn reports_two_links_gaps_in_node_ids_and_a_broken_link() {
    let case = "30-dual-link/11-link1-of-pve3-down-pve1";
    let facts = gather(&golden_node("pve1", case, "30-dual-link/10-conf", None).node(), TIMEOUT);
    assert_eq!(peers(&facts), [(0, 2, true), (0, 7, true), (1, 2, true), (1, 7, false)]);
    assert_eq!(online(&facts), [(1, Some(true)), (2, Some(true)), (7, Some(true))]);
    let cluster = facts.cluster.unwrap();
    assert_eq!((cluster.nodes[2].votes, cluster.nodes[2].links[&1].as_str()), (2, "10.89.0.13"));
}

#[test]
fn leftovers_on_a_separated_node_are_reported() {
    // In the golden file 18-separate-node/6-state, pve3 has the directories of four other nodes but no cluster
    // configuration.
    let fake = Fake::standalone("pve3", "10.88.0.13");
    let listing = golden::stdout("18-separate-node/6-state");
    let listing =
        &listing[listing.find("/etc/pve/nodes:\n").unwrap()..listing.find("{\n\"nodename\"").unwrap()];
    for line in listing.lines().filter(|line| line.contains(" pve")) {
        let name = line.rsplit(' ').next().unwrap();
        std::fs::create_dir_all(fake.path(&format!("/etc/pve/nodes/{name}"))).unwrap();
    }
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!(facts.state, ClusterState::Leftovers);
    let leftovers: Vec<_> =
        facts.leftovers.iter().map(|leftover| (leftover.id.as_str(), leftover.detail.as_str())).collect();
    assert_eq!(leftovers, [("foreign-nodes", "files of another node"); 4]);
    let paths: Vec<_> = facts.leftovers.iter().map(|leftover| leftover.path.as_str()).collect();
    assert_eq!(paths, ["pve1", "pve2", "pve8", "pve9"].map(|name| format!("/etc/pve/nodes/{name}")));
}

const VMLIST_WITH_FORMER_NAME: &str =
    r#"{"version": 2, "ids": {"100": {"node": "pve", "type": "qemu", "version": 1}}}"#;

#[test]
fn guests_under_a_former_node_name_belong_to_this_node() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/etc/pve/nodes/pve/qemu-server/100.conf", "name: nas");
    fake.write("/etc/pve/.vmlist", VMLIST_WITH_FORMER_NAME);
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!(facts.guests, [Guest { vmid: 100, kind: "qemu".into() }]);
    let [leftover] = &facts.leftovers[..] else { panic!("{:?}", facts.leftovers) };
    assert_eq!((leftover.id.as_str(), leftover.path.as_str()), ("former-name", "/etc/pve/nodes/pve"));
    let message = "the configuration of this node's guests (100) is stored under a former node name: mv \
         /etc/pve/nodes/pve/qemu-server/*.conf /etc/pve/nodes/pve1/qemu-server/";
    assert_eq!(leftover.detail, message);
    assert!(!formats::facts::leftover_remedy(&facts.leftovers).contains("remove the listed leftovers"));
}

/// This is the state after following "Separate a Node Without Reinstalling" in the Proxmox VE manual.
#[test]
fn guests_of_another_machine_do_not_belong_to_this_node() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/etc/pve/nodes/pve/qemu-server/100.conf", "name: nas");
    fake.write("/etc/pve/.vmlist", VMLIST_WITH_FORMER_NAME);
    fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAAown root@pve1\n");
    fake.write("/etc/pve/priv/authorized_keys", "ssh-rsa AAAAown root@pve1\nssh-rsa AAAAother root@pve\n");
    assert_eq!(
        gather(&fake.node(), TIMEOUT).guests.len(),
        1,
        "a different root key alone must not identify another machine"
    );
    fake.write("/etc/pve/priv/known_hosts", "pve ssh-rsa AAAAhost\n");
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!((facts.guests.len(), facts.leftovers[0].id.as_str()), (0, "foreign-nodes"));
}

#[test]
fn leftovers_from_an_unfinished_join_are_reported() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    fake.write("/etc/corosync/corosync.conf", two_nodes());
    fake.write("/etc/corosync/authkey", [1; 256]);
    let facts = gather(&fake.node(), TIMEOUT);
    let ids: Vec<_> = facts.leftovers.iter().map(|leftover| leftover.id.as_str()).collect();
    assert_eq!((facts.state, ids), (ClusterState::Leftovers, vec!["corosync-conf", "authkey"]));
}

#[test]
fn a_member_without_pmxcfs_is_a_member_without_quorum_not_a_standalone_node() {
    let fake = Fake::member("pve2", "10.88.0.12", &two_nodes());
    fake.machine().stop("pve-cluster.service");
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!((facts.state, facts.pmxcfs.mounted), (ClusterState::NoQuorum, false));
    assert_eq!((facts.cluster.unwrap().name.as_str(), facts.leftovers), ("oracle", vec![]));
    fake.machine().start("pve-cluster.service");
    fake.machine().stop("corosync.service");
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!((facts.state, facts.quorum), (ClusterState::NoQuorum, None));
    assert_eq!(facts.cluster.unwrap().nodes[0].online, None);
}

#[test]
fn a_removed_node_reports_that_it_is_not_in_the_node_list() {
    let fake = Fake::member("pve3", "10.88.0.13", &two_nodes());
    let ids: Vec<String> =
        gather(&fake.node(), TIMEOUT).leftovers.into_iter().map(|leftover| leftover.id).collect();
    assert_eq!(ids, ["not-listed"]);
}

#[test]
fn an_unfinished_operation_is_reported() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    let journal = operation::Journal {
        id: "1795359600-join-7".to_owned(),
        kind: "join".to_owned(),
        target: "pve2 into \"oracle\"".to_owned(),
        state: operation::State::Running,
        ..Default::default()
    };
    journal.save(&fake.node()).unwrap();
    let facts = gather(&fake.node(), TIMEOUT);
    assert!(facts.is_in_transition());
    assert_eq!(facts.operation.unwrap().kind, "join");
    let leftover = &facts.leftovers[0];
    assert_eq!(leftover.path, "/var/lib/sddc-pve/operations/1795359600-join-7.json");
    assert_eq!(leftover.detail, "join of pve2 into \"oracle\" is unfinished");
    operation::Journal { state: operation::State::Succeeded, ..journal }.save(&fake.node()).unwrap();
    assert_eq!(gather(&fake.node(), TIMEOUT).operation, None);
}

#[test]
fn guests_and_a_custom_certificate_are_reported() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let before = gather(&fake.node(), TIMEOUT);
    fake.write(
        "/etc/pve/.vmlist",
        r#"{"version": 2, "ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#,
    );
    fake.write(
        "/etc/pve/nodes/pve1/pveproxy-ssl.pem",
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.pem")),
    );
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!(facts.guests, [Guest { vmid: 100, kind: "qemu".into() }]);
    assert_ne!(facts.fingerprint, before.fingerprint);
    assert_eq!(
        facts.fingerprint.unwrap(),
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.sha256"))
            .trim()
    );
}

#[test]
fn a_member_stays_a_member_while_pve_manager_is_half_configured() {
    let conf = fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let state = |fake: Fake| {
        fake.write(
            "/var/lib/dpkg/status",
            "Package: pve-manager\nStatus: install ok half-configured\nVersion: 9.1.10\n",
        );
        gather(&fake.node(), TIMEOUT).state
    };
    assert_eq!(state(Fake::member("pve3", "10.88.0.13", &conf)), ClusterState::Member);
    assert_eq!(state(Fake::standalone("pve1", "10.88.0.11")), ClusterState::NotInstalled);
}

#[test]
fn facts_are_gathered_without_proxmox_ve() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/var/lib/dpkg/status", "");
    std::fs::remove_dir_all(fake.path("/etc/pve")).unwrap();
    fake.machine().units.clear();
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!((facts.state, facts.version, facts.pmxcfs.mounted), (ClusterState::NotInstalled, None, false));
}

#[test]
fn an_unreadable_configuration_is_distinguished_from_a_missing_one() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    assert_eq!(gather(&fake.node(), TIMEOUT).cluster_problem, None);
    fake.write(SHARED_CONF, "garbage\n");
    let facts = gather(&fake.node(), TIMEOUT);
    let problem = facts.cluster_problem.unwrap();
    assert!(problem.starts_with("cannot read \"/etc/pve/corosync.conf\": "), "{problem}");
    assert!(facts.problems.contains(&problem) && facts.cluster.is_none(), "{:?}", facts.problems);
}

#[test]
fn a_read_error_is_recorded_as_a_problem_and_gathering_continues() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.on(|_, cmd| {
        let timed_out =
            || host::RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() };
        (cmd.program == "corosync-quorumtool").then(|| Err(timed_out()))
    });
    fake.write("/etc/pve/pve-root-ca.pem", "garbage");
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!(facts.problems.len(), 2, "{:?}", facts.problems);
    assert!(facts.problems[0].contains("did not finish within 1 s"));
    assert_eq!(facts.problems[1], "cannot read \"/etc/pve/pve-root-ca.pem\": no PEM certificate found");
    assert_eq!(facts.state, ClusterState::Standalone);
}

#[test]
fn facts_survive_a_json_round_trip() {
    let fake = Fake::member("pve2", "10.88.0.12", &two_nodes());
    let mut facts = gather(&fake.node(), TIMEOUT);
    let text = serde_json::to_string(&facts).unwrap();
    // Certificates are serialised only for display, and are not read back.
    assert!(!facts.certificates.is_empty() && text.contains("pve-root-ca.pem"));
    facts.certificates.clear();
    assert_eq!(serde_json::from_str::<NodeFacts>(&text).unwrap(), facts);
    assert_eq!(serde_json::from_str::<NodeFacts>(r#"{"node": "a"}"#).unwrap().node, "a");
}

#[test]
fn a_quorum_device_is_reported_with_its_host_and_votes() {
    let mut conf =
        CorosyncConf::parse(&golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")).unwrap();
    conf.set_qdevice("10.88.0.30");
    let fake = Fake::member("pve1", "10.88.0.11", &conf.render());
    fake.machine().install_qdevice();
    fake.write("/etc/corosync/qdevice/net/nssdb/Cluster Cert", "");
    let qdevice_facts = |fake: &Fake| {
        let cluster = gather(&fake.node(), Duration::from_secs(1)).cluster.unwrap();
        (cluster.qdevice, cluster.qdevice_host, cluster.qdevice_votes)
    };
    assert_eq!(qdevice_facts(&fake), (true, Some("10.88.0.30".to_owned()), None));
    fake.machine().start("corosync-qdevice.service");
    assert_eq!(qdevice_facts(&fake), (true, Some("10.88.0.30".to_owned()), Some(1)));
}

#[test]
fn cpu_features_and_id_ranges_are_reported() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/proc/cpuinfo", "processor\t: 0\nvendor_id\t: GenuineIntel\nflags\t\t: fpu aes avx512f pcid xsaves\n\nprocessor\t: 1\n");
    fake.write("/etc/subuid", "root:100000:65536\nops:165536:65536\nroot:1000:1\n");
    let facts = gather(&fake.node(), TIMEOUT);
    assert_eq!(facts.processor.unwrap(), ["GenuineIntel", "aes", "avx512f"]);
    assert_eq!(facts.cpus, Some(2));
    assert_eq!(facts.id_ranges.unwrap(), ["u:100000:65536", "u:1000:1"]);
}

#[test]
fn reclaimable_zfs_cache_counts_as_available_memory() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/proc/meminfo", "MemTotal: 67108864 kB\nMemAvailable:   2097152 kB\n");
    let available = || gather(&fake.node(), Duration::from_secs(1)).memory_available;
    assert_eq!(available(), Some(2048));
    fake.write("/proc/spl/kstat/zfs/arcstats", "name type data\nc_min 4 1073741824\nsize 4 9663676416\n");
    assert_eq!(available(), Some(2048 + 8192));
}

#[test]
fn revision_is_read_without_programs_and_matches_the_facts() {
    let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
    for (fake, version) in
        [(Fake::standalone("pve1", "10.88.0.11"), None), (Fake::member("pve1", "10.88.0.11", &conf), Some(1))]
    {
        let facts = gather(&fake.node(), Duration::from_secs(1));
        let call_count = fake.calls().len();
        let revision = Revision::read(&fake.node());
        assert_eq!((revision.config_version, fake.calls().len()), (version, call_count));
        assert_eq!(revision, Revision::from(&facts));
    }
}
