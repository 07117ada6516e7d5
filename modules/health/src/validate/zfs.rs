//! Checks the health of this node's ZFS pools, including the root pool.

use formats::check::Check;
use formats::facts::NodeFacts;
use formats::finding::Finding;
use host::Node;
use tools::block_devices::BlockDevices;
use tools::zpool::{self, Device, FULL_PERCENT, Pool, identity};

use super::boot_disks;

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The usage in per cent from which a pool causes a warning.
const NEARLY_FULL_PERCENT: u64 = 85;

/// The checks, in the order of the report.
pub(super) const CHECKS: &[Check<CheckFn>] = &[
    Check::error(
        "zfs-pools",
        "Every ZFS pool and its disks are online, and no spare is in use. The ZFS checks run on nodes that use ZFS, for alerts \
         and with the option C(check_storages), which C(sddc.pve.check) and C(sddc.pve.site) set. A failure is an error in a \
         report, and a warning otherwise.",
        "Reconnect or [replace](replace-disk.md#a-disk-of-a-zfs-pool) the disk. See [A pool is not healthy](zfs.md#a-pool-is-not-healthy).",
        states,
    ),
    Check::error(
        "zfs-errors",
        "No ZFS pool has damaged data. Errors of a disk that ZFS has repaired are a warning.",
        "Restore or delete the files that `zpool status -v` lists, and run `zpool scrub POOL`. Check or replace the disk, then run \
         `zpool clear POOL`.",
        errors,
    ),
    Check::warning(
        "zfs-resilver",
        "No ZFS pool is resilvering. Until a resilver has finished, the pool has less redundancy.",
        "Wait. `zpool status` shows the progress.",
        |subject| {
            let hint = "wait until it has finished: \"zpool status\" shows the progress";
            subject.if_inspected(|| Finding::failed_if_any(&subject.problems(Pool::resilver), hint))
        },
    ),
    Check::error(
        "zfs-space",
        "Less than 95% of each ZFS pool is used or reserved. From 85%, the check warns.",
        "Delete snapshots or disks that are no longer needed, move guests to another storage, or extend the pool.",
        space,
    ),
    Check::error(
        "zfs-boot",
        "Each disk of a ZFS root pool has an EFI partition that is registered with C(proxmox-boot-tool) and has the kernel that is \
         to boot, and every registered partition exists. As long as one disk can boot, the check only warns.",
        "Run the printed command. See [A boot disk cannot boot](zfs.md#a-boot-disk-cannot-boot).",
        |subject| subject.if_inspected(|| boot_disks::check(subject)),
    ),
];

/// Returns the node's pools.
pub(super) fn pools(node: &Node, facts: &NodeFacts) -> anyhow::Result<Vec<Pool>> {
    let has_storage = facts.pmxcfs.mounted
        && observe::storage_list(node)?.used_by(&facts.node).any(|storage| storage.zfs_pool().is_some());
    if has_storage { zpool::health_in_use(node) } else { zpool::health(node) }
}

/// Returns the finding for a node whose pools cannot be inspected.
pub(super) fn unreadable(location: &str, error: &anyhow::Error) -> anyhow::Result<Finding> {
    Finding::failed(
        format!(
            "{location}the state of the ZFS pools is unknown: {}",
            format!("{error:#}").replace('\n', " | ")
        ),
        "make sure that ZFS is installed for the running kernel, so that \"zpool status\" works",
    )
}

/// The input to the checks.
pub(super) struct Subject<'a> {
    pub(super) node: &'a Node,
    pub(super) own_name: &'a str,
    pub(super) pools: &'a [Pool],
    /// The text with which a finding starts.
    pub(super) location: String,
}

