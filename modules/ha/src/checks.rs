//! Whether high availability works where it is switched on, as one member sees it: asked before that, and of a cluster that has it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use formats::check::Check;
use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, NodeFacts};
use formats::finding::Finding;
use formats::guest_config::GuestConfig;
use formats::ha_config::{RuleIndex, Section};
use formats::network::Network;
use formats::capacity::NodeCapacity;
use formats::{ceph, timeouts, votequorum};
use host::Node;
use tools::guests::{self, Kind};
use tools::mail::{self, MailState};
use tools::services;

use super::places::{Resident, Supplies};
use super::rules::{self, Cluster};
use super::{Config, RULES};

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;
type LookAtNames = fn(&[&str]) -> anyhow::Result<Finding>;

/// All checks of one member, in the order of the report.
pub const CHECKS: &[Check<Look>] = &[
    Check::error(
        "ha-votes",
        "The cluster has at least three votes, from nodes or a quorum device. With fewer, the remaining node \
         fences itself when the other fails. HA checks run only if HA is in use.",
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
        "Move disks to shared storage, eject images and use device mappings, or restrict the guest with a \
         strict rule.",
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
        "The mail program responds. The HA manager waits for it while fencing a node, and recovers no guests \
         in the meantime.",
        "Install postfix, or check whether `/var/spool/postfix` is full.",
        mail,
    ),
];

/// Each node checks its own services, links and mail program. The subject is the members that have not.
pub const OF_ALL_NODES: &[Check<LookAtNames>] = &[Check::error(
    "ha-nodes",
    "Every member was checked, according to O(nodes).",
    "Bring all nodes online, and run the playbook without `--limit`.",
    nodes,
)];

/// A mail is taken within a moment.
const MAIL: Duration = Duration::from_secs(5);
/// Units without which nobody is fenced, and nothing is started elsewhere.
const UNITS: [&str; 3] = ["watchdog-mux", "pve-ha-lrm", "pve-ha-crm"];

/// What is looked at.
pub struct Subject<'a> {
    /// This member.
    pub node: &'a Node,
    /// What is known of it.
    pub facts: &'a NodeFacts,
    /// Its cluster.
    pub cluster: &'a ClusterConfig,
    /// High availability as it is, or as it is to be.
    pub config: &'a Config,
    /// What each node has for guests, as far as that is known.
    pub rooms: BTreeMap<String, NodeCapacity>,
    /// Time for each small program.
    pub timeout: Duration,
}

fn nodes(unchecked: &[&str]) -> anyhow::Result<Finding> {
    match unchecked.is_empty() {
        true => Finding::passed("all of them"),
        false => Finding::failed(
            format!("{} could not be checked", unchecked.join(", ")),
            "bring them up, and run without --limit",
        ),
    }
}

fn rules(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(
        &rules::faults(subject.config, &cluster_of(subject)?),
        "correct pve_ha_resources and pve_ha_rules; \"ha-manager remove vm:100\" and \"ha-manager rules \
         remove NAME\" remove what somebody else has made",
    )
}

fn votes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let conf = CorosyncConf::parse(&subject.cluster.text)?;
    let nodes = conf.nodes();
    let (own, device) = (votequorum::votes(&nodes), conf.qdevice_votes());
    let text = format!("{} votes: {own} of {} nodes, {device} of a quorum device", own + device, nodes.len());
    match own + device {
        3.. if nodes.len() > 1 => Finding::passed(text),
        _ => Finding::failed(text, "add a node (sddc.pve.site) or a quorum device (sddc.pve.qdevice)"),
    }
}

fn links(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["links"])?;
    let name = |id: u32| {
        subject.cluster.nodes.iter().find(|node| node.nodeid == id).map_or("?", |node| node.name.as_str())
    };
    let (mut cut, mut about) = (Vec::new(), BTreeSet::new());
    for link in &subject.facts.links {
        let peers = || link.peers.iter().filter(|peer| !peer.connected);
        about.extend(peers().map(|peer| name(peer.nodeid).to_owned()));
        cut.extend(peers().map(|peer| format!("link {} to {}", link.number, name(peer.nodeid))));
    }
    if subject.facts.links.is_empty() {
        return Finding::failed("corosync reports no link", "see \"journalctl -u corosync\"");
    }
    if cut.is_empty() {
        return Finding::passed(format!("{} links", subject.facts.links.len()));
    }
    let hint = "bring the node up, or repair its network: \"corosync-cfgtool -n\" shows each link";
    Finding::failed_by(format!("not connected: {}", cut.join(", ")), hint, about.into_iter().collect())
}

