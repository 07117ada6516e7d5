//! Tells the user about subscriptions, which a reinstallation ends. A key is bound to the server ID, which is derived
//! from the machine ID or from the SSH host key (proxmox-rs, `subscription_info.rs`), and the installer replaces both.

use crate::archive::Archive;
use crate::member_files::SUBSCRIPTION;

const REMEDY: &str = "its server ID has changed, so have the key reissued in the Proxmox shop or by your reseller, and \
                      upload it under Subscription in the web interface";

/// Returns the warning for a node that is reinstated in a cluster whose members have subscriptions.
pub fn reinstate_warning(name: &str) -> String {
    format!("the subscription of {name} is not restored: {REMEDY}")
}

/// Returns the warning for a node that is restored, if the archive contains its subscription key.
pub fn restore_warning(archive: &Archive, name: &str) -> Option<String> {
    let path = format!("nodes/{name}{SUBSCRIPTION}");
    let has_key = !archive.text(&path).trim().is_empty();
    has_key
        .then(|| format!("{}. The key is the first line of {path} in the archive", reinstate_warning(name)))
}
