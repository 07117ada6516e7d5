//! Makes a member's own files follow the new name of a node, including the statistics that every member keeps for all
//! nodes.

use std::time::Duration;

use anyhow::Context;
use host::{Cmd, Deadline, Node};

use super::{Rename, files};
use crate::edit;

const STATISTICS: &str = "/var/lib/rrdcached/db";
/// The lock under which Proxmox VE changes the state of the replication jobs.
const REPLICATION_LOCK: &str = "/var/lib/pve-manager/pve-replication-state.lck";
/// Writes the samples that rrdcached still holds in memory to the files in the arguments.
const FLUSH: &str =
    "RRDs::flushcached('--daemon', 'unix:/var/run/rrdcached.sock', @ARGV); die RRDs::error if RRDs::error";

/// Updates this member's files, and returns those that changed.
pub fn follow(
    node: &Node,
    rename: &Rename,
    deadline: Deadline,
    warnings: &mut Vec<String>,
) -> anyhow::Result<Vec<String>> {
    let lock =
        node.exists(files::REPLICATION_STATE).then(|| node.lock(REPLICATION_LOCK, deadline)).transpose()?;
    let mut changed = edit::apply_all(node, &rename.member_edits(), deadline)?;
    drop(lock);
    changed.extend(move_statistics(node, rename, warnings)?.then(|| STATISTICS.to_owned()));
    Ok(changed)
}

/// Returns the node's files and directories of statistics, in all formats (pve-cluster, `src/pmxcfs/status.c`). Those of
/// guests are named after the guest's ID.
pub fn statistics_of(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let kinds =
        node.list(STATISTICS)?.into_iter().filter(|kind| kind.contains("-node") || kind.contains("-storage"));
    Ok(kinds.map(|kind| format!("{STATISTICS}/{kind}/{name}")).filter(|path| node.exists(path)).collect())
}

/// Moves the statistics. They replace the few samples that have been recorded under the new name.
fn move_statistics(
    node: &Node,
    Rename { from, to, .. }: &Rename,
    warnings: &mut Vec<String>,
) -> anyhow::Result<bool> {
    let (mut moves, mut directories) = (Vec::new(), Vec::new());
    for old in statistics_of(node, from)? {
        let new = format!("{}{to}", &old[..old.len() - from.len()]);
        if node.files().is_dir(&old) {
            node.create_public_dir(&new)?;
            moves.extend(
                node.list(&old)?
                    .iter()
                    .map(|storage| (format!("{old}/{storage}"), format!("{new}/{storage}"))),
            );
            directories.push(old);
        } else {
            moves.push((old, new));
        }
    }
    if !moves.is_empty() {
        let args = ["-MRRDs", "-e", FLUSH].into_iter().chain(moves.iter().map(|(old, _)| old.as_str()));
        if let Err(error) = node.run_ok(&Cmd::new("perl", args, Duration::from_secs(30))) {
            warnings
                .push(format!("the last few minutes of the statistics of {from} may be missing: {error:#}"));
        }
    }
    for (old, new) in &moves {
        node.files().rename(old, new).with_context(|| format!("cannot move {old} to {new}"))?;
    }
    for directory in &directories {
        node.files().remove_dir(directory).with_context(|| format!("cannot remove {directory}"))?;
    }
    Ok(!moves.is_empty() || !directories.is_empty())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;
    use crate::name::example;

    #[test]
    fn statistics_replace_those_of_the_new_name_even_if_rrdcached_does_not_respond() {
        let (fake, mut warnings) = (Fake::standalone("pve1", "10.88.0.11"), Vec::new());
        for file in ["pve-node-9.0/pve3", "pve-node-9.0/pve9", "pve2-storage/pve3/local", "pve-vm-9.0/pve3"] {
            fake.write(&format!("{STATISTICS}/{file}"), file);
        }
        assert!(move_statistics(&fake.node(), &example("pve3", "pve9"), &mut warnings).unwrap());
        let read = |file: &str| fake.node().read(&format!("{STATISTICS}/{file}")).unwrap().unwrap();
        assert_eq!(read("pve-node-9.0/pve9"), "pve-node-9.0/pve3");
        assert_eq!(read("pve2-storage/pve9/local"), "pve2-storage/pve3/local");
        assert_eq!(read("pve-vm-9.0/pve3"), "pve-vm-9.0/pve3");
        assert!(warnings[0].starts_with("the last few minutes"), "{warnings:?}");
        assert!(!move_statistics(&fake.node(), &example("pve3", "pve9"), &mut warnings).unwrap());
    }
}