fn networks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["links"])?;
    let links = &subject.facts.links;
    let mut faults = Vec::new();
    if links.len() < 2 {
        faults.push(
            "corosync has one link: when its switch fails, all nodes with resources reset themselves"
                .to_owned(),
        );
    }
    let conf = subject
        .node
        .pmxcfs()
        .read("/etc/pve/ceph.conf")?
        .as_deref()
        .and_then(ceph::parse_conf)
        .unwrap_or_default();
    let of_ceph: Vec<Network> = [&conf.public_network, &conf.cluster_network]
        .into_iter()
        .flat_map(|list| list.split(','))
        .filter_map(|network| network.trim().parse().ok())
        .collect();
    if !links.is_empty()
        && links.iter().all(|link| of_ceph.iter().any(|network| network.contains(&link.address)))
    {
        faults.push(
            "corosync has links only on the networks of Ceph, which fill up when it recovers".to_owned(),
        );
    }
    Finding::failed_if_any(
        &faults,
        "give each node an address on a network of its own, and corosync a link there (sddc.pve.links)",
    )
}

fn services(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let units = services::query(subject.node, &UNITS, subject.timeout)?;
    let mut faults = Vec::new();
    for (name, unit) in &units {
        match (unit.is_installed(), unit.is_active(), unit.is_enabled()) {
            (false, ..) => faults.push(format!("{name} is not installed")),
            (_, false, _) => faults.push(format!("{name} is {}", unit.active)),
            (.., false) => faults.push(format!("{name} does not start at boot")),
            _ => {}
        }
    }
    Finding::failed_if_any(
        &faults,
        "systemctl enable --now pve-ha-lrm pve-ha-crm; watchdog-mux starts with them, and once only after each boot",
    )
}

fn cluster_of(subject: &Subject<'_>) -> anyhow::Result<Cluster> {
    let mut guests = BTreeMap::new();
    for (node, here) in observe::all_guests(subject.node)? {
        guests.extend(here.iter().map(|guest| (Kind::from_vmlist(&guest.kind).sid(guest.vmid), node.clone())));
    }
    Ok(Cluster { nodes: subject.cluster.nodes.iter().map(|node| node.name.clone()).collect(), guests })
}

/// A resource that is taken to another node when its own fails.
struct Placed<'a> {
    resource: &'a Section,
    vmid: u32,
    kind: Kind,
    home: String,
    config: GuestConfig,
    /// Other nodes that may run it.
    places: Vec<String>,
}

fn placed<'a>(subject: &'a Subject<'_>) -> anyhow::Result<Vec<Placed<'a>>> {
    let known = cluster_of(subject)?;
    let placement = subject.config.placement();
    let (rules, mut placed) = (RuleIndex::new(&placement), Vec::new());
    for resource in subject.config.resources.iter().filter(|resource| resource.is_recovered()) {
        let sid = resource.sid();
        // One that does not exist is reported by the check of rules.
        let Some(home) = known.guests.get(&sid) else { continue };
        let kind = if resource.kind == "ct" { Kind::Lxc } else { Kind::Qemu };
        let vmid = resource.id.parse()?;
        let config = guests::config(subject.node, home, kind, vmid)?;
        let places = known.nodes.iter().filter(|node| *node != home && rules.may_run(&sid, node));
        placed.push(Placed {
            resource,
            vmid,
            kind,
            home: home.clone(),
            config,
            places: places.cloned().collect(),
        });
    }
    Ok(placed)
}

