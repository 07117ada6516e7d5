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
    /// Files that cannot be replaced by a rename. This was once observed for /etc/pve/priv/authorized_keys at the end
    /// of a join, and the joining node also lost its certificate and key. The emulated join reproduces both.
    pub rename_fails: Vec<String>,
    /// Guests whose migration is aborted after the usual duration. They keep running on the source node.
    pub migration_fails: Vec<u32>,
    /// Guests that shut down slowly, with the number of seconds that each needs.
    pub slow_shutdown: BTreeMap<u32, u64>,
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
        std::fs::write(&file, r#"{"rename_fails":["/etc/pve/x"]}"#).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_err());
        std::fs::remove_file(&file).unwrap();
        assert!(faults.check_rename("/etc/pve/x").is_ok());
    }
}
