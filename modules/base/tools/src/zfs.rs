//! `zfs`: the datasets and snapshots of the ZFS storages, on this node or on another member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::capacity::StorageSpace;
use formats::guest_config::{GuestConfig, Volume};
use formats::storages::Storages;
use host::{Cmd, Node, Output};

use crate::{member_ssh, names, zpool};

/// Arguments that print exact numbers and sort snapshots from oldest to newest (zfs-list(8)). The snapshots of a storage's
/// volumes are two levels below its dataset.
const LIST_ARGS: [&str; 11] =
    ["list", "-H", "-p", "-t", "filesystem,volume,snapshot", "-o", COLUMNS, "-s", "createtxg", "-d", "2"];
const GET_ARGS: [&str; 5] = ["get", "-H", "-o", "name,property,value", "origin,encryption,keystatus"];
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
    /// The full names of the datasets directly below a volume. Proxmox VE creates none.
    children: Vec<String>,
}

/// A snapshot of a dataset.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The part of the name after the `@`.
    pub name: String,
    /// The bytes written since the previous snapshot.
    pub written: u64,
    /// The identity of the snapshot, which is the same on every node that has received it.
    pub guid: String,
}

/// The properties of a dataset that decide whether and how it can be sent or received.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties {
    /// The full name of the snapshot that the dataset is a clone of.
    pub origin: Option<String>,
    /// Whether ZFS encrypts the dataset.
    pub is_encrypted: bool,
    /// Whether the dataset is encrypted and its key is not loaded.
    pub is_locked: bool,
}

impl Snapshot {
    /// Returns whether a replication job took the snapshot (PVE/Replication.pm, `is_replication_snapshot`).
    pub fn is_for_replication(&self) -> bool {
        self.name.starts_with("__replicate_")
    }

    /// Returns the job's ID and the start of its run, from a name such as `__replicate_100-0_1700000000__`
    /// (PVE/ReplicationState.pm, `replication_snapshot_name`).
    pub fn replication_run(&self) -> Option<(&str, u64)> {
        let (job, time) = self.name.strip_circumfix("__replicate_", "__")?.rsplit_once('_')?;
        Some((job, time.parse().ok()?))
    }
}

impl Dataset {
    /// Returns the snapshots, oldest first.
    pub fn snapshots(&self) -> &[Snapshot] {
        &self.snapshots
    }

    /// Returns the bytes written since the last snapshot.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// Returns the full names of the datasets directly below a volume.
    pub fn children(&self) -> &[String] {
        &self.children
    }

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

    /// Returns the time of the last replication snapshot.
    pub fn replicated_at(&self) -> Option<u64> {
        self.snapshots.iter().filter_map(Snapshot::replication_run).map(|(_, time)| time).max()
    }

