//! Plans the changes needed to reach the desired Ceph configuration, and checks whether they are possible. The code is
//! pure: it only uses facts gathered from the nodes.

mod checks;
mod disks;
mod leaving;
#[cfg(test)]
mod tests;
mod undersized;

use std::collections::{BTreeMap, BTreeSet};

use formats::ceph::{CephFacts, DesiredOsd, DesiredPool, Status};
use formats::check::{self, Check, Selection};
use formats::finding::Finding;
use formats::network::Network;
use result_docs::Documented;
use serde::Serialize;
use tools::ceph;

use super::{Service, firewall, release};
use checks::{CHECKS, Subject};
use disks::SelectedDisks;
pub(super) use disks::{database, find};
pub use leaving::{Leaving, Successor};

const MAX_MONITORS: usize = 5;
const METADATA_SERVERS: usize = 2;

/// A node, its facts and the disks specified for it.
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// Node name.
    pub name: String,
    /// The address at which the other nodes reach this node.
    pub address: String,
    /// The Ceph facts of the node, or `None` if they could not be gathered.
    pub facts: Option<CephFacts>,
    /// The disks that should hold OSDs.
    pub osds: Vec<DesiredOsd>,
}

/// The desired Ceph configuration.
#[derive(Clone, Debug, Default)]
pub struct DesiredState {
    /// All nodes, in inventory order.
    pub hosts: Vec<Host>,
    /// The public networks, used by monitors and clients.
    pub network: Vec<Network>,
    /// The networks for traffic between OSDs.
    pub cluster_network: Vec<Network>,
    /// The nodes that should run a monitor.
    pub monitors: Option<Vec<String>>,
    /// The nodes that should run a manager.
    pub managers: Option<Vec<String>>,
    /// The nodes that should run a metadata server.
    pub metadata_servers: Option<Vec<String>>,
    /// The pools that should exist.
    pub pools: Vec<DesiredPool>,
    /// The name of a CephFS that should exist.
    pub filesystem: Option<String>,
    /// The Ceph release to install.
    pub release: Option<String>,
    /// The nodes and OSDs to remove from Ceph permanently.
    pub drain: Vec<String>,
    /// The OSDs whose disks are replaced, each given by its ID or its disk.
    pub replace: Vec<String>,
    /// The IDs of the checks whose failure is ignored.
    pub ignore: Vec<String>,
}

/// The planned changes and the results of the checks.
#[derive(Clone, Debug, Default, Serialize, Documented)]
pub struct Plan {
    /// The result of every check.
    pub checks: Vec<Finding>,
    /// Public network, used by monitors and clients.
    #[result(sample = "10.10.3.0/24")]
    pub network: String,
    /// Network for traffic between OSDs.
    #[result(sample = "10.10.4.0/24")]
    pub cluster_network: String,
    /// Nodes on which packages are missing.
    #[result(sample = [])]
    pub install: Vec<String>,
    /// Release to install on those nodes, or C(null) if no node has Ceph yet and Proxmox VE chooses.
    #[result(sample = "squid")]
    pub release: Option<String>,
    /// Networks from which the Proxmox VE firewall blocks Ceph traffic.
    #[serde(rename = "let_in")]
    #[result(sample = [])]
    pub networks_to_allow: Vec<String>,
    /// The node that gets the first monitor, or C(null) if a monitor already exists.
    #[serde(rename = "first")]
    #[result(sample = "node1")]
    pub first_monitor_host: Option<String>,
    /// Daemons other than OSDs that each node should run.
    #[result(sample = r#"{"node1": ["mon", "mgr"]}"#)]
    pub services: BTreeMap<String, Vec<Service>>,
    /// Nodes that get new OSDs.
    #[result(sample = ["node1"])]
    pub osd_hosts: Vec<String>,
    /// Disks that get new OSDs, by node, in the format that M(sddc.pve.pve_ceph) accepts.
    #[result(sample = r#"{"node1": [{"device": "/dev/disk/by-id/ata-Maker_Disk_S1"}]}"#)]
    pub osds: BTreeMap<String, Vec<DesiredOsd>>,
    /// Whether the nodes must create their OSDs one at a time, because some OSDs replace others.
    // Ceph gives the lowest free ID in the cluster to the first request.
    #[serde(rename = "osds_in_turn")]
    pub create_osds_sequentially: bool,
    /// What to remove from each node, in the format that M(sddc.pve.pve_ceph_leave) accepts: C(osds), C(services) and
    /// C(successor).
    #[result(sample = r#"{"node4": {"osds": [3], "services": ["mon"], "successor": "none"}}"#)]
    pub leaving: BTreeMap<String, Leaving>,
    /// Lost nodes that still have entries in Ceph.
    #[result(sample = [])]
    pub lost: Vec<String>,
    /// Names in O(drain) that an earlier run has already removed.
    #[serde(rename = "unknown")]
    #[result(sample = [])]
    pub already_removed: Vec<String>,
    /// Whether there are no OSDs and no disks were specified.
    #[serde(rename = "is_without_disks")]
    pub has_no_disks: bool,
    /// Pools that have more replicas than there are nodes with OSDs.
    #[result(sample = [])]
    pub undersized_pools: Vec<String>,
    /// Checks of M(sddc.pve.pve_cluster_validate) that cannot pass with so few nodes.
    #[serde(rename = "out_of_reach")]
    #[result(sample = [])]
    pub unsatisfiable_checks: Vec<&'static str>,
    /// A description of each planned change.
    pub steps: Vec<String>,
    /// What else those changes write or restart.
    #[result(version_added = "1.3.0")]
    pub side_effects: Vec<String>,
    /// The usable disks of each node, ready to copy into the inventory, and the reasons why the other disks cannot be
    /// used.
    pub disks: Vec<String>,
}

