//! What a login may be for, and the least privileges that each purpose needs.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::Login;

/// What a login is for.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// Lists nodes, guests and storages.
    Read,
    /// Adds, changes and removes storages.
    Storages,
    /// Makes, changes, starts, moves and removes guests.
    Guests,
    /// Builds templates from an installer's medium, as Packer does.
    Templates,
    /// Lets nodes download images.
    Downloads,
    /// Makes and restores backups.
    Backups,
}

/// Proxmox VE 8 does not know it, and refuses a role with a privilege that it does not know.
const SINCE_9: &str = "VM.GuestAgent.Audit";

const GUESTS: &str = "VM.Allocate VM.Audit VM.Clone VM.Config.CDROM VM.Config.CPU VM.Config.Cloudinit VM.Config.Disk \
    VM.Config.HWType VM.Config.Memory VM.Config.Network VM.Config.Options VM.GuestAgent.Audit VM.Migrate VM.PowerMgmt";
/// Their disks, images and bridges, and the lists of nodes and pools.
const FOR_GUESTS: &str =
    "Datastore.AllocateSpace Datastore.AllocateTemplate Datastore.Audit Pool.Audit SDN.Use Sys.Audit";

impl Purpose {
    fn privileges(self) -> &'static [&'static str] {
        match self {
            Self::Read => {
                &["Datastore.Audit Mapping.Audit Pool.Audit SDN.Audit Sys.Audit VM.Audit VM.GuestAgent.Audit"]
            }
            Self::Storages => &["Datastore.Allocate Datastore.Audit"],
            Self::Guests => &[GUESTS, FOR_GUESTS],
            // Packer types on the console, and deletes the medium that it has uploaded.
            Self::Templates => &[GUESTS, FOR_GUESTS, "Datastore.Allocate VM.Console"],
            Self::Downloads => &["Datastore.AllocateTemplate Datastore.Audit Sys.AccessNetwork"],
            // A restore uses the bridges of the guest's cards, and makes a guest that is gone (PVE/QemuServer.pm,
            // `check_restore_permissions`).
            Self::Backups => {
                &["Datastore.AllocateSpace Datastore.Audit SDN.Use VM.Allocate VM.Audit VM.Backup"]
            }
        }
    }
}

impl Login {
    /// All that it may do, on this major version of Proxmox VE.
    pub fn may(&self, version: u32) -> BTreeSet<String> {
        let purposes = self.purposes.as_deref().unwrap_or(&[Purpose::Read]);
        let needed = purposes.iter().flat_map(|purpose| purpose.privileges());
        let needed = needed.flat_map(|words| words.split_whitespace());
        let needed = needed.filter(|word| version >= 9 || *word != SINCE_9);
        // Packer learns the guest's address from its agent. That privilege also runs commands in guests, so no other purpose has it.
        let agent = (version < 9 && purposes.contains(&Purpose::Templates)).then_some("VM.Monitor");
        needed.chain(agent).map(str::to_owned).chain(self.privileges.iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn may(purpose: &str, version: u32) -> BTreeSet<String> {
        let login: Login =
            serde_json::from_value(serde_json::json!({"name": "a", "purposes": [purpose], "privileges": []}))
                .unwrap();
        login.may(version)
    }

    #[test]
    fn a_login_for_backups_restores_a_guest_that_is_gone_and_has_a_card() {
        assert!(may("backups", 9).contains("SDN.Use") && may("backups", 9).contains("VM.Allocate"));
    }

    #[test]
    fn a_privilege_that_an_ordinary_request_needs_beyond_its_purpose_is_in_the_guide() {
        let page = include_str!("../../../../docs/day-after.md");
        for (purpose, request, privilege) in [
            ("guests", "`startup`", "Sys.Modify"),
            ("guests", "highly available", "Sys.Console"),
            ("guests", "create a pool", "Pool.Allocate"),
            ("guests", "snippet", "Datastore.Allocate"),
            ("downloads", "delete or replace an image", "Datastore.Allocate"),
            ("read", "list backups", "VM.Backup"),
            ("backups", "`rootfs`", "VM.Config.Disk"),
        ] {
            let is_named = |row: &str| row.contains(request) && row.contains(&format!("`{privilege}`"));
            assert!(!may(purpose, 9).contains(privilege) && page.lines().any(is_named), "{request}");
        }
    }

    #[test]
    fn on_version_8_only_packer_gets_the_privilege_for_the_agent() {
        let has = |purpose, version| may(purpose, version).contains("VM.Monitor");
        assert!(has("templates", 8) && !has("templates", 9) && !has("guests", 8));
    }
}
