//! Checks whether the desired settings would work on this node. Proxmox VE accepts a network that no node is connected
//! to and a storage that does not exist, and only fails when they are used.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use formats::check::Check;
use formats::facts::{Address, NodeFacts};
use formats::finding::Finding;
use formats::network::Network;
use formats::storages;
use host::Node;
use observe::storage_list;
use tools::{calendar, names, network};

use super::{Config, DesiredSettings, backup};

/// Timeout for each command and connection attempt. Proxmox VE uses the same timeout for a mail server.
const TIMEOUT: Duration = Duration::from_secs(5);
const NOT_REQUESTED: &str = "not requested";

/// The input of the checks.
pub struct Subject<'a> {
    /// This node.
    pub node: &'a Node,
    /// The name of this node.
    pub name: &'a str,
    /// The facts of the other members.
    pub others: &'a [NodeFacts],
    /// The current settings.
    pub current: &'a Config,
    /// The desired settings.
    pub desired: &'a DesiredSettings,
}

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The checks that run before the settings are changed.
pub const CHECKS: &[Check<CheckFn>] = &[
    Check::error(
        "migration-network",
        "The node has exactly one address in the migration network, and can reach the other nodes there over \
         SSH.",
        "Give each node one address in that network, and allow TCP port 22 on it.",
        migration_network,
    ),
    Check::error(
        "mail-server",
        "The node can reach the mail server.",
        "Set `pve_monitoring_smarthost` to a server that every node can reach.",
        mail_server,
    ),
    Check::error(
        "backup-schedule",
        "The schedule is valid in Proxmox VE and has a next run.",
        "Use a schedule such as `02:00` or `sat 21:30`.",
        backup_schedule,
    ),
    Check::error(
        "backup-storage",
        "The storage exists, allows backups, and is enabled on the node.",
        "Enable the storage for backups on all nodes, or choose another storage.",
        backup_storage,
    ),
    Check::warning(
        "backup-shared",
        "The storage is shared, so that backups survive the loss of a node.",
        "Use NFS, SMB or a Proxmox Backup Server if you can.",
        backup_shared,
    ),
    Check::mandatory(
        "backup-kept",
        "The node can read a storage that is new to the job. If that storage already has backups, another \
         job or its own retention settings, a retention is specified, because the job prunes all other \
         backups.",
        "Set `pve_backup_keep`. Use `keep-all=1` to keep every backup.",
        backup_kept,
    ),
];

fn migration_network(&Subject { node, name, others, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(network) = desired.migration.value() else { return Finding::skipped(NOT_REQUESTED) };
    let addresses = network::possible_addresses(node, TIMEOUT)?;
    match addresses_within(network, &addresses)[..] {
        [_] => {}
        [] => {
            return Finding::failed(
                format!("{name} has no address in {network}"),
                "assign it an address in that network, or choose another network",
            );
        }
        ref several => {
            let text = format!("{name} has several addresses in {network}: {}", several.join(", "));
            return Finding::failed(text, "Proxmox VE requires exactly one: specify a smaller network");
        }
    }
    let mut problems = Vec::new();
    for other in others {
        if let [address] = addresses_within(network, &other.addresses)[..]
            && let Err(error) = node.connect(SocketAddr::new(address.parse()?, 22), TIMEOUT)
        {
            problems.push(format!("{name} cannot reach the SSH port of {} at {address}: {error}", other.node));
        }
    }
    Finding::failed_if_any(
        &problems,
        "connect the nodes to that network, and allow TCP port 22 in their firewalls",
    )
}

/// Returns the distinct addresses within `network`. Proxmox VE also ignores duplicates (PVE/Network.pm,
/// `get_local_ip_from_cidr`).
fn addresses_within<'a>(network: &Network, addresses: &'a [Address]) -> Vec<&'a str> {
    let mut found: Vec<&str> =
        addresses.iter().map(|one| one.address.as_str()).filter(|one| network.contains(one)).collect();
    found.sort_unstable();
    found.dedup();
    found
}

