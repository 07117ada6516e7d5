//! The checks that run on the Ceph plan before anything is changed.

use std::collections::{BTreeMap, BTreeSet};

use formats::ceph::{CephFacts, Status};
use formats::check::Check;
use formats::finding::Finding;
use formats::network::Network;

use super::disks::RefusedDisks;
use super::{DesiredState, Host, Plan, SelectedDisks, Service, Successor, undersized};
use crate::keys;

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
        "No node that gets its first daemon has its own C(/etc/ceph/ceph.conf). Before Ceph is first set up, every \
         node was checked.",
        "Move that file away. Bring all nodes online, and run the playbook without `--limit`.",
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
        "The number of nodes with OSDs is at least the number of replicas of each pool.",
        "Add disks on more nodes to `pve_ceph_osds`, or reduce the size of the pool.",
        hosts,
    ),
    Check::warning(
        "ceph-short-pools",
        "Pools without a requested size, such as the one that Ceph creates for its managers, can also become healthy.",
        "Add disks on more nodes, or reduce the number of replicas with `pveceph pool set POOL --size N`.",
        undersized_pool_check,
    ),
    Check::warning(
        "ceph-successors",
        "If another node can take over the monitor, manager or metadata server of a drained node, it does.",
        "In `pve_ceph_monitors`, `pve_ceph_managers` and `pve_ceph_metadata_servers`, replace the drained node with \
         another one.",
        successors,
    ),
    Check::error(
        "ceph-staged-keys",
        "No monitor is added while clients have both an old and a new key.",
        "Finish [replacing the keys](ceph.md#replace-old-keys) first.",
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
         Ceph](upgrade.md#upgrade-ceph-only).",
        release,
    ),
];

/// The maximum clock offset in seconds: `mon_clock_drift_allowed` (Ceph manual, "Monitor config reference").
const MAX_CLOCK_OFFSET: f64 = 0.05;
/// The memory that each OSD needs, in MiB (`osd_memory_target`).
const OSD_MEMORY_MIB: u64 = 4096;

/// The input to the checks: the plan and the intermediate results of planning.
pub(super) struct Subject<'a> {
    pub(super) desired: &'a DesiredState,
    pub(super) plan: &'a Plan,
    pub(super) osds: &'a SelectedDisks,
    pub(super) refused: &'a RefusedDisks,
    /// The reasons why the requested nodes and OSDs cannot be removed.
    pub(super) removal_problems: Vec<String>,
    /// The reason why no release could be chosen for installation.
    pub(super) release_error: Option<String>,
    /// The number of nodes that have OSDs once the plan is applied.
    pub(super) osd_host_count: usize,
    /// The pools that have more replicas than there are nodes with OSDs, each with its number of replicas.
    pub(super) undersized_pools: &'a BTreeMap<String, usize>,
}

fn leaving(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(&subject.removal_problems, "\"ceph osd tree\" lists the nodes and OSDs")
}

fn nodes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    // `pveceph` would only fail after writing /etc/pve/ceph.conf (PVE/Ceph/Tools.pm, `setup_pve_symlinks`).
    let Subject { desired, plan, .. } = subject;
    let gets_daemons = |name: &String| plan.services.contains_key(name) || plan.osds.contains_key(name);
    let blocked = desired.hosts.iter().filter(|host| {
        gets_daemons(&host.name)
            && host.facts.as_ref().is_some_and(|facts| facts.has_foreign_conf && facts.daemons.is_empty())
    });
    let blocked = blocked.map(|host| host.name.as_str()).collect::<Vec<_>>().join(", ");
    if !blocked.is_empty() {
        return Finding::failed(
            format!("/etc/ceph/ceph.conf on {blocked} is not the link that Proxmox VE needs"),
            "move that file away. If a storage uses it for an external Ceph cluster, move it to /etc/pve/priv/ceph/STORAGE.conf",
        );
    }
    match unreachable_external_ceph(subject.desired) {
        Some(finding) => Finding::failed(
            finding,
            "run \"ceph -s\" on a node to find the cause. Nodes that only use an external Ceph cluster do not need \
             sddc.pve.ceph",
        ),
        None => Finding::failed_if_any(
            &unchecked_nodes(subject.desired),
            "bring these nodes online, and run the playbook without --limit",
        ),
    }
}