/// Computes the plan and runs the checks on it.
pub fn plan(desired: &DesiredState) -> Plan {
    let inspected_hosts = || desired.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?)));
    let status = inspected_hosts().find_map(|(_, facts)| facts.status.clone()).unwrap_or_default();
    let conf = inspected_hosts().find_map(|(_, facts)| facts.conf.clone());
    let mut plan = Plan { services: services(desired, &status), ..Plan::default() };
    let host_network = |host: &Host| {
        let address =
            host.facts.as_ref()?.addresses.iter().find(|candidate| candidate.address == host.address)?;
        Network::containing(&address.address, address.prefix)
    };
    let join_networks =
        |networks: &[Network]| networks.iter().map(Network::to_string).collect::<Vec<_>>().join(",");
    (plan.network, plan.cluster_network) = match &conf {
        Some(conf) => (conf.public_network.clone(), conf.cluster_network.clone()),
        None => {
            let default_network =
                desired.hosts.iter().find_map(host_network).filter(|_| desired.network.is_empty());
            let network =
                join_networks(&desired.network.iter().copied().chain(default_network).collect::<Vec<_>>());
            let cluster_network = if desired.cluster_network.is_empty() {
                network.clone()
            } else {
                join_networks(&desired.cluster_network)
            };
            (network, cluster_network)
        }
    };
    plan.install = inspected_hosts()
        .filter(|(_, facts)| !facts.missing_packages.is_empty())
        .map(|(host, _)| host.name.clone())
        .collect();
    let release = if plan.install.is_empty() {
        Ok(None)
    } else {
        let in_use = status.release.or_else(|| release::in_use(inspected_hosts().map(|(_, facts)| facts)));
        release::choose(desired.release.as_deref(), in_use)
    };
    plan.release = release.clone().unwrap_or_default();
    let conf_is_absent = conf.is_none();
    if conf.is_none_or(|conf| conf.monitors.is_empty()) {
        let has_monitor = |host: &&Host| {
            plan.services.get(&host.name).is_some_and(|assigned| assigned.contains(&Service::Mon))
        };
        plan.first_monitor_host = desired.hosts.iter().find(has_monitor).map(|host| host.name.clone());
    }
    // If Ceph is configured but does not respond, any OSD on a disk may belong to it.
    let is_status_known = conf_is_absent || !status.monitors.is_empty();
    let (osds, refused) = disks::osds(desired, is_status_known.then_some(&status));
    for (name, new_osds) in osds.iter().filter(|(_, new_osds)| !new_osds.is_empty()) {
        plan.osds.insert(name.clone(), new_osds.iter().map(|(osd, _)| osd.clone()).collect());
    }
    plan.osd_hosts = plan.osds.keys().cloned().collect();
    plan.networks_to_allow = networks_to_allow(desired, &plan);
    let removals = leaving::leaving(desired, &status, &plan.osds);
    (plan.leaving, plan.lost, plan.already_removed) =
        (removals.by_node, removals.lost, removals.already_removed);
    plan.create_osds_sequentially =
        !status.destroyed.is_empty() || plan.leaving.values().any(|leaving| !leaving.osds.is_empty());
    let is_permanent = |leaving: &&Leaving| leaving.successor == Successor::None;
    let is_removed = |name: &String, id: &u32| {
        plan.leaving.get(name).filter(is_permanent).is_some_and(|leaving| leaving.osds.contains(id))
    };
    // Removing a node that is already lost does not reduce the number of nodes available for data.
    let is_lost = |name: &String| {
        plan.lost.contains(name) && plan.leaving.values().any(|leaving| is_permanent(&leaving))
    };
    let keeps_an_osd =
        |(name, ids): &(&String, &Vec<u32>)| !is_lost(name) && ids.iter().any(|id| !is_removed(name, id));
    let hosts = status.osds.iter().filter(keeps_an_osd).map(|(name, _)| name);
    // A refused disk still counts, because it is intended for an OSD.
    let hosts: BTreeSet<&String> =
        hosts.chain(&plan.osd_hosts).chain(refused.iter().map(|(name, _)| name)).collect();
    plan.has_no_disks = hosts.is_empty() && refused.is_empty();
    // A node also counts if it has an OSD ID reserved for a replacement disk.
    let host_count =
        hosts.iter().copied().chain(status.destroyed_by_host.keys()).collect::<BTreeSet<_>>().len();
    let new_osd_counts = plan.osds.values().flatten().map(|osd| osd.osds.unwrap_or(1) as usize);
    let undersized_pools = undersized::pools(
        desired,
        host_count,
        status.osds.values().map(Vec::len).chain(new_osd_counts).sum(),
    );
    plan.undersized_pools = undersized_pools.keys().cloned().collect();
    plan.undersized_pools.extend(undersized::requested_pools(desired, host_count));
    plan.unsatisfiable_checks.extend((!undersized_pools.is_empty()).then_some("ceph-copies"));
    plan.unsatisfiable_checks.extend(
        undersized_pools
            .values()
            .any(|size| undersized::is_inactive(*size, host_count))
            .then_some("ceph-data"),
    );
    let subject = Subject {
        undersized_pools: &undersized_pools,
        desired,
        plan: &plan,
        osds: &osds,
        refused: &refused,
        removal_problems: removals.problems,
        release_error: release.err(),
        osd_host_count: hosts.len(),
    };
    plan.checks = Selection::ignoring(&desired.ignore).run(CHECKS, &subject);
    plan.steps = steps(desired, &plan, &osds);
    plan.side_effects = side_effects(&plan);
    plan.disks = inspected_hosts()
        .flat_map(|(host, facts)| tools::disks::candidates(&host.name, &facts.disks))
        .collect();
    plan
}

