//! Traces of an earlier cluster or of a join that did not end. What is here makes PVE refuse a join
//! (`PVE::Cluster::Setup::assert_joinable`), or would carry an old cluster's files into a new one.

use std::collections::BTreeMap;

use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use formats::facts::{FORMER_NAME, Guest, HostKey, NodeFacts, Remnant};
use formats::known_hosts;
use formats::root_keys;
use host::Node;
use operation::journal;
use tools::ssh_keys;

pub(super) fn find(node: &Node, facts: &NodeFacts) -> anyhow::Result<Vec<Remnant>> {
    let mut found = Vec::new();
    let (has_conf, has_key) = (node.exists(LOCAL_CONF), node.exists(AUTHKEY));
    match &facts.cluster {
        None => {
            if has_conf {
                found.push(remnant(
                    "corosync-conf",
                    LOCAL_CONF,
                    "corosync is configured, but pmxcfs knows no cluster",
                ));
            }
            if has_key {
                found.push(remnant("authkey", AUTHKEY, "the key of a cluster this node is not in"));
            }
            if facts.pmxcfs.mounted {
                found.extend(other_names(node, &facts.node)?);
            }
        }
        Some(_) if !has_conf && !has_key => {
            found.push(remnant(
                "pmxcfs-corosync-conf",
                SHARED_CONF,
                "pmxcfs knows a cluster that corosync does not",
            ));
        }
        Some(cluster) if !cluster.nodes.iter().any(|listed| listed.name == facts.node) => {
            let why = match facts.listed_as() {
                Some(former) => format!("it was renamed, and is listed as {:?}", former.name),
                None => "it was removed".to_owned(),
            };
            let detail =
                format!("node {:?} is not listed in its own cluster's configuration: {why}", facts.node);
            found.push(remnant("not-listed", LOCAL_CONF, &detail));
        }
        Some(_) => {}
    }
    if let Some(operation) = &facts.operation {
        let detail = format!("{} of {} is unfinished", operation.kind, operation.target);
        let path = format!("{}/{}.json", journal::DIR, operation.id);
        found.push(remnant("unfinished-operation", &path, &detail));
    }
    Ok(found)
}

/// Directories of other names. A node that is in no cluster has guests below one when it was called so before: they are its own,
/// whatever name it has now.
fn other_names(node: &Node, own: &str) -> anyhow::Result<Vec<Remnant>> {
    let former = former_names(node, own)?;
    let mut found = Vec::new();
    for name in node.list("/etc/pve/nodes")?.into_iter().filter(|name| name != own) {
        let path = format!("/etc/pve/nodes/{name}");
        found.push(match former.get(&name) {
            None => remnant("foreign-nodes", &path, "files of another node"),
            Some(guests) => {
                let ids: Vec<String> = guests.iter().map(|guest| guest.vmid.to_string()).collect();
                let kinds = [("qemu", "qemu-server"), ("lxc", "lxc")];
                let is_there = |kind: &str| guests.iter().any(|guest| guest.kind == kind);
                let moves = kinds.into_iter().filter(|(kind, _)| is_there(kind));
                let moves: Vec<String> = moves
                    .map(|(_, dir)| format!("mv {path}/{dir}/*.conf /etc/pve/nodes/{own}/{dir}/"))
                    .collect();
                let detail = format!(
                    "the configuration of guests {} of this node, below a name that it had before: {}",
                    ids.join(", "),
                    moves.join("; ")
                );
                remnant(FORMER_NAME, &path, &detail)
            }
        });
    }
    // What holds a guest is reported first.
    found.sort_by_key(|trace| trace.id != FORMER_NAME);
    Ok(found)
}

/// Names that a node in no cluster had before, with the guests below them.
pub(super) fn former_names(node: &Node, own: &str) -> anyhow::Result<BTreeMap<String, Vec<Guest>>> {
    let mut found = crate::all_guests(node)?;
    found.remove(own);
    if !found.is_empty() {
        let machine = Machine::this(node)?;
        for name in found.keys().cloned().collect::<Vec<String>>() {
            if machine.is_another(node, &name)? {
                found.remove(&name);
            }
        }
    }
    Ok(found)
}

/// What distinguishes this machine from the other nodes of a cluster that it was in: root's key, and the host keys.
struct Machine {
    root_key: String,
    host_keys: Vec<HostKey>,
    authorized: String,
    known: String,
}

impl Machine {
    fn this(node: &Node) -> anyhow::Result<Self> {
        Ok(Self {
            root_key: node.read("/root/.ssh/id_rsa.pub")?.unwrap_or_default(),
            host_keys: ssh_keys::host_keys(node)?,
            authorized: node.read(root_keys::SHARED)?.unwrap_or_default(),
            known: node.read(known_hosts::CLUSTER)?.unwrap_or_default(),
        })
    }

    /// Only both keys together prove it: either may be made again on a node that is renamed.
    fn is_another(&self, node: &Node, name: &str) -> anyhow::Result<bool> {
        let second = |line: &str| line.split_whitespace().nth(1).unwrap_or_default().to_owned();
        let own = second(&self.root_key);
        let of_root: Vec<&str> =
            self.authorized.lines().filter(|line| root_keys::is_of_node(line, name)).collect();
        // Newer versions of PVE keep a file a node.
        let of_node = node.read(&format!("/etc/pve/nodes/{name}/ssh_known_hosts"))?.unwrap_or_default();
        let is_named = |line: &&str| {
            line.split_whitespace().next().is_some_and(|hosts| hosts.split(',').any(|host| host == name))
        };
        let of_host: Vec<&str> = self.known.lines().chain(of_node.lines()).filter(is_named).collect();
        let is_own_host = |line: &&str| self.host_keys.iter().any(|own| line.contains(&own.key));
        Ok(!own.is_empty()
            && !of_root.is_empty()
            && !of_host.is_empty()
            && !of_root.iter().any(|line| second(line) == own)
            && !of_host.iter().any(is_own_host))
    }
}

fn remnant(id: &str, path: &str, detail: &str) -> Remnant {
    Remnant { id: id.to_owned(), path: path.to_owned(), detail: detail.to_owned() }
}
