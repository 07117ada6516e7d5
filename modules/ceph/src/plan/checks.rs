//! The checks that run on the Ceph plan before anything is changed.

use std::collections::BTreeMap;

use formats::ceph::{CephFacts, Status};
use formats::check::Check;
use formats::finding::Finding;
use formats::network::Network;

use super::disks::Refused;
use super::{Chosen, Host, Plan, Service, Successor, DesiredState, undersized};

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// All checks, in the order in which they are reported.
pub(super) const CHECKS: &[Check<CheckFn>] = &[
    Check::mandatory(
        "ceph-leaving",
        "The nodes and OSDs to be removed from Ceph exist and were checked.",
        "Specify the nodes and OSDs as `ceph osd tree` lists them.",
        leaving,
    ),
    Check::error(
        "ceph-nodes",
        "Every node was checked. This is required only before Ceph is first set up.",
        "Bring all nodes online, and run the playbook without `--limit`.",
        nodes,
    ),
    Check::error(
        "ceph-reinstalled",
        "Each node still has its monitor, and the OSDs on its disks are set up.",
        "If the node was reinstalled, run `reinstate` for it.",
        reinstalled,
    ),
    Check::error(
        "ceph-networks",
        "Each node has exactly one address in each Ceph network, and the networks have not changed.",
        "Give each node one address in each Ceph network. The networks of an existing Ceph cluster are set \
         in `/etc/pve/ceph.conf`.",
        networks,
    ),
    Check::error(
        "ceph-clocks",
        "Each clock is within 50 ms of its time source, which is the most that Ceph monitors tolerate.",
        "Check that `chronyc sources` lists a reachable time server.",
        clocks,
    ),
    Check::warning(
        "ceph-memory",
        "Each node has 4 GiB of memory per OSD.",
        "Add memory, or lower `osd_memory_target`.",
        memory,
    ),
    Check::error(
        "ceph-hosts",
        "At least as many nodes have OSDs as a pool has copies.",
        "Add disks on more nodes to `pve_ceph_osds`, or reduce the size of the pool.",
        hosts,
    ),
    Check::warning(
        "ceph-short-pools",
        "All other pools can become healthy too, such as the pool that Ceph creates for its managers.",
        "Add disks on more nodes, or reduce the number of copies with `pveceph pool set POOL --size N`.",
        short_pools,
    ),
    Check::error(
        "ceph-staged-keys",
        "No monitor is added while clients have both an old and a new key.",
        "Finish [replacing the keys](../collection/roles/ceph/README.md#replace-old-keys) first.",
        staged_keys,
    ),
    Check::mandatory(
        "ceph-disks",
        "Each specified disk exists, and is either empty or already holds its OSD.",
        "Correct `pve_ceph_osds`. Run the playbook with `--check` to list the usable disks.",
        disks,
    ),
    Check::error(
        "ceph-encryption",
        "New OSDs are encrypted if all existing OSDs are.",
        "Set `encrypted: true` for each new disk.",
        encryption,
    ),
    Check::mandatory(
        "ceph-release",
        "A node that installs Ceph gets the same release as the other nodes.",
        "Set `pve_ceph_version` to the release of the other nodes, or [upgrade \
         Ceph](../collection/roles/upgrade/README.md#only-ceph).",
        release,
    ),
];

/// The maximum clock offset in seconds: `mon_clock_drift_allowed` (Ceph manual, "Monitor config reference").
const MAX_CLOCK_OFFSET: f64 = 0.05;
/// The memory that each OSD needs, in MiB (`osd_memory_target`).
const OSD_MEMORY: u64 = 4096;

/// The input of the checks: the plan and the intermediate results of planning.
pub(super) struct Subject<'a> {
    pub(super) desired: &'a DesiredState,
    pub(super) plan: &'a Plan,
    pub(super) osds: &'a Chosen,
    pub(super) refused: &'a Refused,
    /// The reasons why the requested nodes and OSDs cannot be removed.
    pub(super) removal_problems: Vec<String>,
    /// The reason why no release could be chosen for installation.
    pub(super) release_error: Option<String>,
    /// The number of nodes that have OSDs once the plan is applied.
    pub(super) hosts: usize,
    /// The pools that need more copies than there are such nodes, with their number of copies.
    pub(super) undersized_pools: &'a BTreeMap<String, usize>,
}

fn leaving(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(&subject.removal_problems, "\"ceph osd tree\" lists the nodes and OSDs")
}

fn nodes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match unreachable_external_ceph(subject.desired) {
        Some(finding) => Finding::failed(
            finding,
            "run \"ceph -s\" on a node to find the cause. Nodes that only use an external Ceph cluster do not need \
             sddc.pve.ceph",
        ),
        None => Finding::failed_if_any(&unchecked_nodes(subject.desired), "bring these nodes online, and run the playbook without --limit"),
    }
}

