//! Raises the kernel limits of the lab host to suit the number of nodes, because the containers share them.

use std::fs;

use anyhow::{Context, Result};

/// The limit on inotify instances. systemd and related services watch files in every node, all as the same user.
const INOTIFY: &str = "/proc/sys/fs/inotify/max_user_instances";
const INOTIFY_PER_NODE: u32 = 8;
/// Number of inotify instances reserved for other processes on the lab host.
const INOTIFY_RESERVED: u32 = 64;

/// Raises any limit that is too low for this number of nodes. The change is reported because it persists until the next
/// reboot.
pub fn raise(nodes: usize) -> Result<()> {
    let current = fs::read_to_string(INOTIFY).with_context(|| format!("can't read {INOTIFY}"))?;
    let Some(needed) = required_limit(current.trim().parse().context(INOTIFY)?, nodes) else { return Ok(()) };
    fs::write(INOTIFY, needed.to_string()).with_context(|| {
        format!("{nodes} nodes require fs.inotify.max_user_instances to be at least {needed}: set it with sysctl as root \
             on this host")
    })?;
    eprintln!("lab: raised fs.inotify.max_user_instances on this host to {needed} for {nodes} nodes");
    Ok(())
}

/// Returns the required limit if it is higher than the current one.
fn required_limit(current: u32, nodes: usize) -> Option<u32> {
    let needed = INOTIFY_RESERVED + INOTIFY_PER_NODE.saturating_mul(u32::try_from(nodes).unwrap_or(u32::MAX));
    (needed > current).then_some(needed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_limit_that_is_too_low_is_raised() {
        assert_eq!(required_limit(128, 3), None);
        assert_eq!(required_limit(128, 17), Some(200));
        assert_eq!(required_limit(8192, 33), None);
    }
}
