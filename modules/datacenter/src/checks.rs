//! Checks whether the desired settings would work on this node. Proxmox VE accepts a network that no node is connected
//! to, or a storage that does not exist, and fails only when the setting is used.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use formats::check::Check;
use formats::facts::{Address, NodeFacts};
use formats::finding::Finding;
use formats::network::Network;
use host::Node;
use observe::storage_list;
use tools::{calendar, names, network};

use super::{Config, DesiredSettings, backup};

/// Timeout for each command and connection attempt. Proxmox VE uses the same timeout for a mail server.
const TIMEOUT: Duration = Duration::from_secs(5);
const NOT_REQUESTED: &str = "not requested";

/// The input to the checks.
pub struct Subject<'a> {
    /// This node.
    pub node: &'a Node,
    /// The name of this node.
    pub own_name: &'a str,
    /// The facts of the other members.
    pub other_members: &'a [NodeFacts],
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
        "The node has exactly one address in the migration network, and can reach the other nodes over SSH on that \
         network.",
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
        "The schedule is valid in Proxmox VE and has a future run time.",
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
        "When the job starts using a new storage, the node can read that storage. A retention policy must be \
         specified if the storage already has backups, another job or its own retention settings, because the job \
         prunes every backup that its policy does not keep.",
        "Set `pve_backup_keep`. Use `keep-all=1` to keep every backup.",
        existing_backups_preserved,
    ),
];

fn migration_network(
    &Subject { node, own_name, other_members, desired, .. }: &Subject<'_>,
) -> anyhow::Result<Finding> {
    let Some(network) = desired.migration.value() else { return Finding::skipped(NOT_REQUESTED) };
    let addresses = network::possible_addresses(node, TIMEOUT)?;
    match addresses_within(network, &addresses)[..] {
        [_] => {}
        [] => {
            return Finding::failed(
                format!("{own_name} has no address in {network}"),
                "assign it an address in that network, or choose another network",
            );
        }
        ref matching => {
            let message = format!("{own_name} has several addresses in {network}: {}", matching.join(", "));
            return Finding::failed(
                message,
                "Proxmox VE requires exactly one address in that network: specify a smaller network",
            );
        }
    }
    let mut problems = Vec::new();
    for member in other_members {
        if let [address] = addresses_within(network, &member.addresses)[..]
            && let Err(error) = node.connect(SocketAddr::new(address.parse()?, 22), TIMEOUT)
        {
            problems.push(format!(
                "{own_name} cannot reach the SSH port of {} at {address}: {error}",
                member.node
            ));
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
    let mut matching: Vec<&str> = addresses
        .iter()
        .map(|entry| entry.address.as_str())
        .filter(|address| network.contains(address))
        .collect();
    matching.sort_unstable();
    matching.dedup();
    matching
}

fn mail_server(&Subject { node, own_name, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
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
    let message = format!("{own_name} cannot reach the mail server {server} on port {port}: {reason}");
    Finding::failed(message, "set pve_monitoring_smarthost to a server that every node can reach")
}

fn backup_schedule(&Subject { node, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    let hint = "use a schedule such as 02:00 or sat 21:30";
    match calendar::nth_event_after(
        node,
        &job.schedule,
        1,
        &[node.now().duration_since(UNIX_EPOCH)?.as_secs()],
    ) {
        Ok(times) if times == [None] => {
            Finding::failed(format!("the schedule {:?} has no future run time", job.schedule), hint)
        }
        Ok(_) => Finding::passed(""),
        Err(error) => {
            Finding::failed(format!("the schedule {:?} was rejected: {error:#}", job.schedule), hint)
        }
    }
}

fn backup_storage(&Subject { node, own_name, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    let (storage_config, id) = (storage_list(node)?, job.storage.as_str());
    let usable = storage_config.used_by(own_name).map(|storage| storage.id.clone());
    let usable: Vec<_> = usable.filter(|id| storage_config.accepts_content(id, "backup")).collect();
    let message = match id {
        _ if usable.iter().any(|usable_id| usable_id == id) => return Finding::passed(""),
        _ if storage_config.get(id).is_none() => format!("storage {id:?} does not exist"),
        _ if !storage_config.accepts_content(id, "backup") => {
            format!("storage {id} does not allow backups")
        }
        _ => format!("storage {id} is not enabled on {own_name}"),
    };
    let alternatives =
        if usable.is_empty() { String::new() } else { format!(", or choose one of: {}", usable.join(", ")) };
    Finding::failed(message, format!("configure it for backups on all nodes{alternatives}"))
}

fn backup_shared(&Subject { node, own_name, desired, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    if storage_list(node)?.is_shared(&job.storage, own_name) == Some(false) {
        let message = format!(
            "storage {} is not shared, so if a node is lost, the backups of its guests may be lost too",
            job.storage
        );
        return Finding::failed(message, "use NFS, SMB or a Proxmox Backup Server if possible");
    }
    Finding::passed("")
}

fn existing_backups_preserved(
    subject @ &Subject { node, own_name, current, desired, .. }: &Subject<'_>,
) -> anyhow::Result<Finding> {
    let Some(job) = desired.backup.value() else { return Finding::skipped(NOT_REQUESTED) };
    if current.backup.uses(&job.storage) || backup_storage(subject)?.is_unmet() {
        return Finding::skipped("the job is not switching to a new storage");
    }
    let (id, has_backups) = (&job.storage, !backup::list_backups(node, own_name, &job.storage)?.is_empty());
    if job.retention.is_some() {
        return Finding::passed("");
    }
    // Proxmox VE prunes per guest, regardless of which job created a backup, and a job's retention policy takes
    // precedence over the storage's.
    let other_job = observe::backup_jobs(node)?
        .into_iter()
        .find(|other_job| other_job.storage.as_deref().unwrap_or("local") == id);
    let job_has_retention = current.backup.has_retention(job);
    let reason = match (other_job, storage_list(node)?.retention(id)) {
        (Some(other_job), storage_retention) if job_has_retention || storage_retention.is_some() => {
            format!("is also used by backup job {}", other_job.id)
        }
        _ if !job_has_retention => return Finding::passed("the storage controls the retention"),
        _ if has_backups => "already contains backups".to_owned(),
        (_, Some(storage_retention)) => format!("has the retention policy {storage_retention}"),
        _ => return Finding::passed(""),
    };
    let message = format!("storage {id} {reason}, and this job would delete older backups");
    Finding::failed(
        message,
        "specify a retention policy, for example pve_backup_keep=keep-daily=7,keep-weekly=4, or keep-all=1 to keep every \
         backup",
    )
}
