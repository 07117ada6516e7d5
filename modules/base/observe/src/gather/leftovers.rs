//! Finds leftovers from an earlier cluster or an unfinished join. They either make Proxmox VE refuse a join
//! (`PVE::Cluster::Setup::assert_joinable`), or would carry files of the old cluster into a new one.

use std::collections::BTreeMap;

use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use formats::facts::{FORMER_NAME, Guest, HostKey, Leftover, NodeFacts};
use formats::known_hosts;
use formats::root_keys;
use host::Node;
use operation::journal;
use tools::ssh_keys;

pub(super) fn find(node: &Node, facts: &NodeFacts) -> anyhow::Result<Vec<Leftover>> {
    let mut leftovers = Vec::new();
    let (has_conf, has_key) = (node.exists(LOCAL_CONF), node.exists(AUTHKEY));
    match &facts.cluster {
        None => {
            if has_conf {
                leftovers.push(leftover(
                    "corosync-conf",
                    LOCAL_CONF,
                    "corosync is configured, but pmxcfs has no cluster configuration",
                ));
            }
            if has_key {
                leftovers.push(leftover("authkey", AUTHKEY, "the key of a cluster this node is not in"));
            }
            if facts.pmxcfs.mounted {
                leftovers.extend(other_node_directories(node, &facts.node)?);
            }
        }
        Some(_) if !has_conf && !has_key => {
            leftovers.push(leftover(
                "pmxcfs-corosync-conf",
                SHARED_CONF,
                "pmxcfs has a cluster configuration, but corosync is not configured",
            ));
        }
        Some(cluster) if !cluster.nodes.iter().any(|configured| configured.name == facts.node) => {
            let reason = match facts.entry_under_former_name() {
                Some(former) => format!("it was renamed, and appears there as {:?}", former.name),
                None => "it was removed".to_owned(),
            };
            let detail =
                format!("node {:?} is not in the node list of its own cluster: {reason}", facts.node);
            leftovers.push(leftover("not-listed", LOCAL_CONF, &detail));
        }
        Some(_) => {}
    }
    if let Some(operation) = &facts.operation {
        let detail = format!("{} of {} is unfinished", operation.kind, operation.target);
        let path = format!("{}/{}.json", journal::DIR, operation.id);
        leftovers.push(leftover("unfinished-operation", &path, &detail));
    }
    Ok(leftovers)
}

/// Finds the directories in /etc/pve/nodes other than this node's own. If a standalone node was renamed, the guests
/// stored under its former name still belong to it.
fn other_node_directories(node: &Node, own_name: &str) -> anyhow::Result<Vec<Leftover>> {
    let former = former_names(node, own_name)?;
    let mut leftovers = Vec::new();
    for name in node.list("/etc/pve/nodes")?.into_iter().filter(|name| name != own_name) {
        let path = format!("/etc/pve/nodes/{name}");
        leftovers.push(match former.get(&name) {
            None => leftover("foreign-nodes", &path, "files of another node"),
            Some(guests) => {
                let ids: Vec<String> = guests.iter().map(|guest| guest.vmid.to_string()).collect();
                let kinds = [("qemu", "qemu-server"), ("lxc", "lxc")];
                let has_guests_of_kind = |kind: &str| guests.iter().any(|guest| guest.kind == kind);
                let moves = kinds.into_iter().filter(|(kind, _)| has_guests_of_kind(kind));
                let moves: Vec<String> = moves
                    .map(|(_, dir)| format!("mv {path}/{dir}/*.conf /etc/pve/nodes/{own_name}/{dir}/"))
                    .collect();
                let detail = format!(
                    "the configuration of this node's guests ({}) is stored under a former node name: {}",
                    ids.join(", "),
                    moves.join("; ")
                );
                leftover(FORMER_NAME, &path, &detail)
            }
        });
    }
    // Report directories that contain guests first.
    leftovers.sort_by_key(|entry| entry.id != FORMER_NAME);
    Ok(leftovers)
}

/// Returns the former names of a standalone node, with the guests stored under each.
pub(super) fn former_names(node: &Node, own_name: &str) -> anyhow::Result<BTreeMap<String, Vec<Guest>>> {
    let mut guests_by_name = crate::all_guests(node)?;
    guests_by_name.remove(own_name);
    if !guests_by_name.is_empty() {
        let keys = NodeKeys::read(node)?;
        for name in guests_by_name.keys().cloned().collect::<Vec<String>>() {
            if keys.is_other_machine(node, &name)? {
                guests_by_name.remove(&name);
            }
        }
    }
    Ok(guests_by_name)
}

/// The keys that distinguish this node from the other members of its former cluster: root's SSH key and the host keys.
struct NodeKeys {
    root_key: String,
    host_keys: Vec<HostKey>,
    authorized_keys: String,
    known_hosts: String,
}

impl NodeKeys {
    fn read(node: &Node) -> anyhow::Result<Self> {
        Ok(Self {
            root_key: node.read("/root/.ssh/id_rsa.pub")?.unwrap_or_default(),
            host_keys: ssh_keys::host_keys(node)?,
            authorized_keys: node.read(root_keys::SHARED)?.unwrap_or_default(),
            known_hosts: node.read(known_hosts::CLUSTER_FILE)?.unwrap_or_default(),
        })
    }

    /// Whether `name` belongs to a different machine. Both root's key and the host keys must differ, because either may
    /// have been regenerated when the node was renamed.
    fn is_other_machine(&self, node: &Node, name: &str) -> anyhow::Result<bool> {
        let key_field = |line: &str| line.split_whitespace().nth(1).unwrap_or_default().to_owned();
        let own_root_key = key_field(&self.root_key);
        let root_key_lines: Vec<&str> =
            self.authorized_keys.lines().filter(|line| root_keys::is_node_key(line, name)).collect();
        // Newer versions of Proxmox VE keep one file per node.
        let node_known_hosts =
            node.read(&format!("/etc/pve/nodes/{name}/ssh_known_hosts"))?.unwrap_or_default();
        let matches_name = |line: &&str| {
            line.split_whitespace().next().is_some_and(|hosts| hosts.split(',').any(|host| host == name))
        };
        let host_key_lines: Vec<&str> =
            self.known_hosts.lines().chain(node_known_hosts.lines()).filter(matches_name).collect();
        let has_own_host_key =
            |line: &&str| self.host_keys.iter().any(|host_key| line.contains(&host_key.key));
        Ok(!own_root_key.is_empty()
            && !root_key_lines.is_empty()
            && !host_key_lines.is_empty()
            && !root_key_lines.iter().any(|line| key_field(line) == own_root_key)
            && !host_key_lines.iter().any(has_own_host_key))
    }
}

fn leftover(id: &str, path: &str, detail: &str) -> Leftover {
    Leftover { id: id.to_owned(), path: path.to_owned(), detail: detail.to_owned() }
}