fn guests(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let supplies = Supplies::read(subject.node, subject.rooms.clone())?;
    let (mut faults, mut doubts) = (Vec::new(), Vec::new());
    let all = placed(subject)?;
    for one in &all {
        let guest = Resident { vmid: one.vmid, kind: one.kind, config: &one.config, home: &one.home };
        let mut lacking: BTreeMap<Vec<String>, Vec<&str>> = BTreeMap::new();
        for node in &one.places {
            lacking.entry(supplies.lacks_to_start(guest, node)).or_default().push(node);
        }
        if !one.config.unknown_keys.is_empty() && !one.places.is_empty() {
            doubts.push(format!("{} has {}", one.resource.sid(), one.config.unknown_keys.join(", ")));
        }
        for (missing, nodes) in lacking.iter().filter(|(missing, _)| !missing.is_empty()) {
            let (sid, nodes) = (one.resource.sid(), nodes.join(", "));
            faults.push(format!("{sid} can't start on {nodes} without {}", missing.join(", ")));
        }
    }
    if faults.is_empty() && doubts.is_empty() {
        return Finding::passed(format!("{} resources", all.len()));
    }
    if faults.is_empty() {
        let text = format!("{}, which this version of the collection does not know", doubts.join("; "));
        return Finding::warned(text, "make sure that such a guest starts on the other nodes");
    }
    let hint = format!(
        "move disks and images to a storage that these nodes share, eject images, give each node the devices, bridges and \
         snippets, repair replication, or keep the guest from these nodes by a strict rule ({RULES})"
    );
    Finding::failed(faults.join("; "), hint)
}

fn memory(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let memory: BTreeMap<String, u64> =
        subject.rooms.iter().filter_map(|(name, room)| Some((name.clone(), room.memory?))).collect();
    if memory.is_empty() {
        return Finding::skipped("it is not known how much memory the nodes have left");
    }
    let mut all = placed(subject)?;
    all.retain(|one| one.resource.state() == "started");
    // The largest first: it fits in the fewest places.
    all.sort_by_key(|one| std::cmp::Reverse(one.config.memory));
    let homes: BTreeSet<&String> = all.iter().map(|one| &one.home).collect();
    let mut faults = Vec::new();
    for home in homes {
        let mut left = memory.clone();
        let mut homeless = Vec::new();
        for one in all.iter().filter(|one| one.home == *home && !one.places.is_empty()) {
            let places = one.places.iter().filter_map(|node| Some((*left.get(node)?, node)));
            match places.max().filter(|(room, _)| *room >= one.config.memory) {
                Some((room, node)) => drop(left.insert(node.clone(), room - one.config.memory)),
                None => homeless.push(format!("{} ({} MiB)", one.resource.sid(), one.config.memory)),
            }
        }
        if !homeless.is_empty() {
            faults.push(format!("without {home} there is no room for {}", homeless.join(", ")));
        }
    }
    if faults.is_empty() {
        return Finding::passed("");
    }
    // The guests of a node that is off take the room of others.
    let hint = "add memory, give guests less of it, or remove some of them from high availability";
    Finding::failed_by(faults.join("; "), hint, subject.cluster.offline())
}

