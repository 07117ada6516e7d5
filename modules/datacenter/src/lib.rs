//! Settings of a whole cluster: logins for tools, the network for migrations, who gets Proxmox VE's own mail, the nightly backup, and one address for
//! the API.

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

/// What is wanted of one setting.
#[derive(Clone, Debug, Default)]
pub enum Setting<T> {
    /// It stays as it is.
    #[default]
    Kept,
    /// It is removed.
    Absent,
    /// It is this.
    Is(T),
}

impl<T> Setting<T> {
    /// The value that it is to have, if any.
    pub fn value(&self) -> Option<&T> {
        if let Self::Is(value) = self { Some(value) } else { None }
    }
}

/// What is wanted. Nothing else is touched.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// Where guests move.
    pub migration: Setting<Network>,
    /// Who gets mail.
    pub mail: Setting<mail::Route>,
    /// The nightly backup.
    pub backup: Setting<backup::Job>,
}

/// What the cluster has.
#[derive(Clone, Debug)]
pub struct Config {
    migration: migration::Config,
    mail: mail::Config,
    backup: backup::Config,
}

impl Config {
    /// Reads it.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        Ok(Self {
            migration: migration::Config::read(node)?,
            mail: mail::Config::read(node)?,
            backup: backup::Config::read(node)?,
        })
    }

    /// The changes that make it as wanted.
    pub fn plan(&self, wanted: &Wanted) -> Vec<Change> {
        let migration = self.migration.plan(&wanted.migration);
        migration
            .into_iter()
            .chain(self.mail.plan(&wanted.mail))
            .chain(self.backup.plan(&wanted.backup))
            .collect()
    }

    /// For each of the files: the settings as they are and as they will be, one a line, without the password.
    pub fn compared(&self, wanted: &Wanted) -> [(String, (String, String)); 3] {
        [
            ("/etc/pve/datacenter.cfg".to_owned(), self.migration.compared(&wanted.migration)),
            (format!("{}, {}", mail::TARGETS, mail::PASSWORDS), self.mail.compared(&wanted.mail)),
            (backup::JOBS.to_owned(), self.backup.compared(&wanted.backup)),
        ]
    }
}
