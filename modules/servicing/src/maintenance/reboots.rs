//! Tracks reasons for a reboot that persist after the node has been rebooted, for example because the boot loader
//! starts a different kernel. Such reasons are reported, but do not trigger another reboot.

use std::time::{Duration, UNIX_EPOCH};

use host::paths::STATE_DIR;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};
use tools::reboot_required;

use super::{Record, StoppedGuest, running_guests};
use crate::boot::guests_started_at_boot;

/// The dpkg status file, which dpkg rewrites on every package change.
const DPKG_STATUS: &str = "/var/lib/dpkg/status";

/// Record of the reasons that a reboot was meant to resolve.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct RebootAttempt {
    version: u32,
    /// ID of the boot during which the record was written.
    boot: String,
    reasons: Vec<String>,
}

fn path() -> String {
    format!("{STATE_DIR}/reboot.json")
}

fn boot_id(node: &Node) -> anyhow::Result<String> {
    Ok(node.read("/proc/sys/kernel/random/boot_id")?.unwrap_or_default().trim().to_owned())
}

/// Reasons why a node should be rebooted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reasons {
    /// Reasons that a reboot may resolve.
    pub pending: Vec<String>,
    /// Reasons that the previous reboot was meant to resolve but did not.
    pub unresolved: Vec<String>,
}

/// Returns whether a file has been written since the node booted.
pub(super) fn is_modified_since_boot(node: &Node, path: &str) -> anyhow::Result<bool> {
    let stat = node.read("/proc/stat")?.unwrap_or_default();
    let boot_time =
        stat.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok()).unwrap_or(0);
    let modified = node.files().metadata(path).map(|file| file.modified);
    Ok(modified.is_ok_and(|modified| modified > UNIX_EPOCH + Duration::from_secs(boot_time)))
}

/// Returns the current reasons for a reboot.
pub fn current_reasons(node: &Node) -> anyhow::Result<Reasons> {
    let text = node.read(&path())?.unwrap_or_default();
    let attempt: RebootAttempt = serde_json::from_str(&text).unwrap_or_default();
    // If dpkg has changed anything since the boot, a reason with the same text may have a new cause.
    let was_rebooted = attempt.boot != boot_id(node)? && !is_modified_since_boot(node, DPKG_STATUS)?;
    let (unresolved, pending) = reboot_required::reasons(node)?
        .into_iter()
        .partition(|reason| was_rebooted && attempt.reasons.contains(reason));
    Ok(Reasons { pending, unresolved })
}

/// Returns a warning if a reboot would start guests that the administrator has stopped.
pub fn onboot_warning(node: &Node, own_name: &str) -> anyhow::Result<Option<String>> {
    let mut guests = guests_started_at_boot(node, own_name)?;
    if guests.is_empty() {
        return Ok(None);
    }
    let running = running_guests(node, own_name)?;
    let recorded = Record::load_for(node, own_name, false)?.unwrap_or_default().stopped;
    guests.retain(|guest| !running.contains(&(guest.vmid, guest.kind)) && !recorded.contains(guest));
    let names = guests.iter().map(StoppedGuest::display_name).collect::<Vec<_>>().join(", ");
    Ok((!guests.is_empty()).then(|| {
        format!("a reboot of {own_name} starts guests that are now stopped ({names}): to prevent this, clear their option onboot")
    }))
}

/// Records why the node is about to be rebooted.
pub fn record_attempt(node: &Node, reasons: &Reasons) -> anyhow::Result<()> {
    if reasons.pending.is_empty() {
        return if reasons.unresolved.is_empty() { node.remove(&path()).map(drop) } else { Ok(()) };
    }
    node.create_private_dir(STATE_DIR)?;
    let all_reasons = reasons.pending.iter().chain(&reasons.unresolved).cloned().collect();
    let attempt = RebootAttempt { version: 1, boot: boot_id(node)?, reasons: all_reasons };
    node.write(&path(), &serde_json::to_vec(&attempt)?, FileMode::Private).map(drop)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn reboot_is_not_repeated_for_a_reason_that_it_did_not_resolve() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let counts_after_boot = |id: &str| {
            fake.write("/proc/sys/kernel/random/boot_id", id);
            let reasons = current_reasons(&node).unwrap();
            record_attempt(&node, &reasons).unwrap();
            (reasons.pending.len(), reasons.unresolved.len())
        };
        // The boot time is in the year 2100.
        fake.write("/proc/stat", "cpu 1 2\nbtime 4102444800\n");
        fake.write("/proc/sys/kernel/osrelease", "6.14.8-2-pve\n");
        fake.write("/boot/vmlinuz-6.17.2-1-pve", "");
        assert_eq!(
            [counts_after_boot("a"), counts_after_boot("a"), counts_after_boot("b"), counts_after_boot("b")],
            [(1, 0), (1, 0), (0, 1), (0, 1)]
        );
        // A new reason still requires a reboot.
        fake.write("/run/reboot-required", "");
        assert_eq!([counts_after_boot("b"), counts_after_boot("c")], [(1, 1), (0, 2)]);
        fake.write("/boot/vmlinuz-6.17.9-1-pve", "");
        assert_eq!(counts_after_boot("c"), (1, 1));
        // After a package change, the same reasons may have a new cause.
        fake.write("/proc/stat", "btime 1\n");
        assert_eq!(counts_after_boot("d"), (2, 0));
    }
}
