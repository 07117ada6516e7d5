//! Whether the settings that are wanted would work on this node. Proxmox VE accepts a network that no node has and a storage that is not
//! there, and fails only when they are needed.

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

use super::{Config, Wanted, backup};

/// For each small program and connection. Proxmox VE gives a mail server as long.
const LIMIT: Duration = Duration::from_secs(5);
const NOT_WANTED: &str = "not asked for";

/// What a check has to look at.
pub struct Subject<'a> {
    /// This node.
    pub node: &'a Node,
    /// Its name.
    pub name: &'a str,
    /// What is known of the other members.
    pub others: &'a [NodeFacts],
    /// What the cluster has.
    pub there: &'a Config,
    /// What it is to have.
    pub wanted: &'a Wanted,
}

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// All checks.
pub const CHECKS: &[Check<Look>] = &[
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

fn migration_network(&Subject { node, name, others, wanted, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(network) = wanted.migration.value() else { return Finding::skipped(NOT_WANTED) };
    let addresses = network::possible_addresses(node, LIMIT)?;
    match within(network, &addresses)[..] {
        [_] => {}
        [] => {
            return Finding::failed(
                format!("{name} has no address in {network}"),
                "give it one, or name another network",
            );
        }
        ref several => {
            let text = format!("{name} has several addresses in {network}: {}", several.join(", "));
            return Finding::failed(text, "Proxmox VE needs exactly one: name a smaller network");
        }
    }
    let mut problems = Vec::new();
    for other in others {
        if let [address] = within(network, &other.addresses)[..]
            && let Err(error) = node.connect(SocketAddr::new(address.parse()?, 22), LIMIT)
        {
            problems.push(format!("{name} can't reach ssh of {} at {address}: {error}", other.node));
        }
    }
    Finding::failed_if_any(
        &problems,
        "connect the nodes in that network, and let their firewalls pass TCP port 22",
    )
}

/// Each once, as Proxmox VE counts them (PVE/Network.pm, `get_local_ip_from_cidr`).
fn within<'a>(network: &Network, addresses: &'a [Address]) -> Vec<&'a str> {
    let mut found: Vec<&str> =
        addresses.iter().map(|one| one.address.as_str()).filter(|one| network.contains(one)).collect();
    found.sort_unstable();
    found.dedup();
    found
}

fn mail_server(&Subject { node, name, wanted, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(route) = wanted.mail.value() else { return Finding::skipped(NOT_WANTED) };
    let (server, port) = (&route.server, route.port);
    let addresses = match server.parse::<std::net::IpAddr>() {
        Ok(_) => vec![server.clone()],
        Err(_) => names::resolve(node, server, LIMIT)?,
    };
    let mut reason = "its name does not resolve".to_owned();
    for address in addresses {
        match node.connect(SocketAddr::new(address.parse()?, port), LIMIT) {
            Ok(_) => return Finding::passed(format!("{server} answers at port {port}")),
            Err(error) => reason = error.to_string(),
        }
    }
    let text = format!("{name} can't reach the mail server {server} at port {port}: {reason}");
    Finding::failed(text, "set pve_monitoring_smarthost to a server that every node reaches")
}

fn backup_schedule(&Subject { node, wanted, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = wanted.backup.value() else { return Finding::skipped(NOT_WANTED) };
    let hint = "write it as 02:00, or as sat 21:30";
    match calendar::nth_event_after(node, &job.schedule, 1, &[node.now().duration_since(UNIX_EPOCH)?.as_secs()]) {
        Ok(times) if times == [None] => {
            Finding::failed(format!("the schedule {:?} has no next time", job.schedule), hint)
        }
        Ok(_) => Finding::passed(""),
        Err(error) => Finding::failed(format!("the schedule {:?} is refused: {error:#}", job.schedule), hint),
    }
}

fn backup_storage(&Subject { node, name, wanted, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = wanted.backup.value() else { return Finding::skipped(NOT_WANTED) };
    let (list, id) = (storage_list(node)?, job.storage.as_str());
    let usable = storages::used_by(&list, name).into_iter().map(|(id, _)| id);
    let usable: Vec<String> = usable.filter(|id| storages::accepts_content(&list, id, "backup")).collect();
    let text = match id {
        _ if usable.iter().any(|one| one == id) => return Finding::passed(""),
        _ if !storages::is_defined(&list, id) => format!("there is no storage {id:?}"),
        _ if !storages::accepts_content(&list, id, "backup") => format!("the storage {id} does not take backups"),
        _ => format!("the storage {id} is not enabled on {name}"),
    };
    let others =
        if usable.is_empty() { String::new() } else { format!(", or name one of: {}", usable.join(", ")) };
    Finding::failed(text, format!("set it up for backups on all nodes{others}"))
}

fn backup_shared(&Subject { node, name, wanted, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(job) = wanted.backup.value() else { return Finding::skipped(NOT_WANTED) };
    if storages::used_by(&storage_list(node)?, name).contains(&(job.storage.clone(), false)) {
        let text = format!(
            "the storage {} is not shared: a node that is lost may take its guests' backups with it",
            job.storage
        );
        return Finding::failed(text, "prefer NFS, SMB or a Proxmox Backup Server");
    }
    Finding::passed("")
}

fn backup_kept(
    subject @ &Subject { node, name, there, wanted, .. }: &Subject<'_>,
) -> anyhow::Result<Finding> {
    let Some(job) = wanted.backup.value() else { return Finding::skipped(NOT_WANTED) };
    if there.backup.uses(&job.storage) || backup_storage(subject)?.is_unmet() {
        return Finding::skipped("the job does not begin to use a storage");
    }
    let (id, has_backups) = (&job.storage, !backup::stored(node, name, &job.storage)?.is_empty());
    if job.keep.is_some() {
        return Finding::passed("");
    }
    // Proxmox VE prunes by guest, whichever job made the backup, and a job's own retention goes before the storage's.
    let other = backup::jobs(node)?.into_iter().find(|other| other.value("storage").unwrap_or("local") == id);
    let has_own = there.backup.has_retention(job);
    let reason = match (other, storages::retention(&storage_list(node)?, id)) {
        (Some(other), kept) if has_own || kept.is_some() => {
            format!("gets the backups of the job {}", other.id)
        }
        _ if !has_own => return Finding::passed("the storage decides what is kept"),
        _ if has_backups => "has backups already".to_owned(),
        (_, Some(kept)) => format!("is set to {kept}"),
        _ => return Finding::passed(""),
    };
    let text = format!("the storage {id} {reason}, and the job would delete the older ones");
    Finding::failed(
        text,
        "name what is kept, as in pve_backup_keep=keep-daily=7,keep-weekly=4, or keep-all=1",
    )
}
