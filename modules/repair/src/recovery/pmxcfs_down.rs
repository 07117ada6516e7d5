//! Determines from a node's facts why pmxcfs does not start, and what to do about it. Performs no I/O.
//!
//! Every membership change needs pmxcfs. Even a reset, which runs it in local mode, needs the same host name, mount
//! point and database (pve-cluster `src/pmxcfs/pmxcfs.c`, `main`).

use std::net::IpAddr;

use formats::facts::NodeFacts;

/// The fallback remedy when the facts show no cause. If there is no database, pmxcfs creates one from the local
/// corosync.conf.
pub(crate) const DATABASE_REMEDY: &str = "if \"journalctl -u pve-cluster\" shows a corrupt database, run \"mv /var/lib/pve-cluster \
     /var/lib/pve-cluster.damaged\" and start the service again. A quorate cluster then restores /etc/pve; otherwise \
     restore the guest configurations from a backup";

/// Returns the problem that prevents pmxcfs from starting and its remedy, if the facts show one.
pub(crate) fn start_problem(facts: &NodeFacts) -> Option<(String, &'static str)> {
    if !facts.pmxcfs.blocking_files.is_empty() {
        let files = facts.pmxcfs.blocking_files.join(", ");
        return Some((
            format!("it cannot start while /etc/pve contains {files}"),
            "move those files out of /etc/pve",
        ));
    }
    let is_usable = |address: &String| address.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback());
    let is_unresolved =
        !facts.unknown.contains_key("name_addresses") && !facts.name_addresses.iter().any(is_usable);
    is_unresolved.then(|| {
        let finding =
            format!("it cannot start while {} does not resolve to a non-loopback address", facts.node);
        (finding, "map the node's name to its address in /etc/hosts")
    })
}

/// Returns the complete remedy for a node on which pmxcfs is not running.
pub fn remedy(facts: &NodeFacts) -> String {
    let start = "run \"systemctl start pve-cluster\" on the node";
    match start_problem(facts) {
        Some((finding, remedy)) => format!("{start}; however, {finding}, so first {remedy}"),
        None => format!("{start}; {DATABASE_REMEDY}"),
    }
}
