//! Checks whether HA works, from the perspective of one member. The checks run before HA is enabled, and when a cluster
//! that uses HA is validated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use formats::capacity::NodeCapacity;
use formats::check::Check;
use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, NodeFacts};
use formats::finding::Finding;
use formats::plural;
use formats::replication::Job;
use formats::{timeouts, votequorum};
use host::Node;
use observe::membership_state::MembershipState;
use tools::mail::{self, MailState};
use tools::services;

use super::eligibility::{Cause, NodeCapabilities};
use super::forecast::recovery::{self, HaGuest};
use super::forecast::votes::Votes;
use super::{Config, recoverable, rules};

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;
type MembersCheckFn = fn(&[&str]) -> anyhow::Result<Finding>;

/// The checks that run on each member, in report order.
pub const CHECKS: &[Check<CheckFn>] = &[
    Check::error(
        "ha-votes",
        "The cluster has at least three votes, from nodes or a quorum device. With fewer, the remaining node \
         fences itself when the other fails. A node that has so many votes that its loss costs quorum is a warning. HA checks run only if HA is in use.",
        "Add a node or a quorum device.",
        votes,
    ),
    Check::error(
        "ha-links",
        "Every corosync link is connected to every other node. A node that loses contact with the others \
         fences itself after 60 seconds.",
        "Bring the node online, or repair its network. `corosync-cfgtool -n` shows the state of each link.",
        links,
    ),
    Check::warning(
        "ha-networks",
        "Corosync has two links, and at least one is outside the Ceph networks, where traffic can delay \
         corosync.",
        "Give corosync a link on a dedicated network, as described in pvecm(1).",
        networks,
    ),
    Check::error(
        "ha-timeouts",
        "Corosync's token and consensus timeouts add up to less than 45 seconds, so that it recovers before \
         the watchdog resets all nodes. A total of 30 seconds or more is a warning.",
        "Lower `token_coefficient` or `token` in `/etc/pve/corosync.conf`, and increase `config_version`.",
        |subject| timeouts::finding(&CorosyncConf::parse(&subject.cluster.text)?),
    ),
    Check::error(
        "ha-services",
        "The watchdog and both HA services are running on the node and start at boot.",
        "Run `systemctl enable --now pve-ha-lrm pve-ha-crm`.",
        services,
    ),
    Check::error(
        "ha-rules",
        "HA resources and rules refer only to guests and nodes that exist, and no two rules conflict.",
        "Correct `pve_ha_resources` and `pve_ha_rules`. Remove other stale entries with `ha-manager`.",
        rules,
    ),
    Check::error(
        "ha-guests",
        "Every node on which an HA resource may start has the guest's disks or a recent replica, its images, \
         devices, bridges, snippets and hook script, and a suitable CPU.",
        "Follow the remedy that the message gives for each cause, or restrict the guest with a strict rule.",
        guests,
    ),
    Check::warning(
        "ha-memory",
        "If any one node fails, the other nodes have enough memory for its HA resources.",
        "Add memory, assign less memory to the guests, or remove some guests from HA.",
        memory,
    ),
    Check::error(
        "ha-mail",
        "The mail program responds. The HA manager waits for the mail program while fencing a node, and recovers no \
         guests in the meantime.",
        "Install postfix, or check whether `/var/spool/postfix` is full.",
        mail,
    ),
];

/// The check that no member was skipped. This matters because each node checks its own services, links and mail
/// program. The input to the check is the list of members that were not checked.
pub const CLUSTER_CHECKS: &[Check<MembersCheckFn>] = &[Check::error(
    "ha-nodes",
    "Every member was checked, according to O(nodes).",
    "Bring all nodes online, and run the playbook without `--limit`.",
    nodes,
)];

/// The check of the replication jobs that would be added.
pub const REPLICATION_CHECK: Check = Check::mandatory(
    "ha-replication",
    "With O(replicate), the schedule is valid, and each new replica fits into 95% of its pool. The first run of a new job \
     would not fail, destroy anything that only its target has, or store an encrypted disk in plain text.",
    "Follow the message, or keep the guest off that node with a strict rule. See [A job is refused](zfs.md#a-job-is-refused).",
    (),
);

/// Timeout for the mail program, which normally accepts a message immediately.
const MAIL_TIMEOUT: Duration = Duration::from_secs(5);
/// The units required for fencing and for recovering guests on other nodes.
const UNITS: [&str; 3] = ["watchdog-mux", "pve-ha-lrm", "pve-ha-crm"];

