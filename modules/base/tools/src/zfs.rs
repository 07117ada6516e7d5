//! `zfs list`: the datasets and snapshots of the ZFS storages, on this node or on another member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::capacity::StorageSpace;
use formats::guest_config::{GuestConfig, Volume};
use formats::storages::Storages;
use host::{Cmd, Node};

use crate::{member_ssh, names, zpool};

/// Arguments that print exact numbers and sort snapshots from oldest to newest (zfs-list(8)).
const LIST_ARGS: [&str; 9] =
    ["list", "-H", "-p", "-t", "filesystem,volume,snapshot", "-o", COLUMNS, "-s", "createtxg"];
const COLUMNS: &str = "name,written,guid,refreservation,used,available";
/// The bytes above which writes are taken for real changes, without the cost of `zfs diff`.
const MAX_HOUSEKEEPING: u64 = 64 << 20;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Datasets by their full name, such as `rpool/data/vm-100-disk-0`.
pub type Datasets = BTreeMap<String, Dataset>;

/// A file system or volume.
#[derive(Clone, Debug, Default)]
pub struct Dataset {
    /// The bytes written since the last snapshot (zfsprops(7), `written`).
    written: u64,
    /// The bytes that a thick volume reserves in addition to its snapshots.
    reserved: u64,
    /// The bytes that the dataset occupies, including its reservation and its children.
    used: u64,
    /// The space of a storage that keeps its volumes below this dataset.
    pub space: StorageSpace,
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
    /// Returns the bytes of data in the dataset and its snapshots.
    pub fn data(&self) -> u64 {
        self.written + self.snapshots.iter().map(|snapshot| snapshot.written).sum::<u64>()
    }

    /// Like [`Self::data`], but also counts an incremental stream, which ZFS receives into a hidden child.
    pub fn received(&self) -> u64 {
        self.data().max(self.used.saturating_sub(self.reserved))
    }

    /// Returns the bytes that a replica needs.
    pub fn replica_size(&self) -> u64 {
        self.data() + self.reserved
    }

