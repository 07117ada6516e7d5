//! What nodes leave that left the cluster: directories, and keys by which they are still root on every member.

use std::collections::BTreeSet;

use formats::finding::Finding;
use formats::root_keys::keys_of_former_nodes;

use super::Subject;

pub(super) fn no_former_members(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if !subject.facts.pmxcfs.mounted {
        return Finding::skipped("/etc/pve is not mounted");
    }
    let listed: BTreeSet<&str> = subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect();
    let (mut found, mut with_guests) = (Vec::new(), Vec::new());
    let guests = observe::all_guests(subject.node)?;
    for name in subject.node.list("/etc/pve/nodes")?.iter().filter(|name| !listed.contains(name.as_str())) {
        found.push(format!("/etc/pve/nodes/{name}"));
        for guest in guests.get(name).into_iter().flatten() {
            with_guests.push(format!("{} in /etc/pve/nodes/{name}", guest.vmid));
        }
    }
    let keys = subject.node.read("/etc/pve/priv/authorized_keys")?.unwrap_or_default();
    let keys = keys_of_former_nodes(&keys, &listed, &observe::nodes_ever(subject.node)?);
    found.extend(keys.iter().map(|comment| format!("a key of {comment} in /etc/pve/priv/authorized_keys")));
    found.dedup();
    if found.is_empty() {
        return Finding::passed("nothing is left of nodes that the cluster does not list");
    }
    let finding = format!("left of nodes that the cluster does not list: {}", found.join(", "));
    if !with_guests.is_empty() {
        let remedy = format!(
            "first move the configuration of guests ({}) to the node that has their disks: mv \
             /etc/pve/nodes/OLD/qemu-server/ID.conf /etc/pve/nodes/NODE/qemu-server/ (containers: lxc); then remove the rest",
            with_guests.join(", ")
        );
        return Finding::failed(finding, remedy);
    }
    Finding::failed(finding, "remove them: with such a key that machine is root on every member")
}