/// The input to the checks.
pub struct Subject<'a> {
    /// This member.
    pub node: &'a Node,
    /// The facts of this member.
    pub facts: &'a NodeFacts,
    /// The configuration of its cluster.
    pub cluster: &'a ClusterConfig,
    /// The current or the planned HA configuration.
    pub config: &'a Config,
    /// The capacity of each node that has reported it.
    pub capacities: BTreeMap<String, NodeCapacity>,
    /// The replication jobs that are about to be added.
    pub planned_jobs: &'a [Job],
    /// Timeout for each command.
    pub timeout: Duration,
}

fn nodes(unchecked: &[&str]) -> anyhow::Result<Finding> {
    if unchecked.is_empty() {
        Finding::passed("all members were checked")
    } else {
        Finding::failed(
            format!("{} could not be checked", unchecked.join(", ")),
            "bring these nodes online, and run the playbook without --limit",
        )
    }
}

fn rules(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(
        &rules::problems(subject.config, &recoverable::cluster(subject.node, subject.cluster)?),
        "correct pve_ha_resources and pve_ha_rules. To remove entries that were created elsewhere, use \"ha-manager \
         remove vm:100\" or \"ha-manager rules remove NAME\"",
    )
}

fn votes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let conf = CorosyncConf::parse(&subject.cluster.text)?;
    let nodes = conf.nodes();
    let (node_votes, device_votes) = (votequorum::votes(&nodes), conf.qdevice_votes());
    let message = format!(
        "{}: {node_votes} from {}, {device_votes} from a quorum device",
        plural::count(node_votes + device_votes, "vote"),
        plural::count(nodes.len(), "node")
    );
    if node_votes + device_votes < 3 || nodes.len() < 2 {
        return Finding::failed(message, "add a node (sddc.pve.site) or a quorum device (sddc.pve.qdevice)");
    }
    // Other checks report nodes that are offline, and a quorum device that does not vote.
    let online = nodes.iter().map(|node| node.name.clone()).collect();
    let votes =
        Votes::from(MembershipState { online, is_quorate: true, ..MembershipState::from_conf(&conf) });
    match votes.online().find(|name| !votes.is_quorate_without(name)) {
        Some(name) => Finding::warned(
            format!(
                "if {name} fails, the other nodes lose quorum, and those with HA resources reset themselves"
            ),
            votes.remedy(name),
        ),
        None => Finding::passed(message),
    }
}

fn links(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["links"])?;
    let node_name = |id: u32| {
        subject.cluster.nodes.iter().find(|node| node.nodeid == id).map_or("?", |node| node.name.as_str())
    };
    let (mut disconnected, mut affected_nodes) = (Vec::new(), BTreeSet::new());
    for link in &subject.facts.links {
        let peers = || link.peers.iter().filter(|peer| !peer.connected);
        affected_nodes.extend(peers().map(|peer| node_name(peer.nodeid).to_owned()));
        disconnected
            .extend(peers().map(|peer| format!("link {} to {}", link.number, node_name(peer.nodeid))));
    }
    if subject.facts.links.is_empty() {
        return Finding::failed("corosync reports no links", "see \"journalctl -u corosync\"");
    }
    if disconnected.is_empty() {
        return Finding::passed(format!("{} links", subject.facts.links.len()));
    }
    let hint =
        "bring the node online, or repair its network. \"corosync-cfgtool -n\" shows the state of each link";
    Finding::failed_due_to(
        format!("not connected: {}", disconnected.join(", ")),
        hint,
        affected_nodes.into_iter().collect(),
    )
}

fn networks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["links"])?;
    let links = &subject.facts.links;
    let mut problems = Vec::new();
    if links.len() < 2 {
        problems.push(
            "corosync has only one link: if its switch fails, all nodes with HA resources fence themselves"
                .to_owned(),
        );
    }
    let ceph_networks = tools::ceph::conf(subject.node)?.networks();
    if !links.is_empty()
        && links.iter().all(|link| ceph_networks.iter().any(|network| network.contains(&link.address)))
    {
        problems.push(
            "all corosync links are on Ceph networks, which can become saturated during Ceph recovery"
                .to_owned(),
        );
    }
    Finding::failed_if_any(
        &problems,
        "give each node an address on a dedicated network, and add a corosync link there (sddc.pve.links)",
    )
}

