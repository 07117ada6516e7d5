//! What is mounted on this node, and unmounting it.

use std::time::Duration;

use formats::network::addresses_equal;
use formats::storages::monitor_address;
use host::{Cmd, Node};

use super::services;

const MOUNTS: &str = "/proc/mounts";
const UNMOUNT: Duration = Duration::from_secs(10);
const RESTART: Duration = Duration::from_secs(30);

/// Those of the paths on which something is mounted.
pub fn mounted(node: &Node, mut paths: Vec<String>) -> anyhow::Result<Vec<String>> {
    let mounted = node.read(MOUNTS)?.unwrap_or_default();
    paths.retain(|path| mounted.lines().any(|line| line.split(' ').nth(1) == Some(path)));
    Ok(paths)
}

/// KiB that are free on the file system of a path.
pub fn free(node: &Node, path: &str) -> anyhow::Result<u64> {
    let cmd = Cmd::new("df", ["--portability", "--block-size=1024", "--", path], RESTART);
    let output = node.run_ok(&cmd)?.stdout;
    let free = output.lines().nth(1).and_then(|line| line.split_whitespace().nth(3)?.parse().ok());
    free.ok_or_else(|| anyhow::anyhow!("the output of {:?} is not as expected", cmd.line()))
}

/// Where file systems of a Ceph are mounted. The kernel's client names it by its monitors, or by its id: `10.0.0.1,10.0.0.2:/`,
/// `admin@FSID.NAME=/`.
pub fn of_ceph(node: &Node, fsid: &str, monitors: &[String]) -> anyhow::Result<Vec<String>> {
    let text = node.read(MOUNTS)?.unwrap_or_default();
    let own: Vec<String> = monitors.iter().filter_map(|word| monitor_address(word)).collect();
    let is_one = |source: &str| {
        let hosts = source.split_once(":/").map_or(source, |(hosts, _)| hosts);
        let mut hosts = hosts.split(',').filter_map(monitor_address);
        source.contains(fsid) || hosts.any(|host| own.iter().any(|own| addresses_equal(own, &host)))
    };
    let mounts = text.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let of_it = mounts.filter(|words| {
        matches!(words[..], [source, _, "ceph", ..] if is_one(source))
            || matches!(words[..], [_, _, "fuse.ceph-fuse", ..])
    });
    Ok(of_it.map(|words| words[1].replace("\\040", " ")).collect())
}

/// Unmounts them, once no list has a storage that Proxmox VE would mount again: another one of the same name would be taken for mounted.
/// Returns which were in use, or hung since their server does not answer: nobody finds these any more, and who has a file open there keeps
/// it.
pub fn unmount<'p>(node: &Node, paths: impl Iterator<Item = &'p str>) -> Vec<&'p str> {
    // It mounts what the list had when it began its round.
    let _ = services::systemctl(node, &["try-restart", "pvestatd"], RESTART);
    let is_done = |args: &[&str]| {
        node.run(&Cmd::new("umount", args.iter().copied(), UNMOUNT)).is_ok_and(|output| output.is_success())
    };
    let is_held = |path: &&str| {
        let is_held = !is_done(&[path]);
        if is_held {
            is_done(&["--force", "--lazy", path]);
        }
        is_held
    };
    paths.filter(is_held).collect()
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn file_systems_of_one_ceph() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(
            MOUNTS,
            "/dev/sda1 / ext4 rw 0 0\n10.88.0.11,10.88.0.12:/ /mnt/pve/files ceph rw 0 0\nadmin@d0c1.two=/ /mnt/my\\040files ceph rw 0 \
             0\n10.99.0.1:/ /mnt/far ceph rw 0 0\n10.88.0.11:/x /mnt/nfs nfs rw 0 0\n",
        );
        let found = of_ceph(&fake.node(), "d0c1", &["10.88.0.12".to_owned()]).unwrap();
        assert_eq!(found, ["/mnt/pve/files", "/mnt/my files"]);
        // With ports, and in the form of Ceph's own minimal configuration.
        fake.write(MOUNTS, "[fd00::1]:6789,[fd00::2]:6789:/ /mnt/pve/files ceph rw 0 0\n10.88.0.11:6789:/ /mnt/pve/b ceph rw 0 0\n");
        for (monitor, mount) in
            [("[v2:[fd00::2]:3300/0", "/mnt/pve/files"), ("v1:10.88.0.11:6789/0]", "/mnt/pve/b")]
        {
            assert_eq!(of_ceph(&fake.node(), "d0c1", &[monitor.to_owned()]).unwrap(), [mount]);
        }
    }
}
