//! The simulated network between the fake corosync daemons, which is a directory that all nodes share. A running daemon
//! holds a lock on its own file there. Connectivity is derived from the locks, keys, configurations and disconnected
//! links.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::PathBuf;

use nix::fcntl::{Flock, FlockArg};

use super::corosync_conf::{Conf, id, links, votes};

/// The shared directory, which has the same path on every node.
pub const DIRECTORY: &str = "/var/lib/fabric";
/// The file in that directory that lists the disconnected links, one `<node> <link>` per line.
pub const DISCONNECTED_LINKS_FILE: &str = "cuts";

/// A running corosync as its peers see it.
#[derive(Clone, Debug)]
pub struct Peer {
    pub name: String,
    pub id: u32,
    pub votes: u32,
    pub links: BTreeMap<u8, String>,
    pub conf: Conf,
    key: Vec<u8>,
}

fn file(node: &str, name: &str) -> PathBuf {
    PathBuf::from(DIRECTORY).join(node).join(name)
}

/// Marks corosync as running on this node until the returned lock is dropped.
pub fn mark_running(node: &str) -> io::Result<Flock<File>> {
    fs::create_dir_all(PathBuf::from(DIRECTORY).join(node))?;
    for stale in ["expected", "kill"] {
        let _ = fs::remove_file(file(node, stale));
    }
    let lock_file = OpenOptions::new().write(true).create(true).truncate(false).open(file(node, "alive"))?;
    if is_running(node) {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    // Use a blocking lock, because a process that checks whether the daemon is running holds the lock briefly.
    Flock::lock(lock_file, FlockArg::LockExclusive).map_err(|(_, errno)| errno.into())
}

/// Publishes the key and configuration that this node's corosync is using. The files are renamed into place, because a
/// reader that saw a partial key would consider a running member offline.
pub fn publish(node: &str, conf: &str, key: &[u8]) -> io::Result<()> {
    for (name, content) in [("key", key), ("conf", conf.as_bytes())] {
        fs::write(file(node, "new"), content)?;
        fs::rename(file(node, "new"), file(node, name))?;
    }
    Ok(())
}

fn is_running(node: &str) -> bool {
    match File::open(file(node, "alive")).map(|file| Flock::lock(file, FlockArg::LockSharedNonblock)) {
        Ok(Err(_)) => true,
        Ok(Ok(_)) | Err(_) => false,
    }
}

/// Returns a node's corosync, if it is running.
pub fn peer(node: &str) -> Option<Peer> {
    if !is_running(node) {
        return None;
    }
    let conf = Conf::parse(&fs::read_to_string(file(node, "conf")).ok()?)?;
    let node_section = conf.node(node)?;
    let key = fs::read(file(node, "key")).ok()?;
    Some(Peer {
        name: node.to_owned(),
        id: id(node_section),
        votes: votes(node_section),
        links: links(node_section),
        key,
        conf: conf.clone(),
    })
}

fn is_disconnected(node: &str, link: u8) -> bool {
    let disconnected =
        fs::read_to_string(PathBuf::from(DIRECTORY).join(DISCONNECTED_LINKS_FILE)).unwrap_or_default();
    disconnected.lines().any(|line| line == format!("{node} {link}"))
}

/// Whether two corosync daemons can reach each other on a link.
pub fn connected(first: &Peer, second: &Peer, link: u8) -> bool {
    let has_entry_for = |conf: &Conf, peer: &Peer| {
        conf.node(&peer.name)
            .is_some_and(|node| id(node) == peer.id && links(node).get(&link) == peer.links.get(&link))
    };
    first.key == second.key
        && first.links.contains_key(&link)
        && has_entry_for(&first.conf, second)
        && has_entry_for(&second.conf, first)
        && !is_disconnected(&first.name, link)
        && !is_disconnected(&second.name, link)
}

/// Returns the members of the cluster that `local_peer` belongs to, including that peer itself, sorted by node ID.
pub fn members(local_peer: &Peer) -> Vec<Peer> {
    let names = local_peer.conf.nodes.iter().filter_map(|node| node.get("name"));
    let mut cluster_members: Vec<Peer> = names
        .filter_map(|name| peer(name))
        .filter(|other| {
            other.name == local_peer.name
                || local_peer.links.keys().any(|link| connected(local_peer, other, *link))
        })
        .collect();
    cluster_members.sort_by_key(|member| member.id);
    cluster_members
}

/// Sends an administrator's command to one corosync: `reload`, `kill` or `expected`.
pub fn notify(node: &str, command: &str, content: &str) -> io::Result<()> {
    fs::write(file(node, command), content)
}

/// Consumes a pending command and returns its content.
pub fn take(node: &str, command: &str) -> Option<String> {
    let content = fs::read_to_string(file(node, command)).ok()?;
    let _ = fs::remove_file(file(node, command));
    Some(content)
}

/// Returns the expected votes, if they were set manually.
pub fn expected(node: &str) -> Option<u32> {
    fs::read_to_string(file(node, "expected")).ok()?.parse().ok()
}