fn reinstalled(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    for (host, facts) in desired.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?))) {
        let Some(status) = &facts.status else { continue };
        let is_down = status.monitors.contains(&host.name) && !status.quorum.contains(&host.name);
        if is_down && !facts.daemons.iter().any(|daemon| daemon.starts_with("mon.")) {
            problems.push(format!("{} has lost its monitor", host.name));
        }
        let leaves = |id: &u32| plan.leaving.get(&host.name).is_some_and(|leaving| leaving.osds.contains(id));
        for id in
            status.osds.get(&host.name).into_iter().flatten().filter(|id| !status.is_up(**id) && !leaves(id))
        {
            let has_disk = facts.disks.iter().any(|disk| disk.osds.contains(id));
            if has_disk && !facts.daemons.contains(&format!("osd.{id}")) {
                problems.push(format!("{} has the disk of osd.{id}, but the OSD is not set up on it", host.name));
            }
        }
    }
    Finding::failed_if_any(&problems, "if the node was reinstalled, run sddc.pve.reinstate -e pve_reinstate=NODE")
}

fn networks(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let (others, addresses) = (changed_networks(desired, plan), address_problems(desired, plan));
    let hint = match addresses.is_empty() {
        true => "\"grep network /etc/pve/ceph.conf\" shows the current networks",
        false => {
            "give each of these nodes exactly one address in the network (/etc/network/interfaces), or choose \
             another network"
        }
    };
    let problems = [multiple_initial_networks(desired), multiple_osd_networks(desired, plan), others, addresses].concat();
    Finding::failed_if_any(&problems, hint)
}

fn disks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let problems: Vec<String> = subject.refused.iter().map(|(name, why)| format!("{name}: {why}")).collect();
    let hint = "correct pve_ceph_osds: \"sddc.pve.ceph --check\" lists the usable disks of each node";
    Finding::failed_if_any(&problems, hint)
}

fn release(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(
        subject.release_error.as_slice(),
        "set pve_ceph_version to the release of the other nodes, such as squid. To change the release on all nodes \
         together, run sddc.pve.upgrade -e pve_upgrade_ceph=RELEASE",
    )
}

/// Detects a Ceph cluster whose monitors are on other hosts and do not respond to these nodes. `pveceph` cannot add
/// anything to such a cluster (PVE/API2/Ceph/MON.pm, `createmon`), but would report this only after the packages are
/// installed.
fn unreachable_external_ceph(desired: &DesiredState) -> Option<String> {
    let known = || desired.hosts.iter().filter_map(|host| host.facts.as_ref());
    let monitors = &known().find_map(|facts| facts.conf.as_ref())?.monitors;
    let has_monitor = |facts: &CephFacts| facts.daemons.iter().any(|daemon| daemon.starts_with("mon."));
    let is_unreachable =
        !monitors.is_empty() && !known().any(|facts| facts.status.is_some() || has_monitor(facts));
    is_unreachable.then(|| {
        format!(
            "/etc/pve/ceph.conf lists monitors that are not on any of these nodes ({}), and Ceph does not respond",
            monitors.join(", ")
        )
    })
}

fn unchecked_nodes(desired: &DesiredState) -> Vec<String> {
    let is_configured =
        desired.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let unchecked = desired.hosts.iter().filter(|host| host.facts.is_none() && !is_configured);
    unchecked.map(|host| format!("{} could not be checked and may already have Ceph", host.name)).collect()
}

/// Reports a list of networks for a new Ceph cluster, because `pveceph init` accepts only one.
fn multiple_initial_networks(desired: &DesiredState) -> Vec<String> {
    let is_configured =
        desired.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let problems =
        [("pve_ceph_network", &desired.network), ("pve_ceph_cluster_network", &desired.cluster_network)];
    let problems = problems.iter().filter(|(_, networks)| !is_configured && networks.len() > 1);
    problems
        .map(|(variable, _)| format!("a new Ceph cluster must start with a single network, but {variable} lists several"))
        .collect()
}

/// Reports a list of OSD networks in ceph.conf if OSDs are to be created. `pveceph osd create` looks for an address in
/// a single network, and `ip` rejects a list (PVE/API2/Ceph/OSD.pm, `createosd`). This would fail only after all other
/// work is done.
fn multiple_osd_networks(desired: &DesiredState, plan: &Plan) -> Vec<String> {
    let is_configured =
        desired.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let text = if plan.cluster_network.is_empty() { &plan.network } else { &plan.cluster_network };
    if !is_configured || plan.osds.is_empty() || Network::parse_list(text).map_or(0, |networks| networks.len()) < 2 {
        return Vec::new();
    }
    vec![format!(
        "Proxmox VE cannot create an OSD because ceph.conf lists several networks for OSDs ({text}): run \
         \"ceph-volume lvm create --data DISK\" on the node instead"
    )]
}