fn reinstalled(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    for (host, facts) in desired.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?))) {
        let Some(status) = &facts.status else { continue };
        let is_down = status.monitors.contains(&host.name) && !status.quorum.contains(&host.name);
        if is_down && !facts.daemons.iter().any(|daemon| daemon.starts_with("mon.")) {
            problems.push((host.name.clone(), format!("{} has lost its monitor", host.name)));
        }
        let is_removed =
            |id: &u32| plan.leaving.get(&host.name).is_some_and(|leaving| leaving.osds.contains(id));
        for id in status
            .osds
            .get(&host.name)
            .into_iter()
            .flatten()
            .filter(|id| !status.is_up(**id) && !is_removed(id))
        {
            let has_disk = facts.disks.iter().any(|disk| disk.osds.contains(id));
            if has_disk && !facts.daemons.contains(&format!("osd.{id}")) {
                let problem =
                    format!("{} has the disk of osd.{id}, but the OSD is not set up on it", host.name);
                problems.push((host.name.clone(), problem));
            }
        }
    }
    Finding::failed_on_nodes(
        problems,
        "if the node was reinstalled, run sddc.pve.reinstate -e pve_reinstate=NODE",
    )
}

fn networks(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let (changed, address_errors) = (changed_networks(desired, plan), address_problems(desired, plan));
    let hint = if address_errors.is_empty() {
        "\"grep network /etc/pve/ceph.conf\" shows the current networks"
    } else {
        "give each of these nodes exactly one address in the network (/etc/network/interfaces), or choose \
         another network"
    };
    let problems =
        [multiple_initial_networks(desired), multiple_osd_networks(desired, plan), changed, address_errors]
            .concat();
    Finding::failed_if_any(&problems, hint)
}

