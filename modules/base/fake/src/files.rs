//! The files of a fake node: a real directory tree in which a test can make the creation of a directory fail, and in
//! which cluster locks and the mode of /etc/pve/local depend on quorum.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};
use std::time::SystemTime;

use host::{Access, File, FileSystem, Metadata, RealFiles};

use crate::Shared;

const EIO: i32 = 5;
const EACCES: i32 = 13;

/// What has become of a write for which pmxcfs returned EIO because it lost its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnconfirmedWrite {
    /// The cluster has applied the write.
    Applied,
    /// The write had no effect.
    Lost,
}

pub(super) struct FakeFiles(pub(super) Arc<Shared>, pub(super) RealFiles);

impl FakeFiles {
    fn require_quorum_for_lock(&self, path: &str) -> io::Result<()> {
        if !path.starts_with("/etc/pve/priv/lock/") {
            return Ok(());
        }
        let mut machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
        machine.sync_pmxcfs();
        match machine.quorum() {
            Some(quorum) if !quorum.quorate => Err(io::Error::from_raw_os_error(EACCES)),
            _ => Ok(()),
        }
    }
}

macro_rules! delegate {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, $($argument: $kind),*) -> $result { self.1.$name($($argument),*) })*
    };
}

impl FileSystem for FakeFiles {
    fn create_dir(&self, path: &str) -> io::Result<()> {
        self.require_quorum_for_lock(path)?;
        let outcome = self.0.unconfirmed_dirs.lock().unwrap_or_else(PoisonError::into_inner).remove(path);
        if outcome != Some(UnconfirmedWrite::Lost) {
            self.1.create_dir(path)?;
        }
        outcome.map_or(Ok(()), |_| Err(io::Error::from_raw_os_error(EIO)))
    }

    fn remove_dir(&self, path: &str) -> io::Result<()> {
        self.require_quorum_for_lock(path)?;
        self.1.remove_dir(path)
    }

    fn symlink_metadata(&self, path: &str) -> io::Result<Metadata> {
        let mut metadata = self.1.symlink_metadata(path)?;
        if path == "/etc/pve/local" {
            let machine = self.0.machine.lock().unwrap_or_else(PoisonError::into_inner);
            if machine.clock < machine.looks_read_only_until {
                metadata.mode = 0o555;
            }
        }
        Ok(metadata)
    }

    delegate! {
        open(path: &str, access: Access) -> io::Result<Box<dyn File>>;
        create_temp(directory: &str, prefix: &str, mode: u32) -> io::Result<(String, Box<dyn File>)>;
        metadata(path: &str) -> io::Result<Metadata>;
        read_dir(path: &str) -> io::Result<Vec<String>>;
        read_link(path: &str) -> io::Result<PathBuf>;
        canonicalize(path: &str) -> io::Result<String>;
        create_dir_all(path: &str, mode: u32) -> io::Result<()>;
        remove_file(path: &str) -> io::Result<()>;
        remove_dir_all(path: &str) -> io::Result<()>;
        rename(from: &str, to: &str) -> io::Result<()>;
        symlink(target: &Path, path: &str) -> io::Result<()>;
        set_mode(path: &str, mode: u32) -> io::Result<()>;
        set_owner(path: &str, uid: u32, gid: u32) -> io::Result<()>;
        set_modified(path: &str, time: SystemTime) -> io::Result<()>;
        sync_dir(path: &str) -> io::Result<()>;
        external_path(path: &str) -> PathBuf;
    }
}
