//! Asks the members for what the prediction of a first run needs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use formats::package_version;
use formats::storages::Storages;
use host::Node;
use tools::member_ssh;
use tools::zfs::{self, Datasets, Properties};

use super::obstacle::ENCRYPTION_SUPPORT;
use super::{FirstRun, Side, Subject, parent_of, predict};

const TIMEOUT: Duration = Duration::from_secs(60);

/// The datasets of the members, which are listed when they are first needed.
pub struct Members<'a> {
    node: &'a Node,
    storages: &'a Storages,
    listings: BTreeMap<String, Datasets>,
}

impl<'a> Members<'a> {
    /// Returns the members, of which none has been asked yet.
    pub fn new(node: &'a Node, storages: &'a Storages) -> Self {
        Self { node, storages, listings: BTreeMap::new() }
    }

    /// Returns the datasets of these members.
    pub fn datasets<const N: usize>(&mut self, members: [&str; N]) -> anyhow::Result<[&Datasets; N]> {
        for member in members {
            self.listing(member)?;
        }
        Ok(members.map(|member| &self.listings[member]))
    }

    /// Predicts the first run of a job whose guest is on `source`.
    pub fn first_run(&mut self, subject: Subject<'_>, source: &str) -> anyhow::Result<FirstRun> {
        let (node, target) = (self.node, subject.job.target.as_str());
        zfs::forget_housekeeping(node, target, self.listing(target)?, subject.job.vmid);
        let [on_source, on_target] = self.datasets([source, target])?;
        let disks = subject.disks.iter().map(String::as_str);
        let of_source = properties(node, source, on_source, disks.clone())?;
        let of_target = properties(node, target, on_target, disks.flat_map(|disk| [disk, parent_of(disk)]))?;
        let is_encrypted = of_source.values().any(|properties| properties.is_encrypted);
        let side = |name, datasets, properties| {
            let lacks_encryption_support = is_encrypted
                && !package_version::is_at_least(&storage_version(node, name)?, ENCRYPTION_SUPPORT);
            anyhow::Ok(Side { name, datasets, properties, lacks_encryption_support })
        };
        Ok(predict(subject, side(source, on_source, &of_source)?, side(target, on_target, &of_target)?))
    }

    fn listing(&mut self, member: &str) -> anyhow::Result<&mut Datasets> {
        Ok(match self.listings.entry(member.to_owned()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(zfs::list(self.node, member, self.storages)?),
        })
    }
}

/// Reads the properties of those of the datasets that a member has.
fn properties<'d>(
    node: &Node,
    member: &str,
    existing: &Datasets,
    names: impl Iterator<Item = &'d str>,
) -> anyhow::Result<BTreeMap<String, Properties>> {
    let names: BTreeSet<&str> = names.filter(|name| existing.contains_key(*name)).collect();
    zfs::properties(node, member, &names)
}

fn storage_version(node: &Node, member: &str) -> anyhow::Result<String> {
    let output = member_ssh::run_on(node, member, &["dpkg-query", "-W", "libpve-storage-perl"], TIMEOUT)?;
    let version = output.stdout.split_whitespace().nth(1).unwrap_or_default();
    ensure!(
        output.is_success() && !version.is_empty(),
        "cannot read the version of libpve-storage-perl on {member}: {}",
        output.tail()
    );
    Ok(version.to_owned())
}
