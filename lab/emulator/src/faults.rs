//! Faults that a test injects through `/var/lib/pve-lab/faults.json`. The file is read at every use, so that a test can
//! set and clear faults while the node is running. Without the file, no fault is active.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use serde::Deserialize;

/// The active faults. Every key is optional.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FaultSet {
    /// A PEM file (certificate and key) to serve on port 8006 instead of the node's own certificate.
    pub wrong_certificate: Option<String>,
    /// Files that cannot be replaced by a rename. This was once observed for /etc/pve/priv/authorized_keys at the end
    /// of a join, and the joining node also lost its certificate and key. The emulated join reproduces both.
    pub rename_fails: Vec<String>,
    /// Makes the cluster file system reject every write: `read-only` (EACCES) or `full` (ENOSPC).
    pub pmxcfs: Option<String>,
    /// Guests whose migration is aborted after the usual duration. They keep running on the source node.
    pub migration_fails: Vec<u32>,
    /// Guests that shut down slowly, with the number of seconds that each needs.
    pub slow_shutdown: BTreeMap<u32, u64>,
    /// Prevents `pvecm updatecerts` from generating certificates.
    pub no_certificate: bool,
}

/// The files from which faults are read.
#[derive(Clone, Debug)]
pub struct Faults {
    file: PathBuf,
    /// A marker that exists while the image's `fill` script keeps the root disk full.
    full_disk: PathBuf,
}

impl Faults {
    pub fn under(root: &Path) -> Faults {
        Faults { file: root.join("var/lib/pve-lab/faults.json"), full_disk: root.join("run/pve-lab/full/-") }
    }

    /// Returns the currently active faults. A file that cannot be parsed is reported and then ignored.
    pub fn current(&self) -> FaultSet {
        let Ok(text) = std::fs::read(&self.file) else { return FaultSet::default() };
        serde_json::from_slice(&text).unwrap_or_else(|error| {
            eprintln!("pve-lab: {}: {error}: fix or remove the file", self.file.display());
            FaultSet::default()
        })
    }

    pub fn check_rename(&self, path: &str) -> io::Result<()> {
        if self.current().rename_fails.iter().any(|failing_path| failing_path == path) {
            return Err(Errno::ENOENT.into());
        }
        Ok(())
    }

    pub fn check_write(&self, path: &str) -> io::Result<()> {
        if !path.starts_with("/etc/pve/") {
            return Ok(());
        }
        self.pmxcfs_write_error().map_or(Ok(()), |errno| Err(errno.into()))
    }

    /// Returns the error with which the cluster file system must reject writes, if such a fault is active.
    pub fn pmxcfs_write_error(&self) -> Option<Errno> {
        match self.current().pmxcfs.as_deref() {
            Some("read-only") => Some(Errno::EACCES),
            Some("full") => Some(Errno::ENOSPC),
            _ => None,
        }
    }

    /// Fails while the root disk is full. The emulator's own files are not stored on that disk, so it has to check
    /// explicitly.
    pub fn check_free_space(&self) -> io::Result<()> {
        if self.full_disk.exists() { Err(Errno::ENOSPC.into()) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_reread_at_every_use() {
        let directory = tempfile::tempdir().unwrap();
        let faults = Faults::under(directory.path());
        let file = faults.file.clone();
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_ok());
        std::fs::write(&file, r#"{"rename_fails":["/etc/pve/x"],"pmxcfs":"full"}"#).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_err());
        assert_eq!(faults.pmxcfs_write_error(), Some(Errno::ENOSPC));
        std::fs::remove_file(&file).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_ok());
    }
}
