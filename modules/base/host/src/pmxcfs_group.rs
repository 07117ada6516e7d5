//! Detects a member whose pmxcfs has stopped after a database error, such as a full disk.
//!
//! Such a pmxcfs leaves the process group that replicates the database, but still reports itself as online and quorate.
//! Every further change to /etc/pve then blocks until pmxcfs is restarted, and the process that made it cannot even be
//! killed (pve-cluster `src/pmxcfs/dfsm.c`, `dfsm_send_message_sync`). pve-ha-lrm soon makes such a change, and from then on
//! reads of its directory block too. So the groups are checked before a module runs, and before each change.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::errno::Errno;

use crate::{Cmd, Host, Node, RealHost};

/// The explanation and the remedy for a pmxcfs that has stopped.
pub const PROBLEM: &str = "pmxcfs could not write its database and rejects all changes until it is restarted: check that \
     /var/lib/pve-cluster has free space, then run \"systemctl restart pve-cluster\"";

const DATABASE_GROUP: &str = "pve_dcdb_v1";
const STATUS_GROUP: &str = "pve_kvstore_v1";
const TOOL_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A pmxcfs that is starting may join the two groups one retry apart, which is five seconds (loop.c).
const MAX_POLLS: u32 = 24;

/// Returns whether the pmxcfs of this node has stopped.
pub fn has_stopped(node: &Node) -> bool {
    stays_outside_group(&*node.host, MAX_POLLS)
}

/// Returns the IDs of the connected nodes whose pmxcfs does not replicate the database at this moment. It has either
/// stopped or is still starting.
pub fn nodes_outside_group(node: &Node) -> Vec<u32> {
    let groups = output_of(&*node.host, "corosync-cpgtool", &[]).unwrap_or_default();
    outside_group(&groups).into_iter().filter_map(|id| id.parse().ok()).collect()
}

/// Returns the IDs of the nodes whose pmxcfs replicates the database at this moment, or `None` if corosync does not
/// respond.
pub fn nodes_in_group(node: &Node) -> Option<Vec<u32>> {
    let groups = output_of(&*node.host, "corosync-cpgtool", &[])?;
    Some(members(&groups, DATABASE_GROUP).into_iter().filter_map(|id| id.parse().ok()).collect())
}

/// Fails with EIO if a change to this machine's /etc/pve would block. A standalone pmxcfs returns that error itself.
pub(super) fn ensure_replicating() -> io::Result<()> {
    // Once pmxcfs is known to have stopped, the next check does not wait for it.
    static HAS_STOPPED: AtomicBool = AtomicBool::new(false);
    let polls = if HAS_STOPPED.load(Ordering::Relaxed) { 1 } else { MAX_POLLS };
    let has_stopped = stays_outside_group(&RealHost::default(), polls);
    HAS_STOPPED.store(has_stopped, Ordering::Relaxed);
    if has_stopped { Err(Errno::EIO.into()) } else { Ok(()) }
}

/// The tools print nothing if corosync is not running, and pmxcfs then refuses changes without blocking.
fn output_of(host: &dyn Host, program: &str, args: &[&str]) -> Option<String> {
    let output = host.run(&Cmd::new(program, args.iter().copied(), TOOL_TIMEOUT)).ok()?;
    output.is_success().then_some(output.stdout)
}

fn stays_outside_group(host: &dyn Host, polls: u32) -> bool {
    (0..polls).all(|poll| {
        if poll > 0 {
            host.sleep(POLL_INTERVAL);
        }
        has_left_group(|program, args| output_of(host, program, args))
    })
}

fn has_left_group(output_of: impl Fn(&str, &[&str]) -> Option<String>) -> bool {
    let groups = output_of("corosync-cpgtool", &[]).unwrap_or_default();
    let stopped = outside_group(&groups);
    !stopped.is_empty()
        && output_of("corosync-cmapctl", &["-g", "runtime.votequorum.this_node_id"])
            .is_some_and(|line| line.split_whitespace().last().is_some_and(|id| stopped.contains(&id)))
}

fn outside_group(groups: &str) -> Vec<&str> {
    let (mut ids, replicating) = (members(groups, STATUS_GROUP), members(groups, DATABASE_GROUP));
    ids.retain(|id| !replicating.contains(id));
    ids
}

/// Returns the IDs of the nodes in a group. Each is on an indented line below the group's name, after a process ID.
fn members<'a>(groups: &'a str, name: &str) -> Vec<&'a str> {
    let lines = groups.lines().skip_while(|line| !line.starts_with(name)).skip(1);
    lines
        .take_while(|line| line.starts_with('\t'))
        .filter_map(|line| line.split_whitespace().nth(1))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output of corosync 3.1.9 after the disk of node 2 was full.
    const GROUPS: &str = "Group Name\t       PID\t   Node ID\n\
        pve_dcdb_v1\\x00\n\t\t      1365\t         1 (10.88.0.11)\n\
        pve_kvstore_v1\\x00\n\t\t      1365\t         1 (10.88.0.11)\n\t\t      1394\t         2 (10.88.0.12)\n";

    fn has_left(groups: Option<&str>, own_id: u32) -> bool {
        has_left_group(|program, _| match program {
            "corosync-cpgtool" => groups.map(str::to_owned),
            _ => Some(format!("runtime.votequorum.this_node_id (u32) = {own_id}\n")),
        })
    }

    #[test]
    fn only_the_node_that_has_left_the_database_group_counts_as_stopped() {
        assert_eq!([1, 2].map(|id| has_left(Some(GROUPS), id)), [false, true]);
    }

    #[test]
    fn a_node_that_is_in_neither_group_does_not_count_as_stopped() {
        assert!(!has_left(Some(GROUPS), 3) && !has_left(None, 2));
    }
}