/// Describes the checks of the plan for the documentation.
pub fn checks() -> Vec<Check> {
    check::describe(CHECKS)
}

/// Returns the Ceph networks that an enabled firewall still blocks.
fn networks_to_allow(desired: &DesiredState, plan: &Plan) -> Vec<String> {
    let mut firewall_sources =
        desired.hosts.iter().filter_map(|host| host.facts.as_ref()?.firewall_networks.as_ref());
    let networks =
        Network::parse_list(&format!("{},{}", plan.network, plan.cluster_network)).unwrap_or_default();
    let blocked = firewall_sources.next().map(|allowed| firewall::blocked_networks(&networks, allowed));
    blocked.unwrap_or_default().iter().map(Network::to_string).collect()
}

/// Assigns monitors, managers and metadata servers to nodes, keeping the existing ones. The default number of monitors
/// is odd and at most five, because adding a monitor to an odd number does not improve fault tolerance.
fn services(desired: &DesiredState, status: &Status) -> BTreeMap<String, Vec<Service>> {
    let is_retained = |name: &&String| !desired.drain.contains(name);
    let names: Vec<&String> = desired.hosts.iter().map(|host| &host.name).filter(is_retained).collect();
    let count = names.len().min(MAX_MONITORS);
    let count = if count.is_multiple_of(2) { count.saturating_sub(1) } else { count };
    let select_hosts = |existing: &[String], count: usize, preferred: &[String]| -> Vec<String> {
        let mut selected: Vec<String> = existing.iter().filter(is_retained).cloned().collect();
        for name in preferred.iter().chain(names.iter().copied()) {
            if selected.len() < count && !selected.contains(name) {
                selected.push(name.clone());
            }
        }
        selected
    };
    let monitors = desired.monitors.clone().unwrap_or_else(|| select_hosts(&status.monitors, count, &[]));
    let managers = desired
        .managers
        .clone()
        .unwrap_or_else(|| select_hosts(&status.managers, count.min(monitors.len()), &monitors));
    let metadata_servers = desired.metadata_servers.clone().unwrap_or_else(|| match desired.filesystem {
        Some(_) => select_hosts(&status.metadata_servers, METADATA_SERVERS.min(names.len()), &monitors),
        None => Vec::new(),
    });
    let mut services: BTreeMap<String, Vec<Service>> = BTreeMap::new();
    for (kind, hosts) in
        [(Service::Mon, monitors), (Service::Mgr, managers), (Service::Mds, metadata_servers)]
    {
        for name in hosts.into_iter().filter(|name| is_retained(&name)) {
            services.entry(name).or_default().push(kind);
        }
    }
    services
}