/// Reports requested networks that differ from the existing ones, which cannot be changed here because daemons use
/// them.
fn changed_networks(desired: &DesiredState, plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    for (what, variable, requested, existing) in [
        ("public", "pve_ceph_network", &desired.network, &plan.network),
        ("cluster", "pve_ceph_cluster_network", &desired.cluster_network, &plan.cluster_network),
    ] {
        let known = Network::parse_list(existing).unwrap_or_default();
        if let Some(requested) = requested.iter().find(|requested| !known.is_empty() && !known.contains(requested)) {
            problems.push(format!(
                "the Ceph {what} network is {existing}, not {requested}: correct or unset {variable}"
            ));
        }
    }
    problems
}

/// Reports nodes without the addresses that their daemons need. Monitors, managers and metadata servers only need an
/// address in the public network.
fn address_problems(desired: &DesiredState, plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    for host in desired.hosts.iter().filter(|host| !desired.drain.contains(&host.name)) {
        let Some(facts) = &host.facts else { continue };
        let has_osds =
            facts.daemons.iter().any(|daemon| daemon.starts_with("osd.")) || plan.osds.contains_key(&host.name);
        let services = plan.services.get(&host.name).map_or(&[][..], Vec::as_slice);
        let is_new_monitor =
            services.contains(&Service::Mon) && !facts.daemons.iter().any(|daemon| daemon.starts_with("mon."));
        for (what, text, is_needed) in [
            ("public", &plan.network, has_osds || !services.is_empty()),
            ("cluster", &plan.cluster_network, has_osds),
        ] {
            let networks = Network::parse_list(text).unwrap_or_default();
            if !is_needed || networks.is_empty() {
                continue;
            }
            let own = |network: &Network| -> Vec<&str> {
                let all = facts.addresses.iter().map(|own| own.address.as_str());
                all.filter(|own| network.contains(own)).collect()
            };
            // A new monitor needs exactly one address in each public network (PVE/API2/Ceph/MON.pm).
            let needs_every_network = is_new_monitor && what == "public";
            let has_none = |network: &Network| own(network).is_empty();
            if networks.iter().all(has_none) || needs_every_network && networks.iter().any(has_none) {
                problems.push(format!("{} has no address in the {what} network {text}", host.name));
            }
            for network in networks.iter().filter(|network| needs_every_network && own(network).len() > 1) {
                let several = own(network).join(", ");
                problems.push(format!("{} has more than one address in the public network {network}: {several}", host.name));
            }
        }
    }
    problems.dedup();
    problems
}

fn clocks(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    // Only nodes with a monitor are checked, because OSDs tolerate an offset of several seconds.
    let has_monitor =
        |host: &&Host| plan.services.get(&host.name).is_some_and(|own| own.contains(&Service::Mon));
    for host in desired.hosts.iter().filter(has_monitor) {
        match host.facts.as_ref().map(|facts| facts.clock_offset) {
            Some(None) => problems.push(format!("the clock of {} is not synchronised", host.name)),
            Some(Some(offset)) if offset.abs() >= MAX_CLOCK_OFFSET => {
                problems.push(format!("the clock of {} is off by {:.0} ms", host.name, offset.abs() * 1e3));
            }
            _ => {}
        }
    }
    Finding::failed_if_any(&problems, "check \"chronyc sources\" on the node")
}

