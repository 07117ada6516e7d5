//! Determines whether the disks of a replica are from one replication run. A run snapshots all disks at once, but sends them
//! one by one, and leaves those that it has sent if a later one fails. The next run deletes the failed run's snapshot but
//! not its data, which then shows only as writes (PVE/Replication.pm, `replicate` and `prepare`).

use formats::dates::format_utc;
use tools::zfs::{Dataset, Snapshot};

/// A disk of a replica, with the name of its dataset.
pub(super) type Disk<'a> = (&'a str, &'a Dataset);

/// The newest replication run that has reached all disks.
pub(super) struct Run<'a> {
    snapshot: &'a str,
    pub(super) time: u64,
}

pub(super) fn last_complete_run<'a>(disks: &[Disk<'a>]) -> Option<Run<'a>> {
    let (_, first) = disks.first()?;
    first.snapshots().iter().rev().find_map(|snapshot| {
        let run = Run { snapshot: &snapshot.name, time: snapshot.replication_run()?.1 };
        disks.iter().all(|(_, disk)| run.later_snapshots(disk).is_some()).then_some(run)
    })
}

impl Run<'_> {
    /// Returns the disks that a later run has reached, or that were written to since.
    pub(super) fn changed_disks<'a>(&self, disks: &[Disk<'a>]) -> Vec<Disk<'a>> {
        let has_changed = |disk: &Dataset| {
            let later = self.later_snapshots(disk).unwrap_or_default();
            disk.written() > 0
                || later.iter().any(|snapshot| snapshot.written > 0 || snapshot.is_for_replication())
        };
        disks.iter().copied().filter(|(_, disk)| has_changed(disk)).collect()
    }

    /// Says how to return the disks to this run, and what that destroys.
    pub(super) fn rollback_advice(&self, node: &str, disks: &[Disk<'_>]) -> String {
        let changed = self.changed_disks(disks);
        let commands: Vec<String> =
            changed.iter().map(|(name, _)| format!("\"zfs rollback -r {name}@{}\"", self.snapshot)).collect();
        let mut destroyed = vec!["the later data".to_owned()];
        for (name, disk) in &changed {
            let later = self.later_snapshots(disk).unwrap_or_default().iter();
            let kept_by_user = later.filter(|snapshot| !snapshot.is_for_replication());
            destroyed.extend(kept_by_user.map(|snapshot| format!("snapshot {name}@{}", snapshot.name)));
        }
        format!(
            "To return all its disks to {}, run {} on {node}, which destroys {}, and try again",
            format_utc(self.time),
            commands.join(" and "),
            destroyed.join(" and ")
        )
    }

    fn later_snapshots<'d>(&self, disk: &'d Dataset) -> Option<&'d [Snapshot]> {
        let position = disk.snapshots().iter().position(|snapshot| snapshot.name == self.snapshot)?;
        Some(&disk.snapshots()[position + 1..])
    }
}

/// Says from when each disk is.
pub(super) fn describe_times(disks: &[Disk<'_>]) -> String {
    let describe = |disk: &Disk<'_>| {
        let Some(run) = last_complete_run(&[*disk]) else {
            return format!("{} was never replicated", disk.0);
        };
        let relation = if run.changed_disks(&[*disk]).is_empty() { "is from" } else { "has changed since" };
        format!("{} {relation} {}", disk.0, format_utc(run.time))
    };
    disks.iter().map(describe).collect::<Vec<_>>().join(", ")
}