fn services(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let units = services::query(subject.node, &UNITS, subject.timeout)?;
    let mut problems = Vec::new();
    for (name, unit) in &units {
        match (unit.is_installed(), unit.is_active(), unit.is_enabled()) {
            (false, ..) => problems.push(format!("{name} is not installed")),
            (_, false, _) => problems.push(format!("{name} is not running (state: {})", unit.active)),
            (.., false) => problems.push(format!("{name} does not start at boot")),
            _ => {}
        }
    }
    Finding::failed_if_any(
        &problems,
        "run systemctl enable --now pve-ha-lrm pve-ha-crm; this also starts watchdog-mux, which can start only once \
         per boot",
    )
}

/// Returns what each guest that HA recovers lacks on the nodes that its rules allow.
fn assess(subject: &Subject<'_>) -> anyhow::Result<Vec<HaGuest>> {
    let mut capabilities = NodeCapabilities::read(subject.node, subject.capacities.clone())?;
    capabilities.jobs.extend_from_slice(subject.planned_jobs);
    let resources = recoverable::resources(subject.node, subject.cluster, subject.config)?;
    Ok(recovery::assess(&resources, &subject.config.placement(), capabilities, &[]))
}

fn guests(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let guests = assess(subject)?;
    let mut problems = Vec::new();
    let mut remedies = BTreeSet::new();
    let mut lacking = BTreeSet::new();
    for guest in &guests {
        let mut nodes_by_missing: BTreeMap<Vec<&str>, Vec<&str>> = BTreeMap::new();
        for (node, target) in guest.targets.iter().filter(|(_, target)| !target.missing.is_empty()) {
            let texts = target.missing.iter().map(|missing| missing.text.as_str());
            nodes_by_missing.entry(texts.collect()).or_default().push(node);
            lacking.insert(node);
            remedies.extend(target.missing.iter().map(|missing| (missing.cause, missing.remedy.as_str())));
        }
        problems.extend(nodes_by_missing.iter().map(|(missing, nodes)| {
            format!("{} cannot start on {} without {}", guest.sid, nodes.join(", "), missing.join(", "))
        }));
    }
    if !problems.is_empty() {
        let remedies_are_for_replicas = remedies.iter().all(|(cause, _)| *cause == Cause::Replica);
        let remedies: Vec<&str> = remedies.into_iter().map(|(_, remedy)| remedy).collect();
        let hint = format!("{}. Or keep the guest off these nodes with a strict rule", remedies.join("; "));
        // Replicas on a node that is off are bound to fall behind.
        let mut offline = subject.cluster.offline();
        offline.retain(|name| lacking.contains(name));
        let is_due_to_offline = offline.len() == lacking.len() && remedies_are_for_replicas;
        return Finding::failed_due_to(
            problems.join("; "),
            hint,
            if is_due_to_offline { offline } else { Vec::new() },
        );
    }
    let unusual = guests.iter().filter(|guest| !guest.unknown_keys.is_empty() && !guest.targets.is_empty());
    let unknown_options: Vec<String> =
        unusual.map(|guest| format!("{} has {}", guest.sid, guest.unknown_keys.join(", "))).collect();
    if unknown_options.is_empty() {
        return Finding::passed(format!("{} resources", guests.len()));
    }
    let message =
        format!("{}, which this version of the collection does not recognise", unknown_options.join("; "));
    Finding::warned(message, "verify that the affected guests can start on the other nodes")
}