    /// Returns the free bytes that the next snapshot needs. A thick volume must be able to overwrite all of its data
    /// afterwards (zfsprops(7), `refreservation`).
    pub fn snapshot_size(&self) -> u64 {
        self.written.min(self.reserved)
    }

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

/// Returns the dataset of a guest's volume, if its replication jobs copy it (PVE/QemuConfig.pm, `get_replicatable_volumes`).
pub fn replicated_dataset(storages: &Storages, vmid: u32, volume: &Volume) -> Option<String> {
    let pool = storages.get(&volume.storage)?.zfs_pool()?;
    (volume.is_replicated && volume.owner == Some(vmid)).then(|| format!("{pool}/{}", volume.name))
}

/// Returns all datasets that a guest's replication jobs copy.
pub fn replicated_datasets(storages: &Storages, vmid: u32, config: &GuestConfig) -> BTreeSet<String> {
    let volumes = config.volumes.iter().chain(&config.inactive_volumes);
    volumes.filter_map(|volume| replicated_dataset(storages, vmid, volume)).collect()
}

/// Returns the datasets that were replicated for a guest at some time. A job deletes those on its target that the guest no
/// longer has (PVE/CLI/pvesr.pm, `prepare_local_job`).
pub fn replicas_of(datasets: &Datasets, vmid: u32) -> impl Iterator<Item = &String> {
    let owner = |name: &str| name.rsplit('/').next()?.split('-').nth(1)?.parse::<u32>().ok();
    let replicas = datasets
        .iter()
        .filter(move |(name, dataset)| owner(name) == Some(vmid) && dataset.replicated_at().is_some());
    replicas.map(|(name, _)| name)
}

/// Lists the datasets that back the ZFS storages on a member, and their volumes.
pub fn list(node: &Node, member: &str, storages: &Storages) -> anyhow::Result<Datasets> {
    let output = if member == names::own_name(node)? {
        zpool::ensure_none_suspended(node)?;
        node.run(&Cmd::new("zfs", LIST_ARGS, TIMEOUT))?
    } else {
        member_ssh::run(
            node,
            member,
            &[&zpool::UNLESS_SUSPENDED[..], &["zfs"], &LIST_ARGS].concat(),
            TIMEOUT,
        )?
    };
    ensure!(
        output.is_success(),
        "cannot list the ZFS datasets on {member}: {}",
        output.tail().replace('\n', " | ")
    );
    parse(&output.stdout, &storages.iter().filter_map(|storage| storage.zfs_pool()).collect())
}

/// Forgets the writes to a container's replicas that have changed no file. ZFS writes to a replica when it mounts it, to
/// release the deleted files that the container still had open, and when somebody reads it. If `zfs diff` fails, for example
/// because the replica is not mounted, the writes still count.
pub fn forget_housekeeping(node: &Node, member: &str, datasets: &mut Datasets, vmid: u32) {
    for (name, dataset) in datasets.iter_mut().filter(|(name, _)| name.contains(&format!("/subvol-{vmid}-")))
    {
        let Some(base) =
            dataset.snapshots.iter().rposition(|snapshot| snapshot.name.starts_with("__replicate_"))
        else {
            continue;
        };
        let (snapshots, later) = dataset.snapshots.split_at_mut(base + 1);
        let written = dataset.written + later.iter().map(|snapshot| snapshot.written).sum::<u64>();
        let command = ["zfs", "diff", "-H", &format!("{name}@{}", snapshots[base].name), name];
        if (1..=MAX_HOUSEKEEPING).contains(&written)
            && member_ssh::run_on(node, member, &command, TIMEOUT)
                .is_ok_and(|diff| diff.is_success() && diff.stdout.is_empty())
        {
            dataset.written = 0;
            later.iter_mut().for_each(|snapshot| snapshot.written = 0);
        }
    }
}

fn parse(text: &str, pools: &BTreeSet<&str>) -> anyhow::Result<Datasets> {
    let mut datasets = Datasets::new();
    for line in text.lines() {
        let unexpected = || format!("ZFS printed the unexpected line {line:?}");
        let [path, written, guid, reserved, used, free] =
            Vec::from_iter(line.split('\t')).try_into().ok().with_context(unexpected)?;
        let (name, snapshot) =
            path.split_once('@').map_or((path, None), |(name, snapshot)| (name, Some(snapshot)));
        if !pools.contains(name) && !name.rsplit_once('/').is_some_and(|(pool, _)| pools.contains(pool)) {
            continue;
        }
        let number = |text: &str| text.parse::<u64>().with_context(unexpected);
        let written = number(written)?;
        let dataset = datasets.entry(name.to_owned()).or_default();
        match snapshot {
            Some(name) => {
                dataset.snapshots.push(Snapshot { name: name.to_owned(), written, guid: guid.to_owned() })
            }
            None => {
                dataset.used = number(used)?;
                let (used, free) = (dataset.used >> 20, number(free)? >> 20);
                (dataset.written, dataset.reserved) = (written, number(reserved)?);
                dataset.space = StorageSpace { total: used + free, free };
            }
        }
    }
    Ok(datasets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded(name: &str, dataset: &str) -> Dataset {
        parse(&fake::zfs::datasets(name), &BTreeSet::from(["tank"])).unwrap()[dataset].clone()
    }

    #[test]
    fn only_the_datasets_of_storages_are_kept_and_unknown_output_is_an_error() {
        let text = fake::zfs::datasets("replicated");
        let datasets = parse(&text, &BTreeSet::from(["tank"])).unwrap();
        assert_eq!(Vec::from_iter(replicas_of(&datasets, 100)), ["tank/vm-100-disk-0"]);
        assert_eq!(datasets["tank/vm-100-disk-0"].replicated_at(), Some(1_700_000_000));
        assert!(parse(&text, &BTreeSet::from(["rpool/data"])).unwrap().is_empty());
        for line in ["tank\t-\t2\t0\t0\t0\n", "tank\t1\n"] {
            assert!(parse(line, &BTreeSet::from(["tank"])).is_err());
        }
    }

    #[test]
    fn only_writes_make_a_copy_differ_from_another() {
        for dataset in ["tank/vm-100-disk-0", "tank/subvol-101-disk-0"] {
            for (one, other, expected) in [
                ("replicated", "replica", [false, false]),
                ("replicated", "replica-with-snapshot", [false, false]),
                ("written", "replica", [true, false]),
                ("replicated", "replica-written", [false, true]),
                ("written", "replica-written", [true, true]),
                ("unreplicated", "replica", [true, true]),
            ] {
                let (first, second) = (recorded(one, dataset), recorded(other, dataset));
                let actual = [first.has_data_missing_from(&second), second.has_data_missing_from(&first)];
                assert_eq!(actual, expected, "{dataset}: {one}, {other}");
            }
        }
    }

    #[test]
    fn writes_to_a_container_count_unless_zfs_shows_that_no_file_has_changed() {
        let name = "tank/subvol-101-disk-0";
        for (code, diff, is_changed) in
            [(0, "", false), (0, "M\t/tank/subvol-101-disk-0/file8\n", true), (1, "", true)]
        {
            let fake = fake::Fake::standalone("pve1", "10.88.0.11");
            fake.answer(&format!("zfs diff -H {name}@__replicate_100-0_1700000000__ {name}"), code, diff);
            let mut datasets = Datasets::from([(name.to_owned(), recorded("replica-read", name))]);
            forget_housekeeping(&fake.node(), "pve1", &mut datasets, 101);
            assert_eq!(datasets[name].has_data_missing_from(&recorded("replicated", name)), is_changed);
        }
    }

    #[test]
    fn full_and_incremental_streams_both_show_progress() {
        let received = |written: u64, used: u64| {
            Dataset { written, used, reserved: 18_874_368, ..Dataset::default() }.received()
        };
        assert!(received(8192, 18_874_368) < received(3_227_648, 18_874_368));
        assert!(received(0, 25_255_936) < received(0, 28_491_776));
    }

    #[test]
    fn predicted_sizes_match_what_zfs_uses() {
        let mebibytes = |bytes: u64| bytes >> 20;
        for dataset in ["tank/vm-100-disk-0", "tank/subvol-101-disk-0"] {
            let (before, after) = (recorded("unreplicated", dataset), recorded("replicated", dataset));
            let used = |dataset: &Dataset| dataset.space.total - dataset.space.free;
            let replica = recorded("replica", dataset);
            assert!(mebibytes(before.replica_size()).abs_diff(used(&replica)) <= 1, "{before:?} {replica:?}");
            assert!(
                mebibytes(before.snapshot_size()).abs_diff(used(&after) - used(&before)) <= 1,
                "{after:?}"
            );
        }
    }
}
