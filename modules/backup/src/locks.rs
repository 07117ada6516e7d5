//! Handles locks in archived guest configurations. The task that held a lock does not survive a restore.

use formats::guest_file::{GuestFile, Kind};

/// Removes a backup lock from a guest configuration, as Proxmox VE does at boot (PVE/API2/Nodes.pm,
/// `remove_locks_on_startup`).
pub fn without_backup_lock(kind: Kind, config: &[u8]) -> Vec<u8> {
    let mut file = GuestFile::from_bytes(kind, config);
    if file.current().value("lock") == Some("backup") {
        file.current_mut().remove("lock");
    }
    file.to_bytes()
}

/// Returns a warning if the guest is restored with a lock that prevents it from starting.
pub fn warning(vmid: u32, kind: Kind, config: &[u8]) -> Option<String> {
    let file = GuestFile::from_bytes(kind, config);
    let lock = file.current().value("lock").filter(|lock| !["backup", "suspended"].contains(lock))?;
    let program = kind.program();
    Some(format!(
        "guest {vmid} was locked ({lock}) when the archive was created and will not start: check its disks, then run \
         \"{program} unlock {vmid}\""
    ))
}
