//! What is to be done for the Ceph that is wanted, and what prevents it. Pure: takes what was gathered from the nodes.

mod checks;
mod disks;
mod leaving;
mod short;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use formats::ceph::{CephFacts, Status, DesiredOsd, DesiredPool};
use formats::check::{self, Check, Selection};
use formats::finding::Finding;
use formats::network::Network;
use serde::Serialize;
use tools::ceph;

use super::{Service, firewall, release};
use checks::{CHECKS, Subject};
use disks::Chosen;
pub(super) use disks::{database, find};
pub use leaving::{Leaving, Successor};

const MOST_MONITORS: usize = 5;
const METADATA_SERVERS: usize = 2;

/// A node and the disks that are named for it.
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// Node name.
    pub name: String,
    /// Where others reach it.
    pub address: String,
    /// What is there; `None` where it could not be looked at.
    pub facts: Option<CephFacts>,
    /// Disks with OSDs.
    pub osds: Vec<DesiredOsd>,
}

/// What is wanted.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// All nodes, in the inventory's order.
    pub hosts: Vec<Host>,
    /// Networks of monitors and clients.
    pub network: Vec<Network>,
    /// Networks of the OSDs among themselves.
    pub cluster_network: Vec<Network>,
    /// Nodes with a monitor.
    pub monitors: Option<Vec<String>>,
    /// Nodes with a manager.
    pub managers: Option<Vec<String>>,
    /// Nodes with a metadata server.
    pub metadata_servers: Option<Vec<String>>,
    /// Pools.
    pub pools: Vec<DesiredPool>,
    /// A CephFS.
    pub filesystem: Option<String>,
    /// Release of the packages.
    pub release: Option<String>,
    /// Nodes that nothing of Ceph is to stay on, and OSDs that go for good.
    pub drain: Vec<String>,
    /// OSDs whose disks are replaced, by number or disk.
    pub replace: Vec<String>,
    /// Checks that may fail.
    pub ignore: Vec<String>,
}

/// What comes of it.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Plan {
    /// What was checked.
    pub checks: Vec<Finding>,
    /// Network of monitors and clients.
    pub network: String,
    /// Network of the OSDs among themselves.
    pub cluster_network: String,
    /// Nodes that lack packages.
    pub install: Vec<String>,
    /// The release that they get; Proxmox VE's own choice where there is none yet.
    pub release: Option<String>,
    /// Networks that Proxmox VE's firewall is to let in.
    pub let_in: Vec<String>,
    /// The node that begins, where there is no monitor yet.
    pub first: Option<String>,
    /// Daemons that each node is to have in the end, apart from OSDs.
    pub services: BTreeMap<String, Vec<Service>>,
    /// Nodes that get OSDs.
    pub osd_hosts: Vec<String>,
    /// Disks that get OSDs, by node.
    pub osds: BTreeMap<String, Vec<DesiredOsd>>,
    /// Whether nodes make their OSDs one after the other: Ceph gives the lowest free number of the whole cluster to whoever asks first,
    /// and the numbers of OSDs that are replaced belong to their nodes.
    pub osds_in_turn: bool,
    /// What leaves each node.
    pub leaving: BTreeMap<String, Leaving>,
    /// Nodes that are gone for good, of which Ceph still knows something.
    pub lost: Vec<String>,
    /// What is to leave, and has left in an earlier run.
    pub unknown: Vec<String>,
    /// There is no OSD, and none was asked for.
    pub is_without_disks: bool,
    /// Checks of the running cluster that can't pass with so few nodes, and for which nobody need wait.
    pub out_of_reach: Vec<&'static str>,
    /// Each step, in a line.
    pub steps: Vec<String>,
    /// Each node's disks that could serve, and why the others can't.
    pub disks: Vec<String>,
}