impl Subject<'_> {
    /// Returns the advice to replace a disk, with what is printed on that disk.
    pub(super) fn replacement(&self, pool: &Pool, disk: &Device) -> String {
        // The disk's name may identify it even if lsblk fails.
        let identity =
            identity::describe(self.node, pool, disk, &BlockDevices::list(self.node).unwrap_or_default());
        format!(
            "replace the disk ({identity}): run sddc.pve.zfs --check -e pve_zfs_replace={}:{}",
            self.own_name,
            disk.short_name()
        )
    }

    fn problems(&self, describe: impl Fn(&Pool) -> Option<String>) -> Vec<String> {
        let mut problems: Vec<_> = self.pools.iter().filter_map(describe).collect();
        if let Some(first) = problems.first_mut() {
            first.insert_str(0, &self.location);
        }
        problems
    }

    /// Returns the finding, unless a suspended pool has kept ZFS from being asked for details.
    fn if_inspected(&self, finding: impl FnOnce() -> anyhow::Result<Finding>) -> anyhow::Result<Finding> {
        if self.pools.iter().any(Pool::is_suspended) {
            Finding::skipped("a ZFS pool is suspended")
        } else {
            finding()
        }
    }

    /// Returns an error if `serious` describes a pool, and otherwise a warning if `minor` does.
    fn graded(
        &self,
        serious: impl Fn(&Pool) -> Option<String>,
        minor: impl Fn(&Pool) -> Option<String>,
        hint: &str,
    ) -> anyhow::Result<Finding> {
        let problems = self.problems(|pool| serious(pool).or_else(|| minor(pool)));
        self.if_inspected(|| {
            if problems.is_empty() || !self.problems(serious).is_empty() {
                Finding::failed_if_any(&problems, hint)
            } else {
                Finding::warned(problems.join("; "), hint)
            }
        })
    }
}

fn states(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let problems = subject.problems(|pool| {
        let texts: Vec<String> = pool.state_problem().into_iter().chain(pool.spares_in_use()).collect();
        (!texts.is_empty()).then(|| texts.join("; "))
    });
    if problems.is_empty() {
        let describe =
            |pool: &Pool| format!("{} is {}% full", pool.name, pool.used_percent.unwrap_or_default());
        return Finding::passed(subject.pools.iter().map(describe).collect::<Vec<_>>().join(", "));
    }
    let mut remedies: Vec<String> =
        subject.pools.iter().flat_map(|pool| pool.remedies(|disk| subject.replacement(pool, disk))).collect();
    remedies.dedup();
    if subject.pools.iter().any(|pool| pool.state_problem().is_some()) {
        Finding::failed(problems.join("; "), remedies.join("; "))
    } else {
        Finding::warned(problems.join("; "), remedies.join("; "))
    }
}

/// Only a scrub removes files from the list of damaged ones, and only `zpool clear` resets the disks' counters.
fn errors(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let remedy = |pool: &Pool| {
        let name = &pool.name;
        if pool.data_errors().is_some() {
            return Some(format!(
                "restore or delete the files that \"zpool status -v\" lists, check or replace the disk, and then run \
                 \"zpool scrub -w {name} && zpool clear {name}\""
            ));
        }
        let disk = pool.disks_with_errors().next()?;
        let replacement =
            disk.group().map_or("replace the disk".to_owned(), |_| subject.replacement(pool, disk));
        Some(format!(
            "check the disk and its cable, and then run \"zpool clear {name}\". If the errors return, {replacement}"
        ))
    };
    let remedies: Vec<String> = subject.pools.iter().filter_map(remedy).collect();
    subject.graded(Pool::data_errors, Pool::disk_errors, &remedies.join("; "))
}

fn space(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let hint = "delete snapshots or disks that are no longer needed, move guests to another storage, or extend the pool";
    subject.graded(|pool| pool.usage_from(FULL_PERCENT), |pool| pool.usage_from(NEARLY_FULL_PERCENT), hint)
}

#[cfg(test)]
mod tests {
    mod boot_disks;

    use fake::Fake;
    use formats::check::Selection;

    use super::*;

    fn unmet_lines(fake: &Fake) -> Vec<String> {
        let node = &fake.node();
        let subject =
            Subject { node, own_name: "pve1", pools: &zpool::health(node).unwrap(), location: String::new() };
        let findings = Selection::default().run(CHECKS, &subject);
        findings.iter().filter(|finding| finding.is_unmet()).map(Finding::line).collect()
    }

