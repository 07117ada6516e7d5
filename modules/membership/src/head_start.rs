//! Lets corosync start before pmxcfs while `pvecm create` restarts both.
//!
//! The units start pmxcfs first, which gives corosync its file. It finds no corosync, and looks again only after five seconds
//! (pmxcfs: loop.c); restarting it takes two. But the old pmxcfs takes more than a second to end, and corosync's start is queued by
//! then: with its file, and released from the units' order, corosync is up in time. Before that, `pvecm` would restart it again.

use std::time::Duration;

use formats::corosync_conf::{LOCAL_CONF, SHARED_CONF};
use host::{FileMode, Node};
use tools::services;

const LOOK: Duration = Duration::from_millis(20);
const QUEUED: Duration = Duration::from_secs(10);
const PMXCFS: &str = "pve-cluster";
const RELEASE: [&str; 4] = ["start", "--no-block", "--job-mode=ignore-dependencies", "corosync"];

/// Watches for that moment while `create` runs. Where it is missed or fails, the units keep their order, which only takes longer.
pub(super) fn beside<T>(node: &Node, create: impl FnOnce() -> T) -> (T, anyhow::Result<()>) {
    node.run_with_watcher(LOOK, |goes_on| watch(node, goes_on), create)
}

fn watch(node: &Node, mut goes_on: impl FnMut() -> bool) -> anyhow::Result<()> {
    let mut written = None;
    while goes_on() {
        match &written {
            // It appears whole, by a rename (PVE/Corosync.pm, `atomic_write_conf`).
            None => written = node.read_bytes(SHARED_CONF)?,
            Some(_) if services::query(node, &[PMXCFS], QUEUED)?[PMXCFS].is_active() => {}
            // The same bytes, so pmxcfs has nothing to write and to reload (pmxcfs: dcdb.c, `dcdb_sync_corosync_conf`).
            Some(conf) => {
                node.write(LOCAL_CONF, conf, FileMode::Public)?;
                return services::systemctl(node, &RELEASE, QUEUED);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    /// Whether corosync was started, and its file, after so many looks at what `pvecm create` does.
    fn after(looks: u32) -> (bool, Option<String>) {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let release = format!("systemctl {}", RELEASE.join(" "));
        fake.answer(&release, 0, "");
        fake.write("/etc/corosync/authkey", "key");
        let mut look = 0;
        let goes_on = || {
            look += 1;
            match look {
                2 => fake.write(SHARED_CONF, "totem {}"),
                4 => {
                    // The fake's pmxcfs gives corosync its file at once, which one without a cluster does not.
                    [SHARED_CONF, LOCAL_CONF]
                        .iter()
                        .for_each(|path| std::fs::remove_file(fake.path(path)).unwrap());
                    fake.machine().units.get_mut("pve-cluster.service").unwrap().active =
                        "deactivating".to_owned();
                }
                _ => {}
            }
            look <= looks
        };
        watch(&fake.node(), goes_on).unwrap();
        (fake.calls().contains(&release), fake.node().read(LOCAL_CONF).unwrap())
    }

    #[test]
    fn corosync_gets_its_file_and_starts_once_pmxcfs_begins_to_end_and_not_before() {
        assert_eq!([after(1).0, after(3).0], [false, false]);
        assert_eq!(after(4), (true, Some("totem {}".to_owned())));
    }
}