/// Makes the plan.
pub fn plan(wanted: &Wanted) -> Plan {
    let known = || wanted.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?)));
    let status = known().find_map(|(_, facts)| facts.status.clone()).unwrap_or_default();
    let conf = known().find_map(|(_, facts)| facts.conf.clone());
    let mut plan = Plan { services: services(wanted, &status), ..Plan::default() };
    let own = |host: &Host| {
        let address = host.facts.as_ref()?.addresses.iter().find(|own| own.address == host.address)?;
        Network::containing(&address.address, address.prefix)
    };
    let text = |networks: &[Network]| networks.iter().map(Network::to_string).collect::<Vec<_>>().join(",");
    (plan.network, plan.cluster_network) = match &conf {
        Some(conf) => (conf.public_network.clone(), conf.cluster_network.clone()),
        None => {
            let own = wanted.hosts.iter().find_map(own).filter(|_| wanted.network.is_empty());
            let network = text(&wanted.network.iter().copied().chain(own).collect::<Vec<_>>());
            let beside = if wanted.cluster_network.is_empty() {
                network.clone()
            } else {
                text(&wanted.cluster_network)
            };
            (network, beside)
        }
    };
    plan.install =
        known().filter(|(_, facts)| !facts.missing.is_empty()).map(|(host, _)| host.name.clone()).collect();
    let release = match plan.install.is_empty() {
        true => Ok(None),
        false => {
            let there = status.release.or_else(|| release::there(known().map(|(_, facts)| facts)));
            release::chosen(wanted.release.as_deref(), there)
        }
    };
    plan.release = release.clone().unwrap_or_default();
    let conf_is_absent = conf.is_none();
    if conf.is_none_or(|conf| conf.monitors.is_empty()) {
        let has_monitor =
            |host: &&Host| plan.services.get(&host.name).is_some_and(|own| own.contains(&Service::Mon));
        plan.first = wanted.hosts.iter().find(has_monitor).map(|host| host.name.clone());
    }
    // Ceph that is there and does not answer may know any.
    let is_known = conf_is_absent || !status.monitors.is_empty();
    let (osds, refused) = disks::osds(wanted, is_known.then_some(&status));
    for (name, new) in osds.iter().filter(|(_, new)| !new.is_empty()) {
        plan.osds.insert(name.clone(), new.iter().map(|(osd, _)| osd.clone()).collect());
    }
    plan.osd_hosts = plan.osds.keys().cloned().collect();
    plan.let_in = let_in(wanted, &plan);
    let farewell = leaving::leaving(wanted, &status, &plan.osds);
    (plan.leaving, plan.lost, plan.unknown) = (farewell.of_nodes, farewell.lost, farewell.unknown);
    plan.osds_in_turn =
        !status.kept.is_empty() || plan.leaving.values().any(|leaving| !leaving.osds.is_empty());
    let for_good = |leaving: &&Leaving| leaving.successor == Successor::None;
    let leaves = |name: &String, id: &u32| {
        plan.leaving.get(name).filter(for_good).is_some_and(|leaving| leaving.osds.contains(id))
    };
    // What is gone already leaves the others no fewer places than they have.
    let is_lost =
        |name: &String| plan.lost.contains(name) && plan.leaving.values().any(|leaving| for_good(&leaving));
    let keeps_one =
        |(name, ids): &(&String, &Vec<u32>)| !is_lost(name) && ids.iter().any(|id| !leaves(name, id));
    let hosts = status.osds.iter().filter(keeps_one).map(|(name, _)| name);
    // A disk that is refused is still meant for an OSD.
    let hosts: BTreeSet<&String> =
        hosts.chain(&plan.osd_hosts).chain(refused.iter().map(|(name, _)| name)).collect();
    plan.is_without_disks = hosts.is_empty() && refused.is_empty();
    // A place that waits for its next disk counts.
    let places = hosts.iter().copied().chain(status.kept_by_host.keys()).collect::<BTreeSet<_>>().len();
    let new = plan.osds.values().flatten().map(|osd| osd.osds.unwrap_or(1) as usize);
    let short = short::pools(wanted, places, status.osds.values().map(Vec::len).chain(new).sum());
    plan.out_of_reach.extend((!short.is_empty()).then_some("ceph-copies"));
    plan.out_of_reach
        .extend(short.values().any(|size| short::is_inactive(*size, places)).then_some("ceph-data"));
    let subject = Subject {
        short: &short,
        wanted,
        plan: &plan,
        osds: &osds,
        refused: &refused,
        cannot_leave: farewell.faults,
        no_release: release.err(),
        hosts: hosts.len(),
    };
    plan.checks = Selection::ignoring(&wanted.ignore).run(CHECKS, &subject);
    plan.steps = steps(wanted, &plan, &osds);
    plan.disks = known().flat_map(|(host, facts)| disks::candidates(&host.name, &facts.disks)).collect();
    plan
}

