//! Determines and applies what a node needs to be part of a cluster: package sources, packages, name resolution, time
//! synchronisation, open ports, SSH host keys and rotation of the audit log. A single read-only inspection determines
//! all changes. Nothing is written unless the inventory matches the facts that the nodes report.

mod address;
mod files;
pub mod firewall;
pub mod packages;
mod repositories;
mod time;

use std::net::IpAddr;
use std::time::Duration;

use formats::inventory::{self, DesiredNode};
use host::{Deadline, Node};
use tools::names;

pub use address::AddressChange;
pub use repositories::Repository;

/// A pending change to a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Absolute path of the file.
    pub path: String,
    /// The current content, or an empty string if the file does not exist.
    pub before: String,
    /// The new content.
    pub after: String,
}

/// The desired state of a node.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// Name of the cluster that the node belongs to or will join.
    pub cluster_name: String,
    /// All nodes of the cluster, with their facts if available.
    pub nodes: Vec<DesiredNode>,
    /// The repository to install Proxmox VE packages from.
    pub repository: Repository,
    /// Packages that must be installed.
    pub packages: Vec<String>,
    /// Whether /etc/hosts must list every node.
    pub manage_hosts: bool,
    /// How many seconds to wait for the clock to synchronise. `None` leaves time synchronisation unmanaged.
    pub time_wait: Option<u64>,
    /// Whether the node must know the SSH host keys of all nodes.
    pub host_keys: bool,
    /// How many months of the audit log to keep. `None` leaves log rotation unmanaged.
    pub audit_keep: Option<u32>,
}

/// The changes needed to bring a node into the desired state.
#[derive(Debug, Default)]
pub struct Plan {
    /// Changes to apt source files. A file whose new content is empty is removed.
    pub repositories: Vec<Change>,
    /// Packages that are not installed.
    pub packages: Vec<String>,
    /// Changes to other files.
    pub files: Vec<Change>,
    /// The change of the address that this member announces.
    pub address: Option<AddressChange>,
    /// Why this member cannot announce its new address yet.
    pub address_obstacle: Option<String>,
    /// A description of the clock's state, if it is not synchronised.
    pub clock_problem: Option<String>,
}

impl Plan {
    /// Whether the node needs no changes.
    pub fn is_empty(&self) -> bool {
        self.repositories.is_empty()
            && self.packages.is_empty()
            && self.files.is_empty()
            && self.address.is_none()
            && self.clock_problem.is_none()
    }
}

/// Determines the changes that this node needs. Fails if the inventory does not match the nodes that responded, because
/// two swapped addresses would otherwise give each node the other's name.
pub fn inspect(node: &Node, request: &Request, timeout: Duration) -> anyhow::Result<Plan> {
    let own_name = names::own_name(node)?;
    verify_inventory(request, &own_name)?;
    let address = match request.nodes.iter().find(|desired| desired.name == own_name) {
        Some(desired) if request.manage_hosts => AddressChange::inspect(node, desired, timeout)?,
        _ => None,
    };
    Ok(Plan {
        repositories: repositories::pending_changes(node, request.repository)?,
        packages: tools::packages::missing(node, &request.packages)?,
        files: files::pending_changes(node, request, &own_name)?,
        address_obstacle: address.as_ref().and_then(|change| change.obstacle.clone()),
        address: address.filter(|change| change.obstacle.is_none()),
        clock_problem: match request.time_wait {
            Some(_) => time::unsynchronised_state(node, timeout)?,
            None => None,
        },
    })
}

fn verify_inventory(request: &Request, own_name: &str) -> anyhow::Result<()> {
    let mut problems = inventory::problems(&request.nodes);
    problems.extend(inventory::cluster_name_problem(&request.cluster_name));
    // /etc/hosts does not accept a host name in place of an address, and a line break in the value would start a new
    // entry.
    for node in request.nodes.iter().filter(|node| node.address.parse::<IpAddr>().is_err()) {
        problems.push(format!(
            "the address of {} is {:?}, which is not an IP address: set its pve_address to an IP address",
            node.describe(),
            node.address
        ));
    }
    for node in &request.nodes {
        problems.extend(node.mismatch(&request.nodes).map(|reason| format!("{}: {reason}", node.describe())));
    }
    if !request.nodes.iter().any(|node| node.name == own_name) {
        let names: Vec<String> = request.nodes.iter().map(DesiredNode::describe).collect();
        problems.push(format!(
            "this node is {own_name:?}, which is not one of the specified nodes: {}",
            names.join(", ")
        ));
    }
    anyhow::ensure!(
        problems.is_empty(),
        "nothing was changed because the inventory does not match the nodes: {}",
        problems.join("; ")
    );
    Ok(())
}

/// Applies the plan and returns any warnings for the administrator.
pub fn apply(node: &Node, request: &Request, plan: &Plan, deadline: Deadline) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    if !plan.repositories.is_empty() {
        write(node, &plan.repositories)?;
        warnings.extend(packages::refresh(node, deadline)?);
    }
    packages::install(node, &plan.packages, deadline)?;
    write(node, &plan.files)?;
    if let Some(change) = &plan.address {
        change.apply(node, deadline)?;
    }
    // This comes last, because the time service may be one of the packages that were just installed.
    if let Some(wait) = request.time_wait.filter(|_| plan.clock_problem.is_some()) {
        warnings.extend(time::synchronise(node, deadline.within(node, Duration::from_secs(wait)))?);
    }
    Ok(warnings)
}

/// Disables the enterprise repository unless the node has a subscription, because apt cannot read it without one.
pub fn disable_enterprise_unless_subscribed(node: &Node) -> anyhow::Result<()> {
    if tools::apt::has_subscription(node)? {
        Ok(())
    } else {
        write(node, &repositories::pending_changes(node, Repository::NoSubscription)?)
    }
}

fn write(node: &Node, changes: &[Change]) -> anyhow::Result<()> {
    for file in changes {
        if file.after.is_empty() {
            node.remove(&file.path)?;
            continue;
        }
        let dir = file.path.rsplit_once('/').map_or("", |(dir, _)| dir);
        node.create_public_dir(dir)?;
        node.rewrite(&file.path, &files::encode(&file.after))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
