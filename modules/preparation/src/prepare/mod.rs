//! What a node lacks to be part of a cluster, and supplying it: package sources, packages, names, time, open ports, host keys, the
//! rotation of the audit trail. One look shows all that would change; nothing is written by a look, nor anywhere before the nodes that are
//! asked for and what they say of themselves agree.

mod files;
pub mod firewall;
pub mod packages;
mod repositories;
mod time;

use std::net::IpAddr;
use std::time::Duration;

use formats::inventory::{self, WantedNode};
use host::{Deadline, Node};
use tools::names;

pub use repositories::Repository;

/// A file that is to be written, as it is and as it will be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Its path.
    pub path: String,
    /// Its text; empty where there is no such file.
    pub before: String,
    /// The text that it gets.
    pub after: String,
}

/// What a node must have.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The cluster that it is or will be in.
    pub cluster_name: String,
    /// All nodes, each with what is known of it.
    pub nodes: Vec<WantedNode>,
    /// Where the packages of Proxmox VE come from.
    pub repository: Repository,
    /// Packages.
    pub packages: Vec<String>,
    /// Whether /etc/hosts must name every node.
    pub names: bool,
    /// Seconds that a time service may take to synchronise; `None` leaves time alone.
    pub time_wait: Option<u64>,
    /// Whether the node must know the host keys of all.
    pub host_keys: bool,
    /// How many months of the audit trail are kept; `None` leaves its rotation alone.
    pub audit_keep: Option<u32>,
}

/// What a node lacks.
#[derive(Debug, Default)]
pub struct Lack {
    /// Files of package sources; one without a text is to go.
    pub repositories: Vec<Change>,
    /// Packages that are not installed.
    pub packages: Vec<String>,
    /// Files of other content.
    pub files: Vec<Change>,
    /// How the clock is kept, where it follows no reference.
    pub clock: Option<String>,
}

impl Lack {
    /// Whether there is nothing to supply.
    pub fn is_empty(&self) -> bool {
        self.repositories.is_empty()
            && self.packages.is_empty()
            && self.files.is_empty()
            && self.clock.is_none()
    }
}

/// Looks for what this node lacks. An error where the nodes that are asked for are not those that answered: whoever has two
/// addresses mixed up would give each node the other's name.
pub fn look(node: &Node, request: &Request, timeout: Duration) -> anyhow::Result<Lack> {
    let own = names::own_name(node)?;
    agree(request, &own)?;
    Ok(Lack {
        repositories: repositories::differing(node, request.repository)?,
        packages: tools::packages::missing(node, &request.packages)?,
        files: files::differing(node, request, &own)?,
        clock: match request.time_wait {
            Some(_) => time::unsynchronised(node, timeout)?,
            None => None,
        },
    })
}

fn agree(request: &Request, own: &str) -> anyhow::Result<()> {
    let mut faults = inventory::findings(&request.nodes);
    faults.extend(inventory::cluster_name_fault(&request.cluster_name));
    // /etc/hosts takes no name in the place of an address, and a line of it ends where the text does.
    for node in request.nodes.iter().filter(|node| node.address.parse::<IpAddr>().is_err()) {
        faults.push(format!(
            "the address of {} is {:?}, which is not an IP address: give that as its pve_address",
            node.describe(),
            node.address
        ));
    }
    for node in &request.nodes {
        faults.extend(node.misfit(&request.nodes).map(|reason| format!("{}: {reason}", node.describe())));
    }
    if !request.nodes.iter().any(|node| node.name == own) {
        let names: Vec<String> = request.nodes.iter().map(WantedNode::describe).collect();
        faults.push(format!("this node is {own:?}, which is not among {}", names.join(", ")));
    }
    anyhow::ensure!(
        faults.is_empty(),
        "nothing was changed, since the inventory does not match the nodes: {}",
        faults.join("; ")
    );
    Ok(())
}

/// Supplies what is lacking; returns what a person should know though it stops nothing.
pub fn supply(
    node: &Node,
    request: &Request,
    lack: &Lack,
    deadline: Deadline,
) -> anyhow::Result<Vec<String>> {
    let mut notes = Vec::new();
    if !lack.repositories.is_empty() {
        write(node, &lack.repositories)?;
        notes.extend(packages::refresh(node, deadline)?);
    }
    packages::install(node, &lack.packages, deadline)?;
    write(node, &lack.files)?;
    // A package that has just been installed may have brought the time with it.
    if let Some(wait) = request.time_wait.filter(|_| lack.clock.is_some()) {
        notes.extend(time::synchronise(node, deadline.within(node, Duration::from_secs(wait)))?);
    }
    Ok(notes)
}

/// Switches the enterprise repository off, unless the node has a subscription: apt would fail to read it.
pub fn without_subscription(node: &Node) -> anyhow::Result<()> {
    match tools::apt::has_subscription(node)? {
        true => Ok(()),
        false => write(node, &repositories::differing(node, Repository::NoSubscription)?),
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