fn memory(&Subject { desired, osds, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    for host in &desired.hosts {
        let Some(facts) = &host.facts else { continue };
        let existing = facts.daemons.iter().filter(|daemon| daemon.starts_with("osd.")).count();
        let new: u32 = osds.get(&host.name).into_iter().flatten().map(|(osd, _)| osd.osds.unwrap_or(1)).sum();
        let count = existing as u64 + u64::from(new);
        if count > 0 && facts.memory < count * OSD_MEMORY {
            problems.push(format!("{} has only {} GiB of memory for {count} OSDs", host.name, facts.memory >> 10));
        }
    }
    Finding::failed_if_any(&problems, "add memory, or lower osd_memory_target")
}

/// Requires new OSDs to be encrypted if all existing ones are, so that replacing a disk does not silently drop its
/// encryption.
fn encryption(&Subject { desired, osds, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut statuses = desired.hosts.iter().filter_map(|host| host.facts.as_ref()?.status.as_ref());
    let all_encrypted = |status: &Status| {
        let count = status.osds.values().flatten().count();
        count > 0 && status.encrypted >= count
    };
    if !statuses.next().is_some_and(all_encrypted) {
        return Finding::passed("");
    }
    let new = osds.iter().flat_map(|(name, disks)| disks.iter().map(move |(osd, _)| (name, osd)));
    let problems: Vec<String> = new
        .filter(|(_, osd)| !osd.encrypted)
        .map(|(name, osd)| {
            format!("{name}: all existing OSDs are encrypted, but the new OSD on {} would not be", osd.device)
        })
        .collect();
    let hint =
        "specify each of these disks in pve_ceph_osds as a mapping with its device and \"encrypted: true\"";
    Finding::failed_if_any(&problems, hint)
}

fn short_pools(&Subject { undersized_pools, hosts, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(max_copies) = undersized_pools.values().max() else { return Finding::passed("") };
    let names = Vec::from_iter(undersized_pools.keys().map(String::as_str)).join(", ");
    // Ceph rejects a pool size of 1, so do not suggest it.
    let alternative = match hosts {
        1 => String::new(),
        _ => format!(
            ", or afterwards run \"pveceph pool set POOL --size {hosts} --min_size 2\" for each pool that is not \
             erasure-coded"
        ),
    };
    Finding::failed(
        format!(
            "Ceph cannot become healthy: {max_copies} nodes need OSDs to hold the copies of {names}, but only {hosts} \
             would have any"
        ),
        format!("add disks on more nodes to pve_ceph_osds{alternative}. Until then, the update and upgrade playbooks refuse to \
             run"),
    )
}

/// Refuses new monitors during a key migration, because a new monitor may revoke the old key when it first sees the new
/// one (Proxmox VE manual, "Migrate Cephx Keys").
fn staged_keys(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    for (host, facts) in desired.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?))) {
        let has_monitor = facts.daemons.iter().any(|daemon| daemon.starts_with("mon."));
        let gets_monitor = plan.services.get(&host.name).is_some_and(|own| own.contains(&Service::Mon));
        if gets_monitor && !has_monitor && !facts.staged_keys.is_empty() {
            problems.push(format!(
                "{} would get a monitor while {} has both an old and a new key",
                host.name,
                facts.staged_keys.join(", ")
            ));
        }
    }
    Finding::failed_if_any(
        &problems,
        "first refresh the clients, then run sddc.pve.ceph -e pve_ceph_keys=clients-refreshed",
    )
}

fn hosts(&Subject { desired, plan, hosts, undersized_pools, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if plan.is_without_disks {
        return Finding::passed("");
    }
    let all_facts: Vec<&CephFacts> = desired.hosts.iter().filter_map(|host| host.facts.as_ref()).collect();
    let copies = |name: &str| all_facts.iter().find_map(|facts| facts.copies.get(name)).copied();
    // A pool keeps its current size unless another one is requested. When nodes are removed, existing pools count even
    // if they are not in the request.
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    if plan.leaving.values().any(|leaving| leaving.successor == Successor::None) {
        sizes.extend(all_facts.iter().flat_map(|facts| &facts.copies).map(|(name, size)| (name.as_str(), *size)));
    }
    for pool in &desired.pools {
        let exists = all_facts.iter().any(|facts| facts.pools.contains(&pool.name));
        let size = match pool.size {
            None if exists => copies(&pool.name),
            _ => Some(pool.initial_size() as usize),
        };
        sizes.extend(size.map(|size| (pool.name.as_str(), size)));
    }
    // No metadata server could ever serve a new CephFS whose pools are inactive.
    let filesystem_pools = undersized::new_filesystem_pools(desired);
    let inactive =
        undersized_pools.iter().filter(|(name, size)| filesystem_pools.contains(name) && undersized::is_inactive(**size, hosts));
    sizes.extend(inactive.map(|(name, size)| (name.as_str(), *size)));
    // A pool that already has too few nodes is no worse off as long as it loses none of them.
    let current_hosts = all_facts.iter().find_map(|facts| facts.status.as_ref()).map_or(0, |status| status.osds.len());
    let is_kept = |name: &str, size: usize| hosts >= current_hosts && copies(name) == Some(size);
    let too_large = sizes.into_iter().filter(|(name, size)| *size > hosts && !is_kept(name, *size));
    let problems: Vec<String> = too_large
        .map(|(name, size)| {
            format!("pool {name} needs {size} copies on different nodes, but only {hosts} would have OSDs")
        })
        .collect();
    Finding::failed_if_any(
        &problems,
        "add disks on more nodes to pve_ceph_osds, or reduce the size of the pool",
    )
}
