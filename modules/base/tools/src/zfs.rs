//! `zfs list`: the datasets and snapshots of the ZFS storages, on this node or on another member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::storages::Storages;
use host::{Cmd, Node};

use crate::member_ssh;

/// Arguments that print exact numbers and sort snapshots from oldest to newest (zfs-list(8)).
const LIST_ARGS: [&str; 9] =
    ["list", "-H", "-p", "-t", "filesystem,volume,snapshot", "-o", "name,written,guid", "-s", "createtxg"];
const TIMEOUT: Duration = Duration::from_secs(120);

/// Datasets by their full name, such as `rpool/data/vm-100-disk-0`.
pub type Datasets = BTreeMap<String, Dataset>;

/// A file system or volume.
#[derive(Clone, Debug, Default)]
pub struct Dataset {
    /// The bytes written since the last snapshot (zfsprops(7), `written`).
    written: u64,
    /// The snapshots, oldest first.
    snapshots: Vec<Snapshot>,
}

#[derive(Clone, Debug)]
struct Snapshot {
    name: String,
    /// The bytes written since the previous snapshot.
    written: u64,
    /// The identity of the snapshot, which is the same on every node that has received it.
    guid: String,
}

impl Dataset {
    /// Returns the time of the last replication snapshot, from a name such as `__replicate_100-0_1700000000__`
    /// (PVE/ReplicationState.pm, `replication_snapshot_name`).
    pub fn replicated_at(&self) -> Option<u64> {
        let time = |snapshot: &Snapshot| {
            snapshot.name.strip_prefix("__replicate_")?.strip_suffix("__")?.rsplit('_').next()?.parse().ok()
        };
        self.snapshots.iter().filter_map(time).max()
    }

    /// Returns whether this dataset has changed since the last snapshot that it shares with `other`, or shares none. A
    /// later snapshot without any writes, as other tools take them, is not a change.
    pub fn has_data_missing_from(&self, other: &Self) -> bool {
        let guids = BTreeSet::from_iter(other.snapshots.iter().map(|snapshot| &snapshot.guid));
        let base = self.snapshots.iter().rposition(|snapshot| guids.contains(&snapshot.guid));
        base.is_none_or(|base| {
            self.written > 0 || self.snapshots[base + 1..].iter().any(|snapshot| snapshot.written > 0)
        })
    }
}

/// Lists the datasets that back the ZFS storages, and their volumes, on `member` or else on this node.
pub fn list(node: &Node, member: Option<&str>, storages: &Storages) -> anyhow::Result<Datasets> {
    let output = match member {
        Some(name) => member_ssh::run(node, name, &[&["zfs"], &LIST_ARGS[..]].concat(), TIMEOUT)?,
        None => node.run(&Cmd::new("zfs", LIST_ARGS, TIMEOUT))?,
    };
    ensure!(
        output.is_success(),
        "cannot list the ZFS datasets on {}: {}",
        member.unwrap_or("this node"),
        output.tail().replace('\n', " | ")
    );
    parse(&output.stdout, &storages.iter().filter_map(|storage| storage.zfs_pool()).collect())
}

fn parse(text: &str, pools: &BTreeSet<&str>) -> anyhow::Result<Datasets> {
    let mut datasets = Datasets::new();
    for line in text.lines() {
        let unexpected = || format!("ZFS printed the unexpected line {line:?}");
        let [path, written, guid] =
            Vec::from_iter(line.split('\t')).try_into().ok().with_context(unexpected)?;
        let (name, snapshot) =
            path.split_once('@').map_or((path, None), |(name, snapshot)| (name, Some(snapshot)));
        if !pools.contains(name) && !name.rsplit_once('/').is_some_and(|(pool, _)| pools.contains(pool)) {
            continue;
        }
        let written = written.parse().with_context(unexpected)?;
        let dataset = datasets.entry(name.to_owned()).or_default();
        match snapshot {
            Some(name) => {
                dataset.snapshots.push(Snapshot { name: name.to_owned(), written, guid: guid.to_owned() })
            }
            None => dataset.written = written,
        }
    }
    Ok(datasets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_datasets_of_storages_are_kept_and_unknown_output_is_an_error() {
        let pools = BTreeSet::from(["rpool/data"]);
        let text = "rpool\t1\t1\nrpool/data\t1\t2\nrpool/data/vm-100-disk-0\t0\t3\nrpool/ROOT/pve-1\t9\t4\n\
                    rpool/data/vm-100-disk-0@__replicate_100-0_1700000000__\t8192\t5\n";
        let datasets = parse(text, &pools).unwrap();
        assert_eq!(Vec::from_iter(datasets.keys()), ["rpool/data", "rpool/data/vm-100-disk-0"]);
        assert_eq!(datasets["rpool/data/vm-100-disk-0"].replicated_at(), Some(1_700_000_000));
        assert!(parse("rpool/data\t-\t2\n", &pools).is_err() && parse("rpool/data\t1\n", &pools).is_err());
    }
}
