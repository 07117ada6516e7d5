//! Cluster-wide settings: API tokens for tools, the migration network, email notifications, the nightly backup job, and
//! a virtual IP address for the API.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod access;
pub mod address;
pub mod backup;
pub mod checks;
pub mod mail;
pub mod migration;
pub mod modules;
pub mod overdue;

use formats::network::Network;
use host::Node;
use tools::pvesh::Change;

/// The desired state of one setting.
#[derive(Clone, Debug, Default)]
pub enum Setting<T> {
    /// Leave the setting unchanged.
    #[default]
    Unchanged,
    /// Remove the setting.
    Absent,
    /// Set it to this value.
    Present(T),
}

impl<T> Setting<T> {
    /// Returns the desired value, or `None` if the setting is to be left unchanged or removed.
    pub fn value(&self) -> Option<&T> {
        if let Self::Present(value) = self { Some(value) } else { None }
    }
}

/// The desired settings. No other settings are changed.
#[derive(Clone, Debug, Default)]
pub struct DesiredSettings {
    /// The network used for guest migrations.
    pub migration: Setting<Network>,
    /// The recipients and the mail server for notifications.
    pub mail: Setting<mail::Route>,
    /// The nightly backup job.
    pub backup: Setting<backup::Job>,
}

/// The current settings of the cluster.
#[derive(Clone, Debug)]
pub struct Config {
    migration: migration::Config,
    mail: mail::Config,
    backup: backup::Config,
}

impl Config {
    /// Reads the settings from `/etc/pve`.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        Ok(Self {
            migration: migration::Config::read(node)?,
            mail: mail::Config::read(node)?,
            backup: backup::Config::read(node)?,
        })
    }

    /// Returns the changes needed to reach the desired settings.
    pub fn plan(&self, desired: &DesiredSettings) -> Vec<Change> {
        let migration = self.migration.plan(&desired.migration);
        migration
            .into_iter()
            .chain(self.mail.plan(&desired.mail))
            .chain(self.backup.plan(&desired.backup))
            .collect()
    }

    /// Returns warnings about the desired settings that an administrator has disabled or restricted. They stay that way.
    pub fn warnings(&self, desired: &DesiredSettings) -> Vec<String> {
        let mail = desired.mail.value().map(|_| self.mail.warnings());
        let backup = desired.backup.value().map(|_| self.backup.warnings());
        mail.into_iter().chain(backup).flatten().collect()
    }

    /// Returns the name of each configuration file with its settings before and after the change, one per line. The
    /// password is omitted.
    pub fn diff(&self, desired: &DesiredSettings) -> [(String, (String, String)); 3] {
        [
            ("/etc/pve/datacenter.cfg".to_owned(), self.migration.diff(&desired.migration)),
            (
                format!("{}, {}", mail::NOTIFICATIONS_FILE, mail::PASSWORDS_FILE),
                self.mail.diff(&desired.mail),
            ),
            (formats::jobs::PATH.to_owned(), self.backup.diff(&desired.backup)),
        ]
    }
}
