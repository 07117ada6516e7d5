//! The file system of a real machine. Tests use a temporary directory as its root.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{
    DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, lchown, symlink,
};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, Flock, FlockArg, fcntl};
use nix::libc;

use crate::file_system::{Access, File, FileKind, FileSystem, LockKind, Metadata};
use crate::pmxcfs_group;

/// The files below a root directory.
#[derive(Clone, Debug)]
pub struct RealFiles {
    root: PathBuf,
}

impl RealFiles {
    /// Returns the file system whose `/` is `root`.
    pub fn below(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    /// Returns the real path of a file that is about to be changed, unless the change would block forever.
    fn path_to_change(&self, path: &str) -> io::Result<PathBuf> {
        let path = self.external_path(path);
        if path.starts_with("/etc/pve") {
            pmxcfs_group::ensure_replicating()?;
        }
        Ok(path)
    }
}

impl FileSystem for RealFiles {
    fn external_path(&self, path: &str) -> PathBuf {
        self.root.join(Path::new(path).strip_prefix("/").unwrap_or(Path::new(path)))
    }

    fn open(&self, path: &str, access: Access) -> io::Result<Box<dyn File>> {
        let mut options = OpenOptions::new();
        match access {
            Access::Read => options.read(true),
            Access::Append => options.read(true).append(true).create(true).mode(0o600),
            Access::Overwrite => options.write(true).create(true).truncate(true),
            Access::ReadDevice => options.read(true).custom_flags(libc::O_EXCL),
            Access::WriteDevice => options.write(true).custom_flags(libc::O_EXCL),
        };
        let path = if access == Access::Read { self.external_path(path) } else { self.path_to_change(path)? };
        Ok(Box::new(RealFile { file: options.open(path)?, lock: None }))
    }

    fn create_temp(&self, directory: &str, prefix: &str, mode: u32) -> io::Result<(String, Box<dyn File>)> {
        // Open the file with the standard library. Errors from tempfile's own calls lack the errno that identifies a
        // broken pmxcfs.
        let create = |path: &Path| OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
        let temporary =
            tempfile::Builder::new().prefix(prefix).make_in(self.path_to_change(directory)?, create)?;
        let (file, path) = temporary.keep().map_err(|failure| failure.error)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        Ok((format!("{}/{name}", directory.trim_end_matches('/')), Box::new(RealFile { file, lock: None })))
    }

    fn metadata(&self, path: &str) -> io::Result<Metadata> {
        convert(&fs::metadata(self.external_path(path))?)
    }

    fn symlink_metadata(&self, path: &str) -> io::Result<Metadata> {
        convert(&fs::symlink_metadata(self.external_path(path))?)
    }

    fn read_dir(&self, path: &str) -> io::Result<Vec<String>> {
        let entries = fs::read_dir(self.external_path(path))?;
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn read_link(&self, path: &str) -> io::Result<PathBuf> {
        fs::read_link(self.external_path(path))
    }

    fn canonicalize(&self, path: &str) -> io::Result<String> {
        let (root, target) = (fs::canonicalize(&self.root)?, fs::canonicalize(self.external_path(path))?);
        let relative = target.strip_prefix(root).map_err(|_| io::Error::from(io::ErrorKind::NotFound))?;
        Ok(format!("/{}", relative.display()))
    }

    fn create_dir(&self, path: &str) -> io::Result<()> {
        fs::create_dir(self.path_to_change(path)?)
    }

    fn create_dir_all(&self, path: &str, mode: u32) -> io::Result<()> {
        if self.external_path(path).is_dir() {
            return Ok(());
        }
        fs::DirBuilder::new().recursive(true).mode(mode).create(self.path_to_change(path)?)
    }

    fn remove_file(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.path_to_change(path)?)
    }

    fn remove_dir(&self, path: &str) -> io::Result<()> {
        fs::remove_dir(self.path_to_change(path)?)
    }

    fn remove_dir_all(&self, path: &str) -> io::Result<()> {
        fs::remove_dir_all(self.path_to_change(path)?)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.external_path(from), self.path_to_change(to)?)
    }

    fn symlink(&self, target: &Path, path: &str) -> io::Result<()> {
        symlink(target, self.external_path(path))
    }

    fn set_mode(&self, path: &str, mode: u32) -> io::Result<()> {
        fs::set_permissions(self.external_path(path), fs::Permissions::from_mode(mode))
    }

    fn set_owner(&self, path: &str, uid: u32, gid: u32) -> io::Result<()> {
        lchown(self.external_path(path), Some(uid), Some(gid))
    }

    fn set_modified(&self, path: &str, time: SystemTime) -> io::Result<()> {
        let times = fs::FileTimes::new().set_accessed(time).set_modified(time);
        fs::File::open(self.path_to_change(path)?)?.set_times(times)
    }

    fn sync_dir(&self, path: &str) -> io::Result<()> {
        fs::File::open(self.external_path(path))?.sync_all()
    }
}

fn convert(metadata: &fs::Metadata) -> io::Result<Metadata> {
    let kind = match metadata.file_type() {
        kind if kind.is_file() => FileKind::File,
        kind if kind.is_dir() => FileKind::Directory,
        kind if kind.is_symlink() => FileKind::Symlink,
        _ => FileKind::Other,
    };
    let (mode, uid, gid) = (metadata.mode() & 0o7777, metadata.uid(), metadata.gid());
    Ok(Metadata { kind, len: metadata.len(), mode, uid, gid, modified: metadata.modified()? })
}

struct RealFile {
    file: fs::File,
    /// Unlocks the file explicitly when it is dropped, because a child that was just forked may still have it open.
    lock: Option<Flock<fs::File>>,
}

impl Read for RealFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Write for RealFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Seek for RealFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}

impl File for RealFile {
    fn metadata(&self) -> io::Result<Metadata> {
        convert(&self.file.metadata()?)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn set_mode(&self, mode: u32) -> io::Result<()> {
        self.file.set_permissions(fs::Permissions::from_mode(mode))
    }

    fn set_owner(&self, uid: u32, gid: u32) -> io::Result<()> {
        fchown(&self.file, Some(uid), Some(gid))
    }

    fn try_lock(&mut self, kind: LockKind) -> io::Result<bool> {
        let whole_file = libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: 0,
            l_len: 0,
            l_pid: 0,
        };
        let mut flock = |file: fs::File, argument: FlockArg| {
            Flock::lock(file, argument).map(|lock| self.lock = Some(lock)).map_err(|(_, errno)| errno)
        };
        let locked = match kind {
            LockKind::Flock => flock(self.file.try_clone()?, FlockArg::LockExclusiveNonblock),
            LockKind::SharedFlock => flock(self.file.try_clone()?, FlockArg::LockSharedNonblock),
            LockKind::Record => fcntl(&self.file, FcntlArg::F_SETLK(&whole_file)).map(drop),
        };
        match locked {
            Ok(()) => Ok(true),
            Err(Errno::EACCES | Errno::EAGAIN) => Ok(false),
            Err(errno) => Err(errno.into()),
        }
    }
}
