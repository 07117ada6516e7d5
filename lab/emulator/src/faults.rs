//! Faults that a test injects through `/var/lib/pve-lab/faults.json`: read again at each use, so that a test can
//! set and clear them while the node runs. Without the file nothing is faulty.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use serde::Deserialize;

/// The faults in force. Every key is optional.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FaultSet {
    /// Serve this PEM file (certificate and key) on 8006 instead of the node's own.
    pub wrong_certificate: Option<String>,
    /// Renames over these files fail. Once /etc/pve/priv/authorized_keys did so at the end of a join, and the
    /// joined node's certificate and key were gone as well: a join repeats that.
    pub rename_fails: Vec<String>,
    /// The cluster file system refuses every write: `read-only` (EACCES) or `full` (ENOSPC).
    pub pmxcfs: Option<String>,
    /// Guests whose migration is aborted after its time: they run on where they are.
    pub migration_fails: Vec<u32>,
    /// Guests that need so many seconds to shut down.
    pub slow_shutdown: BTreeMap<u32, u64>,
    /// Certificates are not made by `pvecm updatecerts`.
    pub no_certificate: bool,
}

/// Where the faults are read from.
#[derive(Clone, Debug)]
pub struct Faults {
    file: PathBuf,
    /// There while the image's script `fill` has the root disk full.
    full_disk: PathBuf,
}

impl Faults {
    pub fn below(root: &Path) -> Faults {
        Faults { file: root.join("var/lib/pve-lab/faults.json"), full_disk: root.join("run/pve-lab/full/-") }
    }

    /// The faults in force now. A file that does not parse is reported and counts as none.
    pub fn now(&self) -> FaultSet {
        let Ok(text) = std::fs::read(&self.file) else { return FaultSet::default() };
        serde_json::from_slice(&text).unwrap_or_else(|error| {
            eprintln!("pve-lab: {}: {error}: fix or remove the file", self.file.display());
            FaultSet::default()
        })
    }

    pub fn check_rename(&self, path: &str) -> io::Result<()> {
        if self.now().rename_fails.iter().any(|faulty| faulty == path) {
            return Err(Errno::ENOENT.into());
        }
        Ok(())
    }

    pub fn check_write(&self, path: &str) -> io::Result<()> {
        if !path.starts_with("/etc/pve/") {
            return Ok(());
        }
        self.pmxcfs_refusal().map_or(Ok(()), |errno| Err(errno.into()))
    }

    /// What the cluster file system answers to a write, if a fault says so.
    pub fn pmxcfs_refusal(&self) -> Option<Errno> {
        match self.now().pmxcfs.as_deref() {
            Some("read-only") => Some(Errno::EACCES),
            Some("full") => Some(Errno::ENOSPC),
            _ => None,
        }
    }

    /// Fails while the root disk is full. The emulator's own files are not on it.
    pub fn check_room(&self) -> io::Result<()> {
        if self.full_disk.exists() { Err(Errno::ENOSPC.into()) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_read_again_at_each_use() {
        let directory = tempfile::tempdir().unwrap();
        let faults = Faults::below(directory.path());
        let file = faults.file.clone();
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_ok());
        std::fs::write(&file, r#"{"rename_fails":["/etc/pve/x"],"pmxcfs":"full"}"#).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_err());
        assert_eq!(faults.pmxcfs_refusal(), Some(Errno::ENOSPC));
        std::fs::remove_file(&file).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_ok());
    }
}