    /// Returns whether this dataset has changed since the last snapshot that it shares with `other`, or shares none. A
    /// later snapshot without any writes, as other tools take them, is not a change.
    pub fn has_data_missing_from(&self, other: &Self) -> bool {
        let guids: BTreeSet<_> = other.snapshots.iter().map(|snapshot| &snapshot.guid).collect();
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
    let replicas = datasets
        .iter()
        .filter(move |(name, dataset)| owner(name) == Some(vmid) && dataset.replicated_at().is_some());
    replicas.map(|(name, _)| name)
}

/// Returns the guest that owns a storage's dataset, if Proxmox VE takes the dataset for a volume
/// (PVE/Storage/ZFSPoolPlugin.pm, `zfs_parse_zvol_list`).
pub fn owner(dataset: &str) -> Option<u32> {
    let (kind, rest) = dataset.rsplit_once('/')?.1.split_once('-')?;
    let (vmid, suffix) = rest.split_once('-')?;
    let is_volume = ["vm", "base", "subvol", "basevol"].contains(&kind) && !suffix.is_empty();
    vmid.parse().ok().filter(|_| is_volume)
}

/// Lists the datasets of the ZFS storages that are enabled for a member, and their volumes. No other pool is accessed. A
/// storage whose dataset the member lacks is left out.
pub fn list(node: &Node, member: &str, storages: &Storages) -> anyhow::Result<Datasets> {
    let roots: BTreeSet<&str> = storages.used_by(member).filter_map(|storage| storage.zfs_pool()).collect();
    if roots.is_empty() {
        return Ok(Datasets::new());
    }
    let output = run(node, member, &LIST_ARGS, &roots)?;
    ensure!(
        output.is_success() || lacks_only_datasets(&output),
        "cannot list the ZFS datasets on {member}: {}",
        output.tail().replace('\n', " | ")
    );
    parse(&output.stdout, &roots)
}

/// Reads the properties of datasets that exist on a member.
pub fn properties(
    node: &Node,
    member: &str,
    datasets: &BTreeSet<&str>,
) -> anyhow::Result<BTreeMap<String, Properties>> {
    if datasets.is_empty() {
        return Ok(BTreeMap::new());
    }
    let output = run(node, member, &GET_ARGS, datasets)?;
    let failure = || format!("cannot read the properties of the ZFS datasets on {member}");
    ensure!(output.is_success(), "{}: {}", failure(), output.tail().replace('\n', " | "));
    let parse = |name: &&str| Ok(((*name).to_owned(), parse_properties(&output.stdout, name)?));
    datasets.iter().map(parse).collect::<anyhow::Result<_>>().with_context(failure)
}

/// Reads the properties of a dataset, unless the member lacks the dataset or has no ZFS.
pub fn properties_if_present(node: &Node, member: &str, dataset: &str) -> anyhow::Result<Option<Properties>> {
    let output = run(node, member, &GET_ARGS, &BTreeSet::from([dataset]))?;
    // A shell exits with 127 if it cannot find the program.
    if lacks_only_datasets(&output) || output.code == Some(127) {
        return Ok(None);
    }
    ensure!(
        output.is_success(),
        "cannot look up {dataset} on {member}: {}",
        output.tail().replace('\n', " | ")
    );
    parse_properties(&output.stdout, dataset).map(Some)
}

/// Quotes a name for a shell, if it needs that. The name of a dataset may contain spaces.
pub fn quoted(name: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "/@_-.:".contains(character);
    if name.chars().all(is_plain) { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) }
}

/// Runs `zfs` with these datasets as its last arguments, unless one of their pools is suspended.
fn run(node: &Node, member: &str, args: &[&str], datasets: &BTreeSet<&str>) -> anyhow::Result<Output> {
    if member == names::own_name(node)? {
        zpool::ensure_not_suspended(node, datasets.iter().copied())?;
        return Ok(node.run(&Cmd::new("zfs", args.iter().chain(datasets).copied(), TIMEOUT))?);
    }
    let mut words = zpool::unless_suspended(datasets.iter().copied());
    words.extend(["zfs"].iter().chain(args).map(|word| (*word).to_owned()));
    words.extend(datasets.iter().map(|name| quoted(name)));
    member_ssh::run(node, member, &words.iter().map(String::as_str).collect::<Vec<_>>(), TIMEOUT)
}

/// Returns whether `zfs` failed only because some of the named datasets do not exist. It prints the others all the same
/// (OpenZFS `zfs_iter.c`, `zfs_for_each`).
fn lacks_only_datasets(output: &Output) -> bool {
    let mut errors = output.stderr.lines().filter(|line| line.starts_with("cannot ")).peekable();
    output.code == Some(1)
        && errors.peek().is_some()
        && errors.all(|line| line.starts_with("cannot open ") && line.ends_with(": dataset does not exist"))
}