fn mail(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match mail::probe(subject.node, MAIL)? {
        MailState::Responds => Finding::passed(""),
        MailState::Hangs => Finding::failed(
            format!("the mail program does not answer within {} s", MAIL.as_secs()),
            "see \"journalctl -t postfix/postdrop\" and whether /var/spool/postfix is full, or install another mail program",
        ),
        MailState::Missing => Finding::warned(
            "there is no mail program: nobody gets a mail about a node that is fenced",
            "apt install postfix, or set up another notification target",
        ),
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use formats::check::Selection;
    use formats::corosync_conf::{ConfNode, LinkAddress, NewCluster};
    use formats::finding::Status;
    use formats::ha_config::parse;
    use observe::gather::gather;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(9);
    const STORAGES: &str = "dir: local\n\tpath /a\n\nnfs: nas\n\tserver x\n";

    /// So many nodes with two links.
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
            conf.put_node(&ConfNode { name: format!("pve{nodeid}"), nodeid, votes: 1, links });
        }
        conf.render()
    }

    /// pve1 of three, with vm:100 of high availability.
    fn member() -> Fake {
        let fake = Fake::member("pve1", "10.88.0.11", &conf(3));
        fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
        fake.write("/etc/pve/storage.cfg", STORAGES);
        fake.machine().put_guest(100, "qemu", "pve1", "memory: 2048\nscsi0: nas:100/a.qcow2\n");
        fake
    }

    fn look(fake: &Fake, rules: &str) -> Vec<Finding> {
        let node = fake.node();
        let facts = gather(&node, LIMIT);
        let config =
            Config { resources: parse(b"vm: 100\n\n"), rules: parse(rules.as_bytes()), ..Config::default() };
        let room =
            |(name, memory): (&str, u64)| (name.to_owned(), NodeCapacity { memory: Some(memory), ..NodeCapacity::default() });
        let rooms = [("pve1", 9999), ("pve2", 3000), ("pve3", 1000)].map(room).into();
        let cluster = facts.cluster.as_ref().unwrap();
        let subject = Subject { node: &node, facts: &facts, cluster, config: &config, rooms, timeout: LIMIT };
        Selection::default().run(CHECKS, &subject)
    }

    fn unmet(fake: &Fake, rules: &str) -> Vec<(String, String)> {
        let checks = look(fake, rules).into_iter().filter(Finding::is_unmet);
        checks.map(|check| (check.id, check.finding)).collect()
    }

    #[test]
    fn a_cluster_that_is_fit_passes() {
        let checks = look(&member(), "");
        assert!(checks.iter().all(|check| check.status == Status::Passed), "{checks:#?}");
    }

    #[test]
    fn each_check_fails_for_its_reason() {
        type Spoil = fn(&Fake);
        let cases: [(&str, Spoil, &str); 9] = [
            ("ha-links", |fake| fake.machine().down_links.extend([(1, 2)]), "not connected: link 1 to pve2"),
            (
                "ha-networks",
                |fake| {
                    let conf = "[global]\n\tfsid = 1\n\tpublic_network = 10.88.0.0/24\n\tcluster_network = 10.89.0.0/24\n";
                    fake.write("/etc/pve/ceph.conf", conf);
                },
                "links only on the networks of Ceph",
            ),
            (
                "ha-services",
                |fake| fake.machine().units.get_mut("pve-ha-crm.service").unwrap().active = "failed".into(),
                "pve-ha-crm is failed",
            ),
            (
                "ha-services",
                |fake| drop(fake.machine().units.remove("watchdog-mux.service")),
                "watchdog-mux is not installed",
            ),
            (
                "ha-rules",
                |fake| fake.machine().put_guest(100, "lxc", "pve1", "memory: 512\n"),
                "there is no guest vm:100: 100 is ct:100",
            ),
            (
                "ha-guests",
                |fake| fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi0: local:100/a.qcow2\n"),
                "vm:100 can't start on pve2, pve3 without scsi0 on local",
            ),
            (
                "ha-memory",
                |fake| fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "memory: 4096\n"),
                "without pve1 there is no room for vm:100 (4096 MiB)",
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
                "does not answer within 5 s",
            ),
            ("ha-votes", |fake| fake.write("/etc/pve/corosync.conf", conf(2)), "2 votes"),
        ];
        for (id, spoil, text) in cases {
            let fake = member();
            spoil(&fake);
            let unmet = unmet(&fake, "");
            let found = unmet.iter().find(|(found, _)| found == id);
            assert!(found.is_some_and(|(_, finding)| finding.contains(text)), "{id}: {unmet:?}");
        }
    }

    #[test]
    fn a_strict_rule_keeps_a_guest_where_its_disks_are() {
        let fake = member();
        fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi0: local:100/a.qcow2\n");
        assert_eq!(unmet(&fake, "node-affinity: home\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n"), []);
        let avoids =
            "node-affinity: away\n\taffinity negative\n\tnodes pve2,pve3\n\tresources vm:100\n\tstrict 1\n";
        assert_eq!(unmet(&fake, avoids), []);
        assert_eq!(unmet(&fake, "node-affinity: home\n\tnodes pve1\n\tresources vm:100\n").len(), 1);
    }
}