fn mail_server(&Subject { node, name, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(route) = desired.mail.value() else { return Finding::skipped(NOT_REQUESTED) };
    let (server, port) = (&route.server, route.port);
    let addresses = match server.parse::<std::net::IpAddr>() {
        Ok(_) => vec![server.clone()],
        Err(_) => names::resolve(node, server, TIMEOUT)?,
    };
    let mut reason = "the host name does not resolve".to_owned();
    for address in addresses {
        match node.connect(SocketAddr::new(address.parse()?, port), TIMEOUT) {
            Ok(_) => return Finding::passed(format!("{server} accepts connections on port {port}")),
            Err(error) => reason = error.to_string(),
        }
    }
    let text = format!("{name} cannot reach the mail server {server} on port {port}: {reason}");
    Finding::failed(text, "set pve_monitoring_smarthost to a server that every node can reach")
}

fn backup_schedule(&Subject { node, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    let hint = "use a schedule such as 02:00 or sat 21:30";
    match calendar::nth_event_after(node, &job.schedule, 1, &[node.now().duration_since(UNIX_EPOCH)?.as_secs()]) {
        Ok(times) if times == [None] => {
            Finding::failed(format!("the schedule {:?} has no next run", job.schedule), hint)
        }
        Ok(_) => Finding::passed(""),
        Err(error) => Finding::failed(format!("the schedule {:?} was rejected: {error:#}", job.schedule), hint),
    }
}

fn backup_storage(&Subject { node, name, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    let (list, id) = (storage_list(node)?, job.storage.as_str());
    let usable = storages::used_by(&list, name).into_iter().map(|(id, _)| id);
    let usable: Vec<String> = usable.filter(|id| storages::accepts_content(&list, id, "backup")).collect();
    let text = match id {
        _ if usable.iter().any(|one| one == id) => return Finding::passed(""),
        _ if !storages::is_defined(&list, id) => format!("storage {id:?} does not exist"),
        _ if !storages::accepts_content(&list, id, "backup") => format!("storage {id} does not allow backups"),
        _ => format!("storage {id} is not enabled on {name}"),
    };
    let others =
        if usable.is_empty() { String::new() } else { format!(", or choose one of: {}", usable.join(", ")) };
    Finding::failed(text, format!("configure it for backups on all nodes{others}"))
}

fn backup_shared(&Subject { node, name, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    if storages::used_by(&storage_list(node)?, name).contains(&(job.storage.clone(), false)) {
        let text = format!(
            "storage {} is not shared, so if a node is lost, the backups of its guests may be lost too",
            job.storage
        );
        return Finding::failed(text, "use NFS, SMB or a Proxmox Backup Server if possible");
    }
    Finding::passed("")
}

fn backup_kept(
    subject @ &Subject { node, name, current, desired, .. }: &Subject<'_>,
) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    if current.backup.uses(&job.storage) || backup_storage(subject)?.is_unmet() {
        return Finding::skipped("the job does not start using a new storage");
    }
    let (id, has_backups) = (&job.storage, !backup::list_backups(node, name, &job.storage)?.is_empty());
    if job.keep.is_some() {
        return Finding::passed("");
    }
    // Proxmox VE prunes per guest, regardless of which job created a backup, and a job's retention takes precedence
    // over the storage's.
    let other = backup::jobs(node)?.into_iter().find(|other| other.value("storage").unwrap_or("local") == id);
    let has_own_retention = current.backup.has_retention(job);
    let reason = match (other, storages::retention(&storage_list(node)?, id)) {
        (Some(other), kept) if has_own_retention || kept.is_some() => {
            format!("is also used by backup job {}", other.id)
        }
        _ if !has_own_retention => return Finding::passed("the storage controls the retention"),
        _ if has_backups => "already contains backups".to_owned(),
        (_, Some(kept)) => format!("has the retention {kept}"),
        _ => return Finding::passed(""),
    };
    let text = format!("storage {id} {reason}, and this job would delete older backups");
    Finding::failed(
        text,
        "specify a retention, for example pve_backup_keep=keep-daily=7,keep-weekly=4, or keep-all=1 to keep every \
         backup",
    )
}
