//! Speeds up `pvecm create`, which restarts both pmxcfs and corosync, by starting corosync first.
//!
//! Normally the units start pmxcfs first, and pmxcfs writes corosync's configuration file. Since corosync is not
//! running at that point, pmxcfs retries only after five seconds (pmxcfs: loop.c), and restarting pmxcfs takes two
//! seconds. However, the old pmxcfs takes more than a second to exit, and corosync's start job is already queued by
//! then. Writing the file at that moment and starting corosync regardless of the unit ordering brings corosync up
//! before the new pmxcfs needs it. If corosync were started any earlier, `pvecm` would restart it again.

use std::time::Duration;

use formats::corosync_conf::{LOCAL_CONF, SHARED_CONF};
use host::{FileMode, Node};
use tools::services;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const SYSTEMCTL_TIMEOUT: Duration = Duration::from_secs(10);
const PMXCFS: &str = "pve-cluster";
const START_WITHOUT_ORDERING: [&str; 4] =
    ["start", "--no-block", "--job-mode=ignore-dependencies", "corosync"];

/// Runs `create` and starts corosync as soon as pmxcfs begins to stop. If that moment is missed or the early start
/// fails, the units start in their usual order. That takes longer, but is harmless.
pub(super) fn with_early_corosync_start<T>(
    node: &Node,
    create: impl FnOnce() -> T,
) -> (T, anyhow::Result<()>) {
    node.run_with_watcher(POLL_INTERVAL, |is_running| watch(node, is_running), create)
}

fn watch(node: &Node, mut is_running: impl FnMut() -> bool) -> anyhow::Result<()> {
    let mut shared_conf = None;
    while is_running() {
        match &shared_conf {
            // The file appears atomically, through a rename (PVE/Corosync.pm, `atomic_write_conf`).
            None => shared_conf = node.read_bytes(SHARED_CONF)?,
            Some(_) if services::query(node, &[PMXCFS], SYSTEMCTL_TIMEOUT)?[PMXCFS].is_active() => {}
            // The content is identical, so pmxcfs has nothing to write or reload (pmxcfs: dcdb.c,
            // `dcdb_sync_corosync_conf`).
            Some(conf) => {
                node.write(LOCAL_CONF, conf, FileMode::Public)?;
                return services::systemctl(node, &START_WITHOUT_ORDERING, SYSTEMCTL_TIMEOUT);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    /// Simulates `pvecm create` for the given number of polls. Returns whether corosync was started, and its
    /// configuration file.
    fn simulate_create(polls: u32) -> (bool, Option<String>) {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let start_command = format!("systemctl {}", START_WITHOUT_ORDERING.join(" "));
        fake.answer(&start_command, 0, "");
        fake.write("/etc/corosync/authkey", "key");
        let mut poll = 0;
        let is_running = || {
            poll += 1;
            match poll {
                2 => fake.write(SHARED_CONF, "totem {}"),
                4 => {
                    // The fake pmxcfs writes corosync's file immediately, which a real standalone pmxcfs does not do.
                    [SHARED_CONF, LOCAL_CONF]
                        .iter()
                        .for_each(|path| std::fs::remove_file(fake.path(path)).unwrap());
                    fake.machine().units.get_mut("pve-cluster.service").unwrap().active =
                        "deactivating".to_owned();
                }
                _ => {}
            }
            poll <= polls
        };
        watch(&fake.node(), is_running).unwrap();
        (fake.calls().contains(&start_command), fake.node().read(LOCAL_CONF).unwrap())
    }

    #[test]
    fn corosync_is_configured_and_started_only_once_pmxcfs_begins_to_stop() {
        assert_eq!([simulate_create(1).0, simulate_create(3).0], [false, false]);
        assert_eq!(simulate_create(4), (true, Some("totem {}".to_owned())));
    }
}
