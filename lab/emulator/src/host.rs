//! The emulated node: a root directory, a way to run programs, delays and faults. All higher layers work through it, so
//! that a test can emulate any node in a temporary directory.

use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::delays::Delays;
use crate::faults::Faults;
use crate::system::{Output, System};

/// The maximum number of bytes that a single read from pmxcfs returns. Most files there are smaller.
const READ_SIZE: usize = 128 << 10;

/// One emulated node.
#[derive(Clone)]
pub struct Host {
    root: PathBuf,
    pub system: Arc<dyn System>,
    pub delays: Delays,
    pub faults: Faults,
}

impl Host {
    /// Returns the host on which the emulator is running.
    pub fn real() -> Host {
        Host::new(Path::new("/"), Arc::new(crate::system::RealSystem))
    }

    pub fn new(root: &Path, system: Arc<dyn System>) -> Host {
        Host {
            root: root.to_owned(),
            system,
            delays: Delays::at(&root.join("var/lib/pve-lab/delays")),
            faults: Faults::under(root),
        }
    }

    pub fn path(&self, absolute: &str) -> PathBuf {
        self.root.join(absolute.trim_start_matches('/'))
    }

    pub fn nodename(&self) -> String {
        let hostname = self.system.hostname();
        hostname.split('.').next().unwrap_or_default().to_owned()
    }

    /// Returns the path `/etc/pve/nodes/<this node>/<file>`.
    pub fn node_file(&self, file: &str) -> String {
        format!("/etc/pve/nodes/{}/{file}", self.nodename())
    }

    /// Returns the address to which the node's name resolves. pmxcfs and pvecm use it as the node's address.
    pub fn own_address(&self) -> Option<String> {
        self.system.resolve(&self.nodename()).ok().map(|address| address.to_string())
    }

    pub fn exists(&self, path: &str) -> bool {
        self.path(path).exists()
    }

    /// Reads a file. A file in /etc/pve is fetched with a single read, to match PVE's tools, which get it over IPC. A
    /// second read could return the tail of a newer version.
    pub fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        if !path.starts_with("/etc/pve/") {
            return fs::read(self.path(path));
        }
        let mut file = fs::File::open(self.path(path))?;
        let mut bytes = vec![0; READ_SIZE];
        let count = file.read(&mut bytes)?;
        bytes.truncate(count);
        if count == READ_SIZE {
            file.read_to_end(&mut bytes)?;
        }
        Ok(bytes)
    }

    pub fn read_text(&self, path: &str) -> io::Result<String> {
        String::from_utf8(self.read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    /// Writes a temporary file next to the target and renames it into place, as PVE's `file_set_contents` does.
    pub fn write(&self, path: &str, content: &[u8], mode: u32) -> io::Result<()> {
        self.check_mounted(path)?;
        let target = self.path(path);
        let temporary = PathBuf::from(format!("{}.tmp.{}", target.display(), std::process::id()));
        let mut file =
            fs::OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(&temporary)?;
        let write_result = file.write_all(content).and_then(|()| file.flush());
        drop(file);
        // pmxcfs rejects any mode other than its own, so for its files the mode is only passed at creation.
        if !path.starts_with("/etc/pve/") {
            fs::set_permissions(&temporary, fs::Permissions::from_mode(mode))?;
        }
        let result = write_result
            .and_then(|()| self.faults.check_rename(path))
            .and_then(|()| fs::rename(&temporary, &target));
        if result.is_err() {
            let _ = fs::remove_file(&temporary);
        }
        result
    }

    /// Fails for a path in /etc/pve while pmxcfs is not mounted, because PVE's tools create nothing in the bare mount
    /// point (PVE/Cluster.pm, `check_cfs_is_mounted`).
    fn check_mounted(&self, path: &str) -> io::Result<()> {
        if path.starts_with("/etc/pve/") && !self.path("/etc/pve/local").is_symlink() {
            return Err(io::Error::other("pve configuration filesystem (pmxcfs) not mounted"));
        }
        Ok(())
    }

    pub fn create_dir(&self, path: &str, mode: u32) -> io::Result<()> {
        let target = self.path(path);
        if target.is_dir() {
            return Ok(());
        }
        self.check_mounted(path)?;
        fs::create_dir(&target)?;
        if !path.starts_with("/etc/pve/") {
            fs::set_permissions(&target, fs::Permissions::from_mode(mode))?;
        }
        Ok(())
    }

    pub fn remove(&self, path: &str) -> io::Result<()> {
        match fs::remove_file(self.path(path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    pub fn run(&self, argv: &[&str]) -> Output {
        self.system.run(argv, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_created_in_etc_pve_while_it_is_unmounted() {
        let root = tempfile::tempdir().unwrap();
        let host = Host::new(root.path(), Arc::new(crate::system::RealSystem));
        let mount_point = root.path().join("etc/pve");
        fs::create_dir_all(&mount_point).unwrap();
        assert!(host.create_dir("/etc/pve/priv", 0o700).unwrap_err().to_string().ends_with("not mounted"));
        assert!(host.write("/etc/pve/vzdump.cron", b"", 0o640).is_err());
        assert_eq!(fs::read_dir(&mount_point).unwrap().count(), 0);
        std::os::unix::fs::symlink("nodes/pve1", mount_point.join("local")).unwrap();
        host.create_dir("/etc/pve/priv", 0o700).unwrap();
    }
}