fn disks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let problems: Vec<String> =
        subject.refused.iter().map(|(name, reason)| format!("{name}: {reason}")).collect();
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
/// anything to such a cluster (PVE/API2/Ceph/MON.pm, `createmon`), but it would only report this after the packages
/// have been installed.
fn unreachable_external_ceph(desired: &DesiredState) -> Option<String> {
    let inspected = || desired.hosts.iter().filter_map(|host| host.facts.as_ref());
    let monitors = &inspected().find_map(|facts| facts.conf.as_ref())?.monitors;
    let has_monitor = |facts: &CephFacts| facts.daemons.iter().any(|daemon| daemon.starts_with("mon."));
    let is_unreachable =
        !monitors.is_empty() && !inspected().any(|facts| facts.status.is_some() || has_monitor(facts));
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

/// Reports an option that lists several networks for a new Ceph cluster, because `pveceph init` accepts only one
/// network.
fn multiple_initial_networks(desired: &DesiredState) -> Vec<String> {
    let is_configured =
        desired.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let options =
        [("pve_ceph_network", &desired.network), ("pve_ceph_cluster_network", &desired.cluster_network)];
    let options = options.iter().filter(|(_, networks)| !is_configured && networks.len() > 1);
    options
        .map(|(variable, _)| {
            format!("a new Ceph cluster must start with a single network, but {variable} lists several")
        })
        .collect()
}

/// Reports that ceph.conf lists several OSD networks, if OSDs are to be created. `pveceph osd create` looks for an
/// address in a single network, and `ip` rejects a list (PVE/API2/Ceph/OSD.pm, `createosd`). Without this check, the
/// run would fail only after all other work is done.
fn multiple_osd_networks(desired: &DesiredState, plan: &Plan) -> Vec<String> {
    let is_configured =
        desired.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let network_list = if plan.cluster_network.is_empty() { &plan.network } else { &plan.cluster_network };
    if !is_configured
        || plan.osds.is_empty()
        || Network::parse_list(network_list).map_or(0, |networks| networks.len()) < 2
    {
        return Vec::new();
    }
    vec![format!(
        "Proxmox VE cannot create an OSD because ceph.conf lists several networks for OSDs ({network_list}): run \
         \"ceph-volume lvm create --data DISK\" on the node instead"
    )]
}

/// Reports requested networks that differ from the existing ones. The existing networks cannot be changed because
/// daemons are using them.
fn changed_networks(desired: &DesiredState, plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    for (network_kind, variable, requested, existing) in [
        ("public", "pve_ceph_network", &desired.network, &plan.network),
        ("cluster", "pve_ceph_cluster_network", &desired.cluster_network, &plan.cluster_network),
    ] {
        let existing_networks = Network::parse_list(existing).unwrap_or_default();
        if let Some(requested) = requested
            .iter()
            .find(|requested| !existing_networks.is_empty() && !existing_networks.contains(requested))
        {
            problems.push(format!(
                "the Ceph {network_kind} network is {existing}, not {requested}: correct or unset {variable}"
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
        let has_osds = facts.daemons.iter().any(|daemon| daemon.starts_with("osd."))
            || plan.osds.contains_key(&host.name);
        let services = plan.services.get(&host.name).map_or(&[][..], Vec::as_slice);
        let is_new_monitor = services.contains(&Service::Mon)
            && !facts.daemons.iter().any(|daemon| daemon.starts_with("mon."));
        for (network_kind, network_list, is_needed) in [
            ("public", &plan.network, has_osds || !services.is_empty()),
            ("cluster", &plan.cluster_network, has_osds),
        ] {
            let networks = Network::parse_list(network_list).unwrap_or_default();
            if !is_needed || networks.is_empty() {
                continue;
            }
            let addresses_in = |network: &Network| -> Vec<&str> {
                let host_addresses = facts.addresses.iter().map(|entry| entry.address.as_str());
                host_addresses.filter(|address| network.contains(address)).collect()
            };
            // A new monitor needs exactly one address in each public network (PVE/API2/Ceph/MON.pm).
            let needs_every_network = is_new_monitor && network_kind == "public";
            let has_no_address = |network: &Network| addresses_in(network).is_empty();
            if networks.iter().all(has_no_address)
                || needs_every_network && networks.iter().any(has_no_address)
            {
                problems.push(format!(
                    "{} has no address in the {network_kind} network {network_list}",
                    host.name
                ));
            }
            for network in
                networks.iter().filter(|network| needs_every_network && addresses_in(network).len() > 1)
            {
                let address_list = addresses_in(network).join(", ");
                problems.push(format!(
                    "{} has more than one address in the public network {network}: {address_list}",
                    host.name
                ));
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
        |host: &&Host| plan.services.get(&host.name).is_some_and(|assigned| assigned.contains(&Service::Mon));
    for host in desired.hosts.iter().filter(has_monitor) {
        let problem = match host.facts.as_ref().map(|facts| facts.clock_offset) {
            Some(None) => format!("the clock of {} is not synchronised", host.name),
            Some(Some(offset)) if offset.abs() >= MAX_CLOCK_OFFSET => {
                format!("the clock of {} is off by {:.0} ms", host.name, offset.abs() * 1e3)
            }
            _ => continue,
        };
        problems.push((host.name.clone(), problem));
    }
    Finding::failed_on_nodes(problems, "check \"chronyc sources\" on the node")
}

fn memory(&Subject { desired, osds, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    for host in &desired.hosts {
        let Some(facts) = &host.facts else { continue };
        let existing_count = facts.daemons.iter().filter(|daemon| daemon.starts_with("osd.")).count();
        let new_count: u32 =
            osds.get(&host.name).into_iter().flatten().map(|(osd, _)| osd.osds.unwrap_or(1)).sum();
        let count = existing_count as u64 + u64::from(new_count);
        if count > 0 && facts.memory < count * OSD_MEMORY_MIB {
            let problem =
                format!("{} has only {} GiB of memory for {count} OSDs", host.name, facts.memory >> 10);
            problems.push((host.name.clone(), problem));
        }
    }
    Finding::failed_on_nodes(problems, "add memory, or lower osd_memory_target")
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
    let new_osds = osds.iter().flat_map(|(name, disks)| disks.iter().map(move |(osd, _)| (name, osd)));
    let problems: Vec<(String, String)> = new_osds
        .filter(|(_, osd)| !osd.encrypted)
        .map(|(name, osd)| {
            let problem = format!(
                "{name}: all existing OSDs are encrypted, but the new OSD on {} would not be",
                osd.device
            );
            (name.clone(), problem)
        })
        .collect();
    let hint =
        "specify each of these disks in pve_ceph_osds as a mapping with its device and \"encrypted: true\"";
    Finding::failed_on_nodes(problems, hint)
}

fn undersized_pool_check(
    &Subject { undersized_pools, osd_host_count, .. }: &Subject<'_>,
) -> anyhow::Result<Finding> {
    let Some(max_replicas) = undersized_pools.values().max() else { return Finding::passed("") };
    let names = undersized_pools.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
    // Ceph rejects a pool size of 1, so do not suggest it.
    let alternative = match osd_host_count {
        1 => String::new(),
        _ => format!(
            ", or afterwards run \"pveceph pool set POOL --size {osd_host_count} --min_size 2\" for each pool that is not \
             erasure-coded"
        ),
    };
    Finding::failed(
        format!(
            "Ceph cannot become healthy: the replicas of {names} require {max_replicas} nodes with OSDs, but there \
             would be only {osd_host_count}"
        ),
        format!(
            "add disks on more nodes to pve_ceph_osds{alternative}. Until then, the update and upgrade playbooks refuse to \
             run"
        ),
    )
}

/// Reports the daemons of drained nodes that are not replaced because the user has listed the nodes for such daemons.
fn successors(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(status) = desired.hosts.iter().find_map(|host| host.facts.as_ref()?.status.as_ref()) else {
        return Finding::passed("");
    };
    let is_retained = |name: &&String| !desired.drain.contains(name);
    let mut problems = Vec::new();
    for (kind, variable, listed, existing) in [
        (Service::Mon, "pve_ceph_monitors", &desired.monitors, &status.monitors),
        (Service::Mgr, "pve_ceph_managers", &desired.managers, &status.managers),
        (Service::Mds, "pve_ceph_metadata_servers", &desired.metadata_servers, &status.metadata_servers),
    ] {
        let is_planned = |name: &&String| plan.services.get(*name).is_some_and(|kinds| kinds.contains(&kind));
        let names = || desired.hosts.iter().map(|host| &host.name).filter(is_retained);
        let remaining: BTreeSet<&String> =
            existing.iter().filter(is_retained).chain(names().filter(is_planned)).collect();
        if listed.is_some()
            && remaining.len() < existing.len()
            && let Some(candidate) = names().find(|name| !remaining.contains(name))
        {
            problems.push(format!(
                "the number of {}s drops from {} to {}, because {variable} names no successor such as {candidate}",
                kind.display_name(),
                existing.len(),
                remaining.len()
            ));
        }
    }
    Finding::failed_if_any(&problems, "replace the drained node with another one in each of these variables")
}

/// Refuses new monitors during a key migration, because a new monitor may revoke a client's old key as soon as it sees
/// the new key (Proxmox VE manual, "Migrate Cephx Keys").
fn staged_keys(&Subject { desired, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    for (host, facts) in desired.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?))) {
        if plan.services.get(&host.name).is_some_and(|assigned| assigned.contains(&Service::Mon)) {
            problems.extend(keys::new_monitor_problem(&host.name, &facts.daemons, &facts.staged_keys));
        }
    }
    Finding::failed_if_any(&problems, keys::FINISH_MIGRATION_HINT)
}

fn hosts(
    &Subject { desired, plan, osd_host_count, undersized_pools, .. }: &Subject<'_>,
) -> anyhow::Result<Finding> {
    if plan.has_no_disks {
        return Finding::passed("");
    }
    let all_facts: Vec<&CephFacts> = desired.hosts.iter().filter_map(|host| host.facts.as_ref()).collect();
    let current_size = |name: &str| all_facts.iter().find_map(|facts| facts.replicas.get(name)).copied();
    // A pool keeps its current size unless a different size is requested. When nodes are removed, existing pools count
    // even if they are not in the request.
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    if plan.leaving.values().any(|leaving| leaving.successor == Successor::None) {
        sizes.extend(
            all_facts.iter().flat_map(|facts| &facts.replicas).map(|(name, size)| (name.as_str(), *size)),
        );
    }
    for pool in &desired.pools {
        let exists = all_facts.iter().any(|facts| facts.pools.contains(&pool.name));
        let size = match pool.size {
            None if exists => current_size(&pool.name),
            _ => Some(pool.initial_size() as usize),
        };
        sizes.extend(size.map(|size| (pool.name.as_str(), size)));
    }
    // No metadata server could ever serve a new CephFS whose pools are inactive.
    let filesystem_pools = undersized::new_filesystem_pools(desired);
    let inactive = undersized_pools.iter().filter(|(name, size)| {
        filesystem_pools.contains(name) && undersized::is_inactive(**size, osd_host_count)
    });
    sizes.extend(inactive.map(|(name, size)| (name.as_str(), *size)));
    // A pool that already has too few nodes is no worse off as long as it loses none of them.
    let current_host_count =
        all_facts.iter().find_map(|facts| facts.status.as_ref()).map_or(0, |status| status.osds.len());
    let is_unaffected =
        |name: &str, size: usize| osd_host_count >= current_host_count && current_size(name) == Some(size);
    let too_large =
        sizes.into_iter().filter(|(name, size)| *size > osd_host_count && !is_unaffected(name, *size));
    let problems: Vec<String> = too_large
        .map(|(name, size)| {
            format!("pool {name} needs {size} replicas on different nodes, but only {osd_host_count} would have OSDs")
        })
        .collect();
    Finding::failed_if_any(
        &problems,
        "add disks on more nodes to pve_ceph_osds, or reduce the size of the pool",
    )
}
