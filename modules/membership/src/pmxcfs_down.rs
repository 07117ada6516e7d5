//! Why pmxcfs does not start on a node, and the remedy. Pure. Nothing that changes a node's membership works without pmxcfs: the local
//! mode of a reset needs the same host name, mount point and database (pve-cluster `src/pmxcfs/pmxcfs.c`, `main`).

use std::net::IpAddr;

use formats::facts::NodeFacts;

/// The remedy that is left when the facts show no obstacle. Without a database, pmxcfs creates one from the local corosync.conf.
pub(crate) const DATABASE: &str = "if \"journalctl -u pve-cluster\" shows a damaged database, run \"mv /var/lib/pve-cluster \
                                   /var/lib/pve-cluster.damaged\" and start it again. A quorate cluster then restores /etc/pve; \
                                   otherwise the guests' configuration must come from a backup";

/// What keeps pmxcfs from starting according to the facts, and its remedy.
pub(crate) fn obstacle(facts: &NodeFacts) -> Option<(String, &'static str)> {
    if !facts.pmxcfs.in_the_way.is_empty() {
        let files = facts.pmxcfs.in_the_way.join(", ");
        return Some((
            format!("it does not start while /etc/pve has {files}"),
            "move that to another folder",
        ));
    }
    let is_usable = |address: &String| address.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback());
    let is_unresolved =
        !facts.unknown.contains_key("name_addresses") && !facts.name_addresses.iter().any(is_usable);
    is_unresolved.then(|| {
        let finding =
            format!("it does not start while {} resolves to no address other than loopback", facts.node);
        (finding, "give the node's name its address in /etc/hosts")
    })
}

/// The whole remedy for a node whose pmxcfs is down.
pub(crate) fn remedy(facts: &NodeFacts) -> String {
    let start = "run \"systemctl start pve-cluster\" on the node";
    match obstacle(facts) {
        Some((finding, remedy)) => format!("{start}, but {finding}: first {remedy}"),
        None => format!("{start}; {DATABASE}"),
    }
}
