//! The purposes that a login can have, and the minimum privileges that each requires.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::Login;

/// What a login is used for.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// Lists nodes, guests and storages.
    Read,
    /// Adds, changes and removes storages.
    Storages,
    /// Creates, changes, starts, migrates and removes guests.
    Guests,
    /// Builds templates from an installation ISO, as Packer does.
    Templates,
    /// Downloads images from a URL to a node.
    Downloads,
    /// Creates and restores backups.
    Backups,
}

/// A privilege introduced in Proxmox VE 9. Version 8 rejects a role that contains it.
const VERSION_9_PRIVILEGE: &str = "VM.GuestAgent.Audit";

const GUEST_PRIVILEGES: &str = "VM.Allocate VM.Audit VM.Clone VM.Config.CDROM VM.Config.CPU VM.Config.Cloudinit VM.Config.Disk \
    VM.Config.HWType VM.Config.Memory VM.Config.Network VM.Config.Options VM.GuestAgent.Audit VM.Migrate VM.PowerMgmt";
/// The privileges for the disks, images and bridges of guests, and for listing nodes and pools.
const GUEST_DEPENDENCIES: &str =
    "Datastore.AllocateSpace Datastore.AllocateTemplate Datastore.Audit Pool.Audit SDN.Use Sys.Audit";

impl Purpose {
    fn privileges(self) -> &'static [&'static str] {
        match self {
            Self::Read => {
                &["Datastore.Audit Mapping.Audit Pool.Audit SDN.Audit Sys.Audit VM.Audit VM.GuestAgent.Audit"]
            }
            Self::Storages => &["Datastore.Allocate Datastore.Audit"],
            Self::Guests => &[GUEST_PRIVILEGES, GUEST_DEPENDENCIES],
            // Packer sends keystrokes to the console and deletes the ISO that it uploaded.
            Self::Templates => &[GUEST_PRIVILEGES, GUEST_DEPENDENCIES, "Datastore.Allocate VM.Console"],
            Self::Downloads => &["Datastore.AllocateTemplate Datastore.Audit Sys.AccessNetwork"],
            // A restore uses the bridges of the guest's NICs, and creates the guest if it no longer exists
            // (PVE/QemuServer.pm, `check_restore_permissions`).
            Self::Backups => {
                &["Datastore.AllocateSpace Datastore.Audit SDN.Use VM.Allocate VM.Audit VM.Backup"]
            }
        }
    }
}

impl Login {
    /// Returns all privileges of the login on the given major version of Proxmox VE.
    pub fn effective_privileges(&self, version: u32) -> BTreeSet<String> {
        let purposes = self.purposes.as_deref().unwrap_or(&[Purpose::Read]);
        let needed = purposes.iter().flat_map(|purpose| purpose.privileges());
        let needed = needed.flat_map(|privilege_list| privilege_list.split_whitespace());
        let needed = needed.filter(|privilege| version >= 9 || *privilege != VERSION_9_PRIVILEGE);
        // Packer queries the guest agent for the guest's address. On version 8, the required privilege also allows
        // running commands in guests, so no other purpose includes this privilege.
        let agent_privilege = (version < 9 && purposes.contains(&Purpose::Templates)).then_some("VM.Monitor");
        needed.chain(agent_privilege).map(str::to_owned).chain(self.privileges.iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn privileges_of(purpose: &str, version: u32) -> BTreeSet<String> {
        let login: Login =
            serde_json::from_value(serde_json::json!({"name": "a", "purposes": [purpose], "privileges": []}))
                .unwrap();
        login.effective_privileges(version)
    }

    #[test]
    fn backup_login_can_restore_a_deleted_guest_with_a_nic() {
        assert!(
            privileges_of("backups", 9).contains("SDN.Use")
                && privileges_of("backups", 9).contains("VM.Allocate")
        );
    }

    #[test]
    fn guide_lists_the_extra_privileges_that_common_requests_need() {
        let page = include_str!("../../../../docs/api-tokens.md");
        for (purpose, request, privilege) in [
            ("guests", "`startup`", "Sys.Modify"),
            ("guests", "highly available", "Sys.Console"),
            ("guests", "create a pool", "Pool.Allocate"),
            ("guests", "snippet", "Datastore.Allocate"),
            ("downloads", "delete or replace an image", "Datastore.Allocate"),
            ("read", "list backups", "VM.Backup"),
            ("backups", "`rootfs`", "VM.Config.Disk"),
        ] {
            let is_documented = |row: &str| row.contains(request) && row.contains(&format!("`{privilege}`"));
            assert!(
                !privileges_of(purpose, 9).contains(privilege) && page.lines().any(is_documented),
                "{request}"
            );
        }
    }

    #[test]
    fn only_templates_on_version_8_get_the_monitor_privilege() {
        let has_monitor_privilege = |purpose, version| privileges_of(purpose, version).contains("VM.Monitor");
        assert!(
            has_monitor_privilege("templates", 8)
                && !has_monitor_privilege("templates", 9)
                && !has_monitor_privilege("guests", 8)
        );
    }
}
