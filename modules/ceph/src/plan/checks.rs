//! The checks of Ceph's plan.

use std::collections::BTreeMap;

use formats::ceph::{CephFacts, Status};
use formats::check::Check;
use formats::finding::Finding;
use formats::network::Network;

use super::disks::Refused;
use super::{Chosen, Host, Plan, Service, Successor, Wanted, short};

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// All checks, in the order of the report.
pub(super) const CHECKS: &[Check<Look>] = &[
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

/// `mon_clock_drift_allowed` (Ceph's manual, "Monitor config reference").
const CLOCKS: f64 = 0.05;
/// `osd_memory_target`, in MiB.
const OSD_MEMORY: u64 = 4096;

/// The plan, and what came up while it was made.
pub(super) struct Subject<'a> {
    pub(super) wanted: &'a Wanted,
    pub(super) plan: &'a Plan,
    pub(super) osds: &'a Chosen,
    pub(super) refused: &'a Refused,
    /// Why nodes and OSDs that are to leave can't.
    pub(super) cannot_leave: Vec<String>,
    /// Why there is no release to install.
    pub(super) no_release: Option<String>,
    /// How many nodes have OSDs in the end.
    pub(super) hosts: usize,
    /// Pools that want more copies than that, each with how many.
    pub(super) short: &'a BTreeMap<String, usize>,
}

fn leaving(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(&subject.cannot_leave, "\"ceph osd tree\" shows nodes and OSDs")
}

fn nodes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match elsewhere(subject.wanted) {
        Some(finding) => Finding::failed(
            finding,
            "\"ceph -s\" on a node says why; nodes that only use a Ceph on other hosts need no sddc.pve.ceph",
        ),
        None => Finding::failed_if_any(&unseen(subject.wanted), "bring them up, and run without --limit"),
    }
}

fn reinstalled(&Subject { wanted, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut faults = Vec::new();
    for (host, facts) in wanted.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?))) {
        let Some(status) = &facts.status else { continue };
        let is_down = status.monitors.contains(&host.name) && !status.quorum.contains(&host.name);
        if is_down && !facts.daemons.iter().any(|daemon| daemon.starts_with("mon.")) {
            faults.push(format!("{} has lost its monitor", host.name));
        }
        let leaves = |id: &u32| plan.leaving.get(&host.name).is_some_and(|leaving| leaving.osds.contains(id));
        for id in
            status.osds.get(&host.name).into_iter().flatten().filter(|id| !status.is_up(**id) && !leaves(id))
        {
            let has_disk = facts.disks.iter().any(|disk| disk.osds.contains(id));
            if has_disk && !facts.daemons.contains(&format!("osd.{id}")) {
                faults.push(format!("{} has the disk of osd.{id}, which is not set up there", host.name));
            }
        }
    }
    Finding::failed_if_any(&faults, "after a new installation, run sddc.pve.reinstate -e pve_reinstate=NODE")
}

fn networks(&Subject { wanted, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let (others, addresses) = (other_networks(wanted, plan), address_faults(wanted, plan));
    let hint = match addresses.is_empty() {
        true => "\"grep network /etc/pve/ceph.conf\" shows the current networks",
        false => {
            "give each of these nodes one address there (/etc/network/interfaces), or choose another network"
        }
    };
    let faults = [several_networks(wanted), several_for_osds(wanted, plan), others, addresses].concat();
    Finding::failed_if_any(&faults, hint)
}

fn disks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let faults: Vec<String> = subject.refused.iter().map(|(name, why)| format!("{name}: {why}")).collect();
    let hint = "correct pve_ceph_osds: \"sddc.pve.ceph --check\" shows each node's disks that could be used";
    Finding::failed_if_any(&faults, hint)
}

fn release(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(
        subject.no_release.as_slice(),
        "give pve_ceph_version the release that the other nodes have, as in squid: Ceph's release changes on all nodes together, \
         by sddc.pve.upgrade -e pve_upgrade_ceph=RELEASE",
    )
}

/// A Ceph whose monitors are on other hosts, and that does not answer these nodes: `pveceph` can make nothing beside it
/// (PVE/API2/Ceph/MON.pm, `createmon`), and would say so when the packages are there.
fn elsewhere(wanted: &Wanted) -> Option<String> {
    let known = || wanted.hosts.iter().filter_map(|host| host.facts.as_ref());
    let monitors = &known().find_map(|facts| facts.conf.as_ref())?.monitors;
    let has_monitor = |facts: &CephFacts| facts.daemons.iter().any(|one| one.starts_with("mon."));
    let is_silent =
        !monitors.is_empty() && !known().any(|facts| facts.status.is_some() || has_monitor(facts));
    is_silent.then(|| {
        format!(
            "/etc/pve/ceph.conf names monitors that are on none of these nodes ({}), and Ceph does not answer",
            monitors.join(", ")
        )
    })
}