fn memory(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let memory: BTreeMap<String, u64> = subject
        .capacities
        .iter()
        .filter_map(|(name, capacity)| Some((name.clone(), capacity.memory?)))
        .collect();
    if memory.is_empty() {
        return Finding::skipped("the available memory of the nodes is unknown");
    }
    let guests = assess(subject)?;
    let mut by_node: BTreeMap<&str, Vec<&HaGuest>> = BTreeMap::new();
    for guest in guests.iter().filter(|guest| guest.is_started) {
        by_node.entry(&guest.node).or_default().push(guest);
    }
    let reported: Vec<&str> = memory.keys().map(String::as_str).collect();
    let mut problems = Vec::new();
    for (node, guests) in by_node {
        let lacks_memory = |(guest, placement): (&HaGuest, recovery::Placement<'_>)| {
            let is_lacking = placement.err()?.iter().any(|obstacle| obstacle.cause == Cause::Memory);
            is_lacking.then(|| format!("{} ({} MiB)", guest.sid, guest.memory))
        };
        let placements = recovery::place(&guests, &reported, &memory);
        let unplaced: Vec<String> = placements.into_iter().filter_map(lacks_memory).collect();
        if !unplaced.is_empty() {
            problems.push(format!("if {node} fails, there is not enough memory for {}", unplaced.join(", ")));
        }
    }
    if problems.is_empty() {
        return Finding::passed("");
    }
    // An offline node may be the cause, because its guests use up memory on the other nodes.
    Finding::failed_due_to(problems.join("; "), recovery::MEMORY_REMEDY, subject.cluster.offline())
}

