//! Reasons for a reboot that a reboot has not changed, as where the boot loader starts another kernel: reported, and no reason for a further
//! one.

use std::time::{Duration, UNIX_EPOCH};

use host::paths::STATE_DIR;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};
use tools::reboot_required;

/// dpkg writes it again with each change.
const DPKG: &str = "/var/lib/dpkg/status";

/// What was to be changed by a reboot.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct Tried {
    version: u32,
    /// The boot that was to end.
    boot: String,
    reasons: Vec<String>,
}

fn path() -> String {
    format!("{STATE_DIR}/reboot.json")
}

fn boot(node: &Node) -> anyhow::Result<String> {
    Ok(node.read("/proc/sys/kernel/random/boot_id")?.unwrap_or_default().trim().to_owned())
}

/// Why a node should be rebooted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reasons {
    /// What a reboot may change.
    pub due: Vec<String>,
    /// What the last one, for the same reason, has not changed.
    pub vain: Vec<String>,
}

/// Whether dpkg has changed anything since the node booted: then the same words may stand for something new.
fn is_changed_since_boot(node: &Node) -> anyhow::Result<bool> {
    let stat = node.read("/proc/stat")?.unwrap_or_default();
    let booted = stat.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok()).unwrap_or(0);
    let changed = std::fs::metadata(node.path(DPKG)).and_then(|file| file.modified());
    Ok(changed.is_ok_and(|changed| changed > UNIX_EPOCH + Duration::from_secs(booted)))
}

/// Looks for them.
pub fn look(node: &Node) -> anyhow::Result<Reasons> {
    let text = node.read(&path())?.unwrap_or_default();
    let tried: Tried = serde_json::from_str(&text).unwrap_or_default();
    let was_rebooted = tried.boot != boot(node)? && !is_changed_since_boot(node)?;
    let (vain, due) = reboot_required::reasons(node)?
        .into_iter()
        .partition(|reason| was_rebooted && tried.reasons.contains(reason));
    Ok(Reasons { due, vain })
}

/// Writes down why the node is about to be rebooted.
pub fn expect(node: &Node, reasons: &Reasons) -> anyhow::Result<()> {
    if reasons.due.is_empty() {
        return if reasons.vain.is_empty() { node.remove(&path()).map(drop) } else { Ok(()) };
    }
    node.create_private_dir(STATE_DIR)?;
    let all = reasons.due.iter().chain(&reasons.vain).cloned().collect();
    let tried = Tried { version: 1, boot: boot(node)?, reasons: all };
    node.write(&path(), &serde_json::to_vec(&tried)?, FileMode::Private).map(drop)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_reboot_that_changed_nothing_is_not_repeated() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let rebooted = |id: &str| {
            fake.write("/proc/sys/kernel/random/boot_id", id);
            let reasons = look(&node).unwrap();
            expect(&node, &reasons).unwrap();
            (reasons.due.len(), reasons.vain.len())
        };
        // In the year 2100.
        fake.write("/proc/stat", "cpu 1 2\nbtime 4102444800\n");
        fake.write("/proc/sys/kernel/osrelease", "6.14.8-2-pve\n");
        fake.write("/boot/vmlinuz-6.17.2-1-pve", "");
        assert_eq!(
            [rebooted("a"), rebooted("a"), rebooted("b"), rebooted("b")],
            [(1, 0), (1, 0), (0, 1), (0, 1)]
        );
        // Another reason is one.
        fake.write("/run/reboot-required", "");
        assert_eq!([rebooted("b"), rebooted("c")], [(1, 1), (0, 2)]);
        fake.write("/boot/vmlinuz-6.17.9-1-pve", "");
        assert_eq!(rebooted("c"), (1, 1));
        // Since packages have changed, the words may mean another thing.
        fake.write("/proc/stat", "btime 1\n");
        assert_eq!(rebooted("d"), (2, 0));
    }
}