fn unseen(wanted: &Wanted) -> Vec<String> {
    let is_there =
        wanted.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let unseen = wanted.hosts.iter().filter(|host| host.facts.is_none() && !is_there);
    unseen.map(|host| format!("{} could not be checked, and may have a Ceph", host.name)).collect()
}

/// `pveceph init` takes one.
fn several_networks(wanted: &Wanted) -> Vec<String> {
    let is_there =
        wanted.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let faults =
        [("pve_ceph_network", &wanted.network), ("pve_ceph_cluster_network", &wanted.cluster_network)];
    let faults = faults.iter().filter(|(_, networks)| !is_there && networks.len() > 1);
    faults
        .map(|(variable, _)| format!("a new Ceph begins with one network, and {variable} names several"))
        .collect()
}

/// `pveceph osd create` looks for an address in one (PVE/API2/Ceph/OSD.pm, `createosd`; `ip` refuses a list), when all else is done.
fn several_for_osds(wanted: &Wanted, plan: &Plan) -> Vec<String> {
    let is_there =
        wanted.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.conf.is_some());
    let text = if plan.cluster_network.is_empty() { &plan.network } else { &plan.cluster_network };
    if !is_there || plan.osds.is_empty() || Network::parse_list(text).map_or(0, |networks| networks.len()) < 2 {
        return Vec::new();
    }
    vec![format!(
        "Proxmox VE can't create an OSD if ceph.conf names several networks for them ({text}): \"ceph-volume lvm create \
         --data DISK\" on the node creates one"
    )]
}

/// A network that is there can't be changed here: its daemons use it.
fn other_networks(wanted: &Wanted, plan: &Plan) -> Vec<String> {
    let mut faults = Vec::new();
    for (what, variable, asked, there) in [
        ("public", "pve_ceph_network", &wanted.network, &plan.network),
        ("cluster", "pve_ceph_cluster_network", &wanted.cluster_network, &plan.cluster_network),
    ] {
        let known = Network::parse_list(there).unwrap_or_default();
        if let Some(asked) = asked.iter().find(|asked| !known.is_empty() && !known.contains(asked)) {
            faults.push(format!(
                "the {what} network of Ceph is {there}, not {asked}: correct {variable}, or leave it out"
            ));
        }
    }
    faults
}

/// Each node needs an address for the part that it has: monitors, managers and metadata servers only in the public network.
fn address_faults(wanted: &Wanted, plan: &Plan) -> Vec<String> {
    let mut faults = Vec::new();
    for host in wanted.hosts.iter().filter(|host| !wanted.drain.contains(&host.name)) {
        let Some(facts) = &host.facts else { continue };
        let has_osds =
            facts.daemons.iter().any(|one| one.starts_with("osd.")) || plan.osds.contains_key(&host.name);
        let services = plan.services.get(&host.name).map_or(&[][..], Vec::as_slice);
        let is_new_monitor =
            services.contains(&Service::Mon) && !facts.daemons.iter().any(|one| one.starts_with("mon."));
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
            // A monitor gets one address in each (PVE/API2/Ceph/MON.pm).
            let is_everywhere = is_new_monitor && what == "public";
            let has_none = |network: &Network| own(network).is_empty();
            if networks.iter().all(has_none) || is_everywhere && networks.iter().any(has_none) {
                faults.push(format!("{} has no address in the {what} network {text}", host.name));
            }
            for network in networks.iter().filter(|network| is_everywhere && own(network).len() > 1) {
                let several = own(network).join(", ");
                faults.push(format!("{} has several in the public network {network}: {several}", host.name));
            }
        }
    }
    faults.dedup();
    faults
}

