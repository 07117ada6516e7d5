//! Lists and unmounts file systems on this node.

use std::time::Duration;

use formats::network::addresses_equal;
use formats::storages::monitor_address;
use host::{Cmd, Node};

use super::services;

const MOUNTS: &str = "/proc/mounts";
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(10);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns those of the given paths that are mount points.
pub fn mounted(node: &Node, mut paths: Vec<String>) -> anyhow::Result<Vec<String>> {
    let mount_table = node.read(MOUNTS)?.unwrap_or_default();
    paths.retain(|path| mount_table.lines().any(|line| line.split(' ').nth(1) == Some(path)));
    Ok(paths)
}

/// Returns the ZFS pool that holds the root file system, if there is one.
pub fn root_pool(node: &Node) -> anyhow::Result<Option<String>> {
    let mount_table = node.read(MOUNTS)?.unwrap_or_default();
    Ok(mount_table.lines().find_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
        [dataset, "/", "zfs", ..] => Some(crate::zpool::pool_of(dataset).to_owned()),
        _ => None,
    }))
}

/// Returns the free space, in KiB, on the file system that contains `path`.
pub fn free_kib(node: &Node, path: &str) -> anyhow::Result<u64> {
    let cmd = Cmd::new("df", ["--portability", "--block-size=1024", "--", path], COMMAND_TIMEOUT);
    let output = node.run_ok(&cmd)?.stdout;
    let free = output.lines().nth(1).and_then(|line| line.split_whitespace().nth(3)?.parse().ok());
    free.ok_or_else(|| anyhow::anyhow!("cannot parse the output of {:?}", cmd.line()))
}

/// Returns the mount points of a Ceph cluster's file systems. The kernel client identifies the cluster by its monitors
/// (`10.0.0.1,10.0.0.2:/`) or by its ID (`admin@FSID.NAME=/`).
pub fn ceph_mounts(node: &Node, fsid: &str, monitors: &[String]) -> anyhow::Result<Vec<String>> {
    let text = node.read(MOUNTS)?.unwrap_or_default();
    let cluster_monitors: Vec<String> = monitors.iter().filter_map(|entry| monitor_address(entry)).collect();
    let is_this_cluster = |source: &str| {
        let hosts = source.split_once(":/").map_or(source, |(hosts, _)| hosts);
        let mut hosts = hosts.split(',').filter_map(monitor_address);
        source.contains(fsid)
            || hosts.any(|host| cluster_monitors.iter().any(|monitor| addresses_equal(monitor, &host)))
    };
    let mounts = text.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let matching = mounts.filter(|fields| {
        matches!(fields[..], [source, _, "ceph", ..] if is_this_cluster(source))
            || matches!(fields[..], [_, _, "fuse.ceph-fuse", ..])
    });
    Ok(matching.map(|fields| fields[1].replace("\\040", " ")).collect())
}

/// Unmounts the paths. Call this only after their storages have been removed from the configuration; otherwise Proxmox
/// VE mounts them again. A mount that is left behind would be mistaken for a later storage of the same name.
///
/// Returns the paths that were in use, or that hung because their server does not respond. These are detached lazily:
/// they are no longer reachable by path, but open files remain valid.
pub fn unmount<'p>(node: &Node, paths: impl Iterator<Item = &'p str>) -> Vec<&'p str> {
    // pvestatd mounts the storages that were configured when its current cycle began, so it is restarted first.
    let _ = services::systemctl(node, &["try-restart", "pvestatd"], COMMAND_TIMEOUT);
    let umount = |args: &[&str]| {
        node.run(&Cmd::new("umount", args.iter().copied(), UNMOUNT_TIMEOUT))
            .is_ok_and(|output| output.is_success())
    };
    let is_busy = |path: &&str| {
        let is_busy = !umount(&[path]);
        if is_busy {
            umount(&["--force", "--lazy", path]);
        }
        is_busy
    };
    paths.filter(is_busy).collect()
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn only_mounts_of_the_given_ceph_cluster_are_listed() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(
            MOUNTS,
            "/dev/sda1 / ext4 rw 0 0\n10.88.0.11,10.88.0.12:/ /mnt/pve/files ceph rw 0 0\nadmin@d0c1.two=/ /mnt/my\\040files ceph rw 0 \
             0\n10.99.0.1:/ /mnt/far ceph rw 0 0\n10.88.0.11:/x /mnt/nfs nfs rw 0 0\n",
        );
        let mount_points = ceph_mounts(&fake.node(), "d0c1", &["10.88.0.12".to_owned()]).unwrap();
        assert_eq!(mount_points, ["/mnt/pve/files", "/mnt/my files"]);
        // Monitors with ports, and in the format of Ceph's minimal configuration.
        fake.write(MOUNTS, "[fd00::1]:6789,[fd00::2]:6789:/ /mnt/pve/files ceph rw 0 0\n10.88.0.11:6789:/ /mnt/pve/b ceph rw 0 0\n");
        for (monitor, mount) in
            [("[v2:[fd00::2]:3300/0", "/mnt/pve/files"), ("v1:10.88.0.11:6789/0]", "/mnt/pve/b")]
        {
            assert_eq!(ceph_mounts(&fake.node(), "d0c1", &[monitor.to_owned()]).unwrap(), [mount]);
        }
    }
}
