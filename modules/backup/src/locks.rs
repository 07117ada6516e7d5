//! Handles locks in archived guest configurations. The task that held a lock does not survive a restore.

use formats::guest_config;

/// Removes a backup lock from a guest configuration, as Proxmox VE does at boot (PVE/API2/Nodes.pm,
/// `remove_locks_on_startup`).
pub fn without_backup_lock(config: &[u8]) -> Vec<u8> {
    let mut in_current_section = true;
    let is_kept = |line: &&[u8]| {
        in_current_section &= !line.starts_with(b"[");
        !(in_current_section
            && line.strip_prefix(b"lock:").is_some_and(|value| value.trim_ascii() == b"backup"))
    };
    config.split_inclusive(|byte| *byte == b'\n').filter(is_kept).flatten().copied().collect()
}

/// Returns a warning if the guest is restored with a lock that prevents it from starting.
pub fn warning(vmid: u32, directory: &str, config: &[u8]) -> Option<String> {
    let lock = guest_config::parse(&String::from_utf8_lossy(config)).lock;
    let lock = lock.filter(|lock| !["backup", "suspended"].contains(&lock.as_str()))?;
    let program = if directory == "lxc" { "pct" } else { "qm" };
    Some(format!(
        "guest {vmid} was locked ({lock}) when the archive was created and will not start: check its disks, then run \
         \"{program} unlock {vmid}\""
    ))
}