fn clocks(&Subject { wanted, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut faults = Vec::new();
    // OSDs bear seconds.
    let has_monitor =
        |host: &&Host| plan.services.get(&host.name).is_some_and(|own| own.contains(&Service::Mon));
    for host in wanted.hosts.iter().filter(has_monitor) {
        match host.facts.as_ref().map(|facts| facts.clock_offset) {
            Some(None) => faults.push(format!("the clock of {} is not synchronized", host.name)),
            Some(Some(offset)) if offset.abs() >= CLOCKS => {
                faults.push(format!("the clock of {} is {:.0} ms off", host.name, offset.abs() * 1e3));
            }
            _ => {}
        }
    }
    Finding::failed_if_any(&faults, "see \"chronyc sources\" on the node")
}

fn memory(&Subject { wanted, osds, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut faults = Vec::new();
    for host in &wanted.hosts {
        let Some(facts) = &host.facts else { continue };
        let there = facts.daemons.iter().filter(|one| one.starts_with("osd.")).count();
        let new: u32 = osds.get(&host.name).into_iter().flatten().map(|(osd, _)| osd.osds.unwrap_or(1)).sum();
        let count = there as u64 + u64::from(new);
        if count > 0 && facts.memory < count * OSD_MEMORY {
            faults.push(format!("{} has {} GiB of memory for {count} OSDs", host.name, facts.memory >> 10));
        }
    }
    Finding::failed_if_any(&faults, "add memory, or lower osd_memory_target")
}

/// Who replaces the disk of an encrypted OSD wants the next one to be so, too.
fn encryption(&Subject { wanted, osds, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut statuses = wanted.hosts.iter().filter_map(|host| host.facts.as_ref()?.status.as_ref());
    let all_are = |status: &Status| {
        let count = status.osds.values().flatten().count();
        count > 0 && status.encrypted >= count
    };
    if !statuses.next().is_some_and(all_are) {
        return Finding::passed("");
    }
    let new = osds.iter().flat_map(|(name, disks)| disks.iter().map(move |(osd, _)| (name, osd)));
    let faults: Vec<String> = new
        .filter(|(_, osd)| !osd.encrypted)
        .map(|(name, osd)| {
            format!("{name}: all OSDs of this Ceph are encrypted, and the one on {} would not be", osd.device)
        })
        .collect();
    let hint =
        "write each of these disks in pve_ceph_osds as a mapping of its device and \"encrypted: true\"";
    Finding::failed_if_any(&faults, hint)
}

fn short_pools(&Subject { short, hosts, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(most) = short.values().max() else { return Finding::passed("") };
    let names = Vec::from_iter(short.keys().map(String::as_str)).join(", ");
    // Ceph refuses a single copy.
    let fewer = match hosts {
        1 => String::new(),
        _ => format!(
            ", or afterwards run \"pveceph pool set POOL --size {hosts} --min_size 2\" for each that is not erasure coded"
        ),
    };
    Finding::failed(
        format!(
            "Ceph can't become healthy: {most} nodes must have OSDs for the copies of {names}, and {hosts} have"
        ),
        format!("name disks of more nodes in pve_ceph_osds{fewer}; until then update and upgrade refuse"),
    )
}

/// A new monitor may end the old key when it first sees the new one (Proxmox's manual, "Migrate Cephx Keys").
fn staged_keys(&Subject { wanted, plan, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut faults = Vec::new();
    for (host, facts) in wanted.hosts.iter().filter_map(|host| Some((host, host.facts.as_ref()?))) {
        let has_one = facts.daemons.iter().any(|one| one.starts_with("mon."));
        let gets_one = plan.services.get(&host.name).is_some_and(|own| own.contains(&Service::Mon));
        if gets_one && !has_one && !facts.staged_keys.is_empty() {
            faults.push(format!(
                "{} would get a monitor while {} has two keys",
                host.name,
                facts.staged_keys.join(", ")
            ));
        }
    }
    Finding::failed_if_any(
        &faults,
        "refresh the clients, and run sddc.pve.ceph -e pve_ceph_keys=clients-refreshed first",
    )
}

fn hosts(&Subject { wanted, plan, hosts, short, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if plan.is_without_disks {
        return Finding::passed("");
    }
    let there: Vec<&CephFacts> = wanted.hosts.iter().filter_map(|host| host.facts.as_ref()).collect();
    let copies = |name: &str| there.iter().find_map(|facts| facts.copies.get(name)).copied();
    // Whatever is not asked for stays: what a pool has counts, also one that nobody names while nodes leave.
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    if plan.leaving.values().any(|leaving| leaving.successor == Successor::None) {
        sizes.extend(there.iter().flat_map(|facts| &facts.copies).map(|(name, size)| (name.as_str(), *size)));
    }
    for pool in &wanted.pools {
        let is_there = there.iter().any(|facts| facts.pools.contains(&pool.name));
        let size = match pool.size {
            None if is_there => copies(&pool.name),
            _ => Some(pool.initial_size() as usize),
        };
        sizes.extend(size.map(|size| (pool.name.as_str(), size)));
    }
    // No metadata server would ever serve it.
    let of_files = short::of_new_filesystem(wanted);
    let inactive =
        short.iter().filter(|(name, size)| of_files.contains(name) && short::is_inactive(**size, hosts));
    sizes.extend(inactive.map(|(name, size)| (name.as_str(), *size)));
    // A pool that has too few nodes today, and keeps them, is none the worse for this.
    let now = there.iter().find_map(|facts| facts.status.as_ref()).map_or(0, |status| status.osds.len());
    let is_kept = |name: &str, size: usize| hosts >= now && copies(name) == Some(size);
    let too_large = sizes.into_iter().filter(|(name, size)| *size > hosts && !is_kept(name, *size));
    let faults: Vec<String> = too_large
        .map(|(name, size)| {
            format!("pool {name} needs {size} copies on different nodes, and {hosts} have OSDs")
        })
        .collect();
    Finding::failed_if_any(
        &faults,
        "name disks of more nodes in pve_ceph_osds, or give the pool a smaller size",
    )
}