    #[test]
    fn the_remedy_suits_the_state() {
        for (state, problem, remedy) in [
            (
                "missing-disk",
                "DEGRADED: /dev/disk/by-id/virtio-pve1-disk2-part1 (ID ",
                "(reconnect or replace the disk (serial number pve1-disk2): run sddc.pve.zfs --check -e pve_zfs_replace=pve1:122",
            ),
            (
                "spare-in-use",
                "is using the spare /dev/disk/by-id/virtio-pve1-disk5-part1",
                "\"zpool detach tank ",
            ),
            ("replacing", "disk2-part1 (ID ", "(wait until the resilver has finished"),
            ("without-log", "disk4-part1 (ID ", "\"zpool remove tank "),
            ("damaged", "1 data errors", "\"zpool scrub -w tank && zpool clear tank\""),
            ("repaired", "checksum errors", "and then run \"zpool clear tank\""),
        ] {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            fake::zfs::replay(&fake, state);
            let line = &unmet_lines(&fake)[0];
            assert!(line.contains(problem) && line.contains(remedy), "{state}: {line}");
        }
    }

    #[test]
    fn a_spare_beside_a_disk_that_works_again_is_a_warning() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake::zfs::replay(&fake, "spare-in-use");
        let status = fake::zfs::output("spare-in-use", "zpool status");
        fake.answer("zpool status -P", 0, &status.replace("DEGRADED", "ONLINE").replace("UNAVAIL", "ONLINE"));
        let line = &unmet_lines(&fake)[0];
        assert!(line.starts_with("[WARNING zfs-pools] ZFS pool tank is using the spare "), "{line}");
        assert!(line.contains("\"zpool detach tank /dev/disk/by-id/virtio-pve1-disk5-part1\""), "{line}");
    }

    #[test]
    fn a_node_with_a_zfs_storage_is_inspected_even_if_the_kernel_reports_nothing() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let facts = observe::gather::gather(&fake.node(), std::time::Duration::from_secs(1));
        fake.answer("zpool status -P", 1, "The ZFS modules cannot be auto-loaded.");
        assert!(pools(&fake.node(), &facts).unwrap().is_empty());
        fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
        let finding = unreadable("", &pools(&fake.node(), &facts).unwrap_err()).unwrap().line();
        assert!(
            finding.contains("/proc/spl/kstat/zfs is missing") && finding.contains("auto-loaded"),
            "{finding}"
        );
    }

    #[test]
    fn each_recorded_fault_has_its_own_finding() {
        for (state, expected) in [
            ("healthy", &[][..]),
            (
                "degraded",
                &["[ERROR zfs-pools] ZFS pool tank is DEGRADED: /dev/disk/by-id/virtio-pve1-disk2-part1 is "],
            ),
            ("resilvering", &["[WARNING zfs-resilver] ZFS pool tank is resilvering ("]),
            (
                "repaired",
                &[
                    "[WARNING zfs-errors] in ZFS pool tank, /dev/disk/by-id/virtio-pve1-disk1-part1 had 0 read",
                ],
            ),
            ("damaged", &["[ERROR zfs-errors] ZFS pool tank reports 1 data errors ("]),
            ("nearly-full", &["[WARNING zfs-space] ZFS pool tank is 9"]),
            ("full", &["[ERROR zfs-space] ZFS pool tank is "]),
            ("suspended", &["[ERROR zfs-pools] ZFS pool tank is SUSPENDED (reconnect its disks"]),
        ] {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            fake::zfs::replay(&fake, state);
            let lines = unmet_lines(&fake);
            assert_eq!(lines.len(), expected.len(), "{state}: {lines:?}");
            assert!(
                lines.iter().zip(expected).all(|(line, start)| line.starts_with(start)),
                "{state}: {lines:?}"
            );
        }
    }
}
