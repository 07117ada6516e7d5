//! Finds leftovers of an earlier cluster or an unfinished join. They either make Proxmox VE refuse a join
//! (`PVE::Cluster::Setup::assert_joinable`), or would carry files of the old cluster into a new one.

use std::collections::BTreeMap;

use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use formats::facts::{FORMER_NAME, Guest, HostKey, NodeFacts, Leftover};
use formats::known_hosts;
use formats::root_keys;
use host::Node;
use operation::journal;
use tools::ssh_keys;

pub(super) fn find(node: &Node, facts: &NodeFacts) -> anyhow::Result<Vec<Leftover>> {
    let mut found = Vec::new();
    let (has_conf, has_key) = (node.exists(LOCAL_CONF), node.exists(AUTHKEY));
    match &facts.cluster {
        None => {
            if has_conf {
                found.push(leftover(
                    "corosync-conf",
                    LOCAL_CONF,
                    "corosync is configured, but pmxcfs has no cluster configuration",
                ));
            }
            if has_key {
                found.push(leftover("authkey", AUTHKEY, "the key of a cluster this node is not in"));
            }
            if facts.pmxcfs.mounted {
                found.extend(other_node_directories(node, &facts.node)?);
            }
        }
        Some(_) if !has_conf && !has_key => {
            found.push(leftover(
                "pmxcfs-corosync-conf",
                SHARED_CONF,
                "pmxcfs has a cluster configuration, but corosync is not configured",
            ));
        }
        Some(cluster) if !cluster.nodes.iter().any(|listed| listed.name == facts.node) => {
            let why = match facts.entry_under_former_name() {
                Some(former) => format!("it was renamed, and is listed as {:?}", former.name),
                None => "it was removed".to_owned(),
            };
            let detail =
                format!("node {:?} is not listed in its own cluster's configuration: {why}", facts.node);
            found.push(leftover("not-listed", LOCAL_CONF, &detail));
        }
        Some(_) => {}
    }
    if let Some(operation) = &facts.operation {
        let detail = format!("{} of {} is unfinished", operation.kind, operation.target);
        let path = format!("{}/{}.json", journal::DIR, operation.id);
        found.push(leftover("unfinished-operation", &path, &detail));
    }
    Ok(found)
}

/// Finds the directories in /etc/pve/nodes that have other names. If a standalone node was renamed, the guests stored
/// under its former name still belong to it.
fn other_node_directories(node: &Node, own: &str) -> anyhow::Result<Vec<Leftover>> {
    let former = former_names(node, own)?;
    let mut found = Vec::new();
    for name in node.list("/etc/pve/nodes")?.into_iter().filter(|name| name != own) {
        let path = format!("/etc/pve/nodes/{name}");
        found.push(match former.get(&name) {
            None => leftover("foreign-nodes", &path, "files of another node"),
            Some(guests) => {
                let ids: Vec<String> = guests.iter().map(|guest| guest.vmid.to_string()).collect();
                let kinds = [("qemu", "qemu-server"), ("lxc", "lxc")];
                let has_guests_of = |kind: &str| guests.iter().any(|guest| guest.kind == kind);
                let moves = kinds.into_iter().filter(|(kind, _)| has_guests_of(kind));
                let moves: Vec<String> = moves
                    .map(|(_, dir)| format!("mv {path}/{dir}/*.conf /etc/pve/nodes/{own}/{dir}/"))
                    .collect();
                let detail = format!(
                    "the configuration of this node's guests {} is stored under a former node name: {}",
                    ids.join(", "),
                    moves.join("; ")
                );
                leftover(FORMER_NAME, &path, &detail)
            }
        });
    }
    // Report directories that contain guests first.
    found.sort_by_key(|entry| entry.id != FORMER_NAME);
    Ok(found)
}

/// Returns the former names of a standalone node, with the guests stored under each.
pub(super) fn former_names(node: &Node, own: &str) -> anyhow::Result<BTreeMap<String, Vec<Guest>>> {
    let mut found = crate::all_guests(node)?;
    found.remove(own);
    if !found.is_empty() {
        let keys = NodeKeys::read(node)?;
        for name in found.keys().cloned().collect::<Vec<String>>() {
            if keys.is_other_machine(node, &name)? {
                found.remove(&name);
            }
        }
    }
    Ok(found)
}

/// The keys that distinguish this node from the other members of its former cluster: root's SSH key and the host keys.
struct NodeKeys {
    root_key: String,
    host_keys: Vec<HostKey>,
    authorized: String,
    known: String,
}

impl NodeKeys {
    fn read(node: &Node) -> anyhow::Result<Self> {
        Ok(Self {
            root_key: node.read("/root/.ssh/id_rsa.pub")?.unwrap_or_default(),
            host_keys: ssh_keys::host_keys(node)?,
            authorized: node.read(root_keys::SHARED)?.unwrap_or_default(),
            known: node.read(known_hosts::CLUSTER_FILE)?.unwrap_or_default(),
        })
    }

    /// Whether `name` belongs to a different machine. Both root's key and the host keys must differ, because either may
    /// have been regenerated when the node was renamed.
    fn is_other_machine(&self, node: &Node, name: &str) -> anyhow::Result<bool> {
        let key_field = |line: &str| line.split_whitespace().nth(1).unwrap_or_default().to_owned();
        let own = key_field(&self.root_key);
        let root_key_lines: Vec<&str> =
            self.authorized.lines().filter(|line| root_keys::is_node_key(line, name)).collect();
        // Newer versions of Proxmox VE keep one file per node.
        let node_known_hosts = node.read(&format!("/etc/pve/nodes/{name}/ssh_known_hosts"))?.unwrap_or_default();
        let is_named = |line: &&str| {
            line.split_whitespace().next().is_some_and(|hosts| hosts.split(',').any(|host| host == name))
        };
        let host_key_lines: Vec<&str> = self.known.lines().chain(node_known_hosts.lines()).filter(is_named).collect();
        let is_own_host = |line: &&str| self.host_keys.iter().any(|own| line.contains(&own.key));
        Ok(!own.is_empty()
            && !root_key_lines.is_empty()
            && !host_key_lines.is_empty()
            && !root_key_lines.iter().any(|line| key_field(line) == own)
            && !host_key_lines.iter().any(is_own_host))
    }
}

fn leftover(id: &str, path: &str, detail: &str) -> Leftover {
    Leftover { id: id.to_owned(), path: path.to_owned(), detail: detail.to_owned() }
}