fn mail(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match mail::probe(subject.node, MAIL_TIMEOUT)? {
        MailState::Responds => Finding::passed(""),
        MailState::Hangs => Finding::failed(
            format!("the mail program does not respond within {} s", MAIL_TIMEOUT.as_secs()),
            "see \"journalctl -t postfix/postdrop\" and check whether /var/spool/postfix is full, or install another \
             mail program",
        ),
        MailState::Missing => Finding::warned(
            "no mail program is installed, so no email is sent when a node is fenced",
            "run apt install postfix, or set up another notification target",
        ),
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use formats::check::Selection;
    use formats::corosync_conf::{ConfNode, LinkAddress, NewCluster};
    use formats::finding::Status;
    use formats::ha_config;
    use observe::gather::gather;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(9);
    const STORAGES: &str = "dir: local\n\tpath /a\n\nnfs: nas\n\tserver x\n";

    /// Returns a corosync.conf with `count` nodes and two links.
    fn conf(count: u32) -> String {
        let address = |link: u8, node: u32| format!("10.{}.0.1{node}", 88 + link);
        let links = (0..2).map(|number| LinkAddress { number, address: address(number, 1), priority: None });
        let mut conf = CorosyncConf::create(&NewCluster {
            cluster_name: "oracle".into(),
            node: "pve1".into(),
            nodeid: 1,
            votes: 1,
            links: links.collect(),
            token_coefficient: None,
        });
        for nodeid in 2..=count {
            let links = (0..2).map(|link| (link, address(link, nodeid))).collect();
            conf.upsert_node(&ConfNode { name: format!("pve{nodeid}"), nodeid, votes: 1, links });
        }
        conf.render()
    }

    /// Returns pve1 in a three-node cluster, with the guest that the tests use as HA resource vm:100.
    fn member() -> Fake {
        let fake = Fake::member("pve1", "10.88.0.11", &conf(3));
        fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
        fake.write("/etc/pve/storage.cfg", STORAGES);
        fake.machine().put_guest(100, "qemu", "pve1", "memory: 2048\nscsi0: nas:100/a.qcow2\n");
        fake
    }

    fn run_checks(fake: &Fake, rules: &str) -> Vec<Finding> {
        let node = fake.node();
        let facts = gather(&node, TIMEOUT);
        let config = Config {
            resources: ha_config::resources(b"vm: 100\n\n"),
            rules: ha_config::rules(rules.as_bytes()),
            ..Config::default()
        };
        let capacity = |(name, memory): (&str, u64)| {
            (name.to_owned(), NodeCapacity { memory: Some(memory), ..NodeCapacity::default() })
        };
        let capacities = [("pve1", 9999), ("pve2", 3000), ("pve3", 1000)].map(capacity).into();
        let cluster = facts.cluster.as_ref().unwrap();
        let subject = Subject {
            node: &node,
            facts: &facts,
            cluster,
            config: &config,
            capacities,
            planned_jobs: &[],
            timeout: TIMEOUT,
        };
        Selection::default().run(CHECKS, &subject)
    }

    fn unmet(fake: &Fake, rules: &str) -> Vec<(String, String)> {
        let checks = run_checks(fake, rules).into_iter().filter(Finding::is_unmet);
        checks.map(|check| (check.id, check.finding)).collect()
    }

    #[test]
    fn healthy_cluster_passes_all_checks() {
        let checks = run_checks(&member(), "");
        assert!(checks.iter().all(|check| check.status == Status::Passed), "{checks:#?}");
    }

    #[test]
    fn each_check_detects_its_problem() {
        type InjectFault = fn(&Fake);
        let cases: [(&str, InjectFault, &str); 9] = [
            ("ha-links", |fake| fake.machine().down_links.extend([(1, 2)]), "not connected: link 1 to pve2"),
            (
                "ha-networks",
                |fake| {
                    let conf = "[global]\n\tfsid = 1\n\tpublic_network = 10.88.0.0/24\n\tcluster_network = 10.89.0.0/24\n";
                    fake.write("/etc/pve/ceph.conf", conf);
                },
                "all corosync links are on Ceph networks",
            ),
            (
                "ha-services",
                |fake| fake.machine().units.get_mut("pve-ha-crm.service").unwrap().active = "failed".into(),
                "pve-ha-crm is not running (state: failed)",
            ),
            (
                "ha-services",
                |fake| drop(fake.machine().units.remove("watchdog-mux.service")),
                "watchdog-mux is not installed",
            ),
            (
                "ha-rules",
                |fake| fake.machine().put_guest(100, "lxc", "pve1", "memory: 512\n"),
                "guest vm:100 does not exist: ID 100 belongs to ct:100",
            ),
            (
                "ha-guests",
                |fake| fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi0: local:100/a.qcow2\n"),
                "vm:100 cannot start on pve2, pve3 without scsi0 on local",
            ),
            (
                "ha-memory",
                |fake| fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "memory: 4096\n"),
                "if pve1 fails, there is not enough memory for vm:100 (4096 MiB)",
            ),
            (
                "ha-mail",
                |fake| {
                    fake.on(|_, cmd| {
                        let (line, timeout) = (cmd.line(), cmd.timeout);
                        let error = host::RunError::TimedOut { line, timeout, tail: String::new() };
                        (cmd.program == "sendmail").then_some(Err(error))
                    });
                },
                "does not respond within 5 s",
            ),
            ("ha-votes", |fake| fake.write("/etc/pve/corosync.conf", conf(2)), "2 votes"),
        ];
        for (id, inject_fault, expected) in cases {
            let fake = member();
            inject_fault(&fake);
            let unmet = unmet(&fake, "");
            let failed_check = unmet.iter().find(|(check_id, _)| check_id == id);
            assert!(failed_check.is_some_and(|(_, finding)| finding.contains(expected)), "{id}: {unmet:?}");
        }
    }

    #[test]
    fn node_whose_votes_decide_the_quorum_is_a_warning() {
        let fake = member();
        fake.write("/etc/pve/corosync.conf", conf(3).replacen("quorum_votes: 1", "quorum_votes: 3", 1));
        let votes = run_checks(&fake, "").remove(0);
        assert!(votes.is_unmet() && !votes.is_fatal(), "{votes:?}");
        assert!(votes.hint.contains("give pve1 1 vote instead of 3"), "{votes:?}");
    }

    #[test]
    fn remedy_is_that_of_the_cause() {
        let fake = member();
        fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
        fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi0: tank:vm-100-disk-0\n");
        fake.write(
            "/etc/pve/replication.cfg",
            "local: 100-0\n\ttarget pve2\n\nlocal: 100-1\n\tdisable\n\ttarget pve3\n",
        );
        let check = run_checks(&fake, "").into_iter().find(|check| check.id == "ha-guests").unwrap();
        assert_eq!(
            check.hint,
            "run \"pvesr enable 100-1\". Or keep the guest off these nodes with a strict rule"
        );
        assert!(check.caused_by.is_empty());
        fake.machine().online = Some(["pve2".to_owned()].into());
        let check = run_checks(&fake, "").into_iter().find(|check| check.id == "ha-guests").unwrap();
        assert_eq!(check.caused_by, ["pve3"]);
    }

    #[test]
    fn guest_with_local_disks_passes_only_with_a_strict_rule() {
        let fake = member();
        fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi0: local:100/a.qcow2\n");
        assert_eq!(unmet(&fake, "node-affinity: home\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n"), []);
        let negative_rule =
            "node-affinity: away\n\taffinity negative\n\tnodes pve2,pve3\n\tresources vm:100\n\tstrict 1\n";
        assert_eq!(unmet(&fake, negative_rule), []);
        assert_eq!(unmet(&fake, "node-affinity: home\n\tnodes pve1\n\tresources vm:100\n").len(), 1);
    }
}