/// What is checked.
pub fn checks() -> Vec<Check> {
    check::describe(CHECKS)
}

/// Networks from which Ceph is not let in yet by a firewall that is on.
fn let_in(wanted: &Wanted, plan: &Plan) -> Vec<String> {
    let mut filtering = wanted.hosts.iter().filter_map(|host| host.facts.as_ref()?.let_in.as_ref());
    let networks = Network::parse_list(&format!("{},{}", plan.network, plan.cluster_network)).unwrap_or_default();
    let lacking = filtering.next().map(|let_in| firewall::lacking(&networks, let_in));
    lacking.unwrap_or_default().iter().map(Network::to_string).collect()
}

/// An odd number, five at most: an even one bears no more failures. Those that are there stay.
fn services(wanted: &Wanted, status: &Status) -> BTreeMap<String, Vec<Service>> {
    let stays = |name: &&String| !wanted.drain.contains(name);
    let names: Vec<&String> = wanted.hosts.iter().map(|host| &host.name).filter(stays).collect();
    let count = names.len().min(MOST_MONITORS);
    let count = if count.is_multiple_of(2) { count.saturating_sub(1) } else { count };
    let filled = |there: &[String], count: usize, first: &[String]| -> Vec<String> {
        let mut chosen: Vec<String> = there.iter().filter(stays).cloned().collect();
        for name in first.iter().chain(names.iter().copied()) {
            if chosen.len() < count && !chosen.contains(name) {
                chosen.push(name.clone());
            }
        }
        chosen
    };
    let monitors = wanted.monitors.clone().unwrap_or_else(|| filled(&status.monitors, count, &[]));
    let managers = wanted
        .managers
        .clone()
        .unwrap_or_else(|| filled(&status.managers, count.min(monitors.len()), &monitors));
    let metadata = wanted.metadata_servers.clone().unwrap_or_else(|| match wanted.filesystem {
        Some(_) => filled(&status.metadata_servers, METADATA_SERVERS.min(names.len()), &monitors),
        None => Vec::new(),
    });
    let mut services: BTreeMap<String, Vec<Service>> = BTreeMap::new();
    for (kind, hosts) in [(Service::Mon, monitors), (Service::Mgr, managers), (Service::Mds, metadata)] {
        for name in hosts.into_iter().filter(|name| stays(&name)) {
            services.entry(name).or_default().push(kind);
        }
    }
    services
}

fn steps(wanted: &Wanted, plan: &Plan, osds: &Chosen) -> Vec<String> {
    let mut steps = Vec::new();
    if !plan.let_in.is_empty() {
        steps.push(format!("Proxmox VE's firewall lets Ceph in from {}", plan.let_in.join(", ")));
    }
    steps.extend(plan.lost.iter().map(|name| format!("remove the lost node {name} from Ceph")));
    for host in &wanted.hosts {
        let Some(facts) = &host.facts else { continue };
        let mut parts = Vec::new();
        if !facts.missing.is_empty() {
            parts.push("Ceph's packages".to_owned());
        }
        for service in plan.services.get(&host.name).into_iter().flatten() {
            if ceph::daemon_id(&facts.daemons, service.word(), &host.name).is_none() {
                parts.push(format!("a {}", service.title()));
            }
        }
        for (osd, disk) in osds.get(&host.name).into_iter().flatten() {
            let count = osd.osds.unwrap_or(1);
            let what = if count == 1 { "an OSD".to_owned() } else { format!("{count} OSDs") };
            parts.push(format!("{what} on {} ({})", osd.device, disks::size(disk.size)));
        }
        if !parts.is_empty() {
            steps.push(format!("{} gets {}", host.name, parts.join(", ")));
        }
        if let Some(leaving) = plan.leaving.get(&host.name) {
            let osds = leaving.osds.iter().map(|id| format!("osd.{id}"));
            let services = leaving.services.iter().map(|service| format!("its {}", service.title()));
            let what: Vec<String> = osds.chain(services).collect();
            let then = match leaving.successor {
                Successor::None => "",
                Successor::Later => ", whose place is kept for the next disk",
                Successor::Now => ", whose place the new disk takes",
                Successor::There => " when the new disk has its data",
            };
            steps.push(format!("{} loses {}{then}", host.name, what.join(", ")));
        }
    }
    steps
}