fn side_effects(plan: &Plan) -> Vec<String> {
    let Plan { network, cluster_network, .. } = plan;
    let installation = "installing the packages replaces /etc/apt/sources.list.d/ceph.sources, unless the repository is \
         manual or that file names a mirror, and restarts pvedaemon and pveproxy";
    let configuration = format!(
        "write /etc/pve/ceph.conf with the public network {network} and the cluster network {cluster_network}, and the \
         keyrings in /etc/pve/priv, /etc/pve/ceph and /etc/ceph"
    );
    let daemons = "each new daemon gets a systemd unit and a directory in /var/lib/ceph, and its node gets the link \
         /etc/ceph/ceph.conf";
    let lines = [
        (!plan.install.is_empty(), installation),
        (plan.first_monitor_host.is_some(), &configuration),
        (plan.first_monitor_host.is_some() || !plan.osds.is_empty(), daemons),
    ];
    lines.into_iter().filter(|(applies, _)| *applies).map(|(_, line)| line.to_owned()).collect()
}

fn steps(desired: &DesiredState, plan: &Plan, osds: &SelectedDisks) -> Vec<String> {
    let mut steps = Vec::new();
    if !plan.networks_to_allow.is_empty() {
        steps.push(format!(
            "allow Ceph traffic from {} in the Proxmox VE firewall",
            plan.networks_to_allow.join(", ")
        ));
    }
    steps.extend(plan.lost.iter().map(|name| format!("remove the lost node {name} from Ceph")));
    for host in &desired.hosts {
        let Some(facts) = &host.facts else { continue };
        let mut additions = Vec::new();
        if !facts.missing_packages.is_empty() {
            additions.push("the Ceph packages".to_owned());
        }
        for service in plan.services.get(&host.name).into_iter().flatten() {
            if ceph::daemon_id(&facts.daemons, service.short_name(), &host.name).is_none() {
                additions.push(format!("a {}", service.display_name()));
            }
        }
        for (osd, disk) in osds.get(&host.name).into_iter().flatten() {
            let count = osd.osds.unwrap_or(1);
            let description = if count == 1 { "an OSD".to_owned() } else { format!("{count} OSDs") };
            let database = osd.db_device.iter().map(|device| format!(" with its database on {device}"));
            let (size, database) = (formats::disk::format_size(disk.size), database.collect::<String>());
            additions.push(format!("{description} on {} ({size}){database}", osd.device));
        }
        if !additions.is_empty() {
            steps.push(format!("{}: add {}", host.name, additions.join(", ")));
        }
        if let Some(leaving) = plan.leaving.get(&host.name) {
            let osds = leaving.osds.iter().map(|id| format!("osd.{id}"));
            let services = leaving.services.iter().map(|service| format!("the {}", service.display_name()));
            let removals: Vec<String> = osds.chain(services).collect();
            let suffix = match leaving.successor {
                Successor::None => "",
                Successor::Later => " (reserving the OSD ID for a replacement disk)",
                Successor::Now => " (reusing the OSD ID for the new disk)",
                Successor::Existing => " once the data has moved to the new disk",
            };
            steps.push(format!("{}: remove {}{suffix}", host.name, removals.join(", ")));
            steps.extend(
                leaving::wipe_step(facts, &leaving.osds).map(|step| format!("{}: {step}", host.name)),
            );
        }
    }
    if !plan.osds.is_empty() {
        steps.push("if the creation of an OSD fails, wipe its disk again".to_owned());
    }
    steps
}