/// Forgets the writes to a container's replicas that have changed no file. ZFS writes to a replica when it mounts it, to
/// release the deleted files that the container still had open, and when somebody reads it. If `zfs diff` fails, for example
/// because the replica is not mounted, the writes still count.
pub fn forget_housekeeping(node: &Node, member: &str, datasets: &mut Datasets, vmid: u32) {
    for (name, dataset) in datasets.iter_mut().filter(|(name, _)| name.contains(&format!("/subvol-{vmid}-")))
    {
        let Some(base) = dataset.snapshots.iter().rposition(Snapshot::is_for_replication) else { continue };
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

fn parse_properties(text: &str, dataset: &str) -> anyhow::Result<Properties> {
    let value = |property: &str| {
        let prefix = format!("{dataset}\t{property}\t");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        value.with_context(|| format!("ZFS did not print the property {property} of {dataset}"))
    };
    let is_encrypted = !["off", "-"].contains(&value("encryption")?);
    Ok(Properties {
        origin: Some(value("origin")?).filter(|origin| *origin != "-").map(str::to_owned),
        is_encrypted,
        is_locked: is_encrypted && value("keystatus")? != "available",
    })
}

/// Parses a listing, and keeps the datasets in `pools` and their volumes.
pub fn parse(text: &str, pools: &BTreeSet<&str>) -> anyhow::Result<Datasets> {
    let mut datasets = Datasets::new();
    let is_volume = |name: &str| name.rsplit_once('/').is_some_and(|(pool, _)| pools.contains(pool));
    for line in text.lines() {
        let unexpected = || format!("ZFS printed the unexpected line {line:?}");
        let [path, written, guid, reserved, used, free] =
            line.split('\t').collect::<Vec<_>>().try_into().ok().with_context(unexpected)?;
        let (name, snapshot) =
            path.split_once('@').map_or((path, None), |(name, snapshot)| (name, Some(snapshot)));
        if !pools.contains(name) && !is_volume(name) {
            if let Some((parent, _)) = name.rsplit_once('/').filter(|(parent, _)| is_volume(parent))
                && snapshot.is_none()
            {
                datasets.entry(parent.to_owned()).or_default().children.push(name.to_owned());
            }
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
        assert_eq!(replicas_of(&datasets, 100).collect::<Vec<_>>(), ["tank/vm-100-disk-0"]);
        assert_eq!(datasets["tank/vm-100-disk-0"].replicated_at(), Some(1_700_000_000));
        assert!(parse(&text, &BTreeSet::from(["rpool/data"])).unwrap().is_empty());
        for line in ["tank\t-\t2\t0\t0\t0\n", "tank\t1\n"] {
            assert!(parse(line, &BTreeSet::from(["tank"])).is_err());
        }
    }

    #[test]
    fn only_the_pools_of_enabled_storages_are_accessed() {
        let fake = fake::Fake::standalone("pve1", "10.88.0.11");
        fake.write("/proc/spl/kstat/zfs/usb/state", "SUSPENDED\n");
        let command = format!("zfs {} rpool/data tank", LIST_ARGS.join(" "));
        let storages =
            "zfspool: aa\n\tpool tank\n\nzfspool: bb\n\tpool rpool/data\n\nzfspool: cc\n\tpool usb\n";
        for (error, is_listed) in [("dataset does not exist", true), ("I/O error", false)] {
            let (command, stderr) = (command.clone(), format!("cannot open 'rpool/data': {error}\n"));
            let output = Output { code: Some(1), stdout: fake::zfs::datasets("replica"), stderr };
            fake.on(move |_, cmd| (cmd.line() == command).then(|| Ok(output.clone())));
            let datasets = list(&fake.node(), "pve1", &Storages::parse(&format!("{storages}\tdisable\n")));
            assert_eq!(datasets.ok().map(|datasets| datasets.len()), is_listed.then_some(3));
        }
        let error = list(&fake.node(), "pve1", &Storages::parse(storages)).unwrap_err();
        assert!(error.to_string().starts_with("ZFS pool usb is suspended"), "{error}");
    }

    #[test]
    fn a_dataset_has_an_owner_only_if_proxmox_takes_it_for_a_volume() {
        assert_eq!(owner("tank/subvol-106-disk-0-old"), Some(106));
        for name in ["tank/old-106-0", "tank/old-subvol-106-disk-0", "tank/vm-106", "vm-106-disk-0"] {
            assert_eq!(owner(name), None, "{name}");
        }
    }

    #[test]
    fn a_property_that_is_not_printed_is_an_error() {
        let text =
            "tank/a\torigin\ttank/b@c\ntank/a\tencryption\taes-256-gcm\ntank/a\tkeystatus\tunavailable\n";
        let expected =
            Properties { origin: Some("tank/b@c".to_owned()), is_encrypted: true, is_locked: true };
        assert_eq!(parse_properties(text, "tank/a").unwrap(), expected);
        assert!(parse_properties(text, "tank").is_err());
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
