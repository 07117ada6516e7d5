//! The file system calls of a host. Each method is a single system call, apart from the two recursive ones, so that a
//! simulated host can be interrupted between any two of them. Paths are absolute paths on the node.

use std::io::{self, Read, Seek, Write};
use std::path::PathBuf;
use std::time::SystemTime;

/// The file system of a host. Prefer the methods of [`crate::Node`], which write atomically and explain their errors.
pub trait FileSystem: Send + Sync {
    /// Opens a file.
    fn open(&self, path: &str, access: Access) -> io::Result<Box<dyn File>>;
    /// Creates a file whose name is `prefix` followed by random letters, and returns its path.
    fn create_temp(&self, directory: &str, prefix: &str, mode: u32) -> io::Result<(String, Box<dyn File>)>;
    /// Returns the attributes of a path, following symbolic links.
    fn metadata(&self, path: &str) -> io::Result<Metadata>;
    /// Returns the attributes of a path, without following a symbolic link at its end.
    fn symlink_metadata(&self, path: &str) -> io::Result<Metadata>;
    /// Returns the names of a directory's entries, in any order.
    fn read_dir(&self, path: &str) -> io::Result<Vec<String>>;
    /// Returns the target of a symbolic link.
    fn read_link(&self, path: &str) -> io::Result<PathBuf>;
    /// Resolves all symbolic links in a path that exists.
    fn canonicalize(&self, path: &str) -> io::Result<String>;
    /// Creates a directory. Fails if it exists.
    fn create_dir(&self, path: &str) -> io::Result<()>;
    /// Creates a directory and its missing parents with this mode.
    fn create_dir_all(&self, path: &str, mode: u32) -> io::Result<()>;
    /// Removes a file or a symbolic link.
    fn remove_file(&self, path: &str) -> io::Result<()>;
    /// Removes an empty directory.
    fn remove_dir(&self, path: &str) -> io::Result<()>;
    /// Removes a directory and everything in it.
    fn remove_dir_all(&self, path: &str) -> io::Result<()>;
    /// Renames a file or directory, replacing `to` if it exists.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Creates a symbolic link at `path`.
    fn symlink(&self, target: &std::path::Path, path: &str) -> io::Result<()>;
    /// Sets the permission bits of a path.
    fn set_mode(&self, path: &str, mode: u32) -> io::Result<()>;
    /// Sets the owner and group of a path, without following a symbolic link at its end.
    fn set_owner(&self, path: &str, uid: u32, gid: u32) -> io::Result<()>;
    /// Sets the modification and access times of a path.
    fn set_modified(&self, path: &str, time: SystemTime) -> io::Result<()>;
    /// Makes the changes to a directory's entries durable.
    fn sync_dir(&self, path: &str) -> io::Result<()>;
    /// Returns the path under which an external program finds a file.
    fn external_path(&self, path: &str) -> PathBuf {
        PathBuf::from(path)
    }
}

impl dyn FileSystem + '_ {
    /// Reads a whole file.
    pub fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        let mut file = self.open(path, Access::Read)?;
        // Reserve the whole size, so that no copy of a secret is left behind by a growing buffer.
        let size = file.metadata().ok().and_then(|metadata| usize::try_from(metadata.len).ok());
        let mut bytes = Vec::with_capacity(size.unwrap_or(0));
        file.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Whether the path is a directory, or a symbolic link to one.
    pub fn is_dir(&self, path: &str) -> bool {
        self.metadata(path).is_ok_and(|metadata| metadata.kind == FileKind::Directory)
    }

    /// Whether the path is a regular file, or a symbolic link to one.
    pub fn is_file(&self, path: &str) -> bool {
        self.metadata(path).is_ok_and(|metadata| metadata.kind == FileKind::File)
    }

    /// Whether the path is a symbolic link.
    pub fn is_symlink(&self, path: &str) -> bool {
        self.symlink_metadata(path).is_ok_and(|metadata| metadata.kind == FileKind::Symlink)
    }
}

/// An open file. Dropping it closes the file and releases its locks.
pub trait File: Read + Write + Seek + Send {
    /// Returns the file's attributes.
    fn metadata(&self) -> io::Result<Metadata>;
    /// Makes the file's content and attributes durable.
    fn sync(&self) -> io::Result<()>;
    /// Truncates the file.
    fn set_len(&self, length: u64) -> io::Result<()>;
    /// Sets the permission bits.
    fn set_mode(&self, mode: u32) -> io::Result<()>;
    /// Sets the owner and group.
    fn set_owner(&self, uid: u32, gid: u32) -> io::Result<()>;
    /// Takes an exclusive lock without waiting. Returns false if another process holds it.
    fn try_lock(&mut self, kind: LockKind) -> io::Result<bool>;
}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// For reading.
    Read,
    /// For reading and appending. A missing file is created, accessible only to root.
    Append,
    /// For overwriting in place. The file is created or truncated.
    Overwrite,
    /// For reading a block device. Fails if the device is in use.
    ReadDevice,
    /// For writing to a block device. Fails if the device is in use.
    WriteDevice,
}

/// The two kinds of advisory lock, which do not exclude each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockKind {
    /// An exclusive flock(2).
    Flock,
    /// A shared flock(2).
    SharedFlock,
    /// A record lock on the whole file, as in fcntl(2).
    Record,
}

/// The type of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link.
    Symlink,
    /// A device, socket or pipe.
    Other,
}

/// The attributes of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The type of the file.
    pub kind: FileKind,
    /// The size in bytes.
    pub len: u64,
    /// The permission bits, without the file type.
    pub mode: u32,
    /// The owner.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// The time of the last modification.
    pub modified: SystemTime,
}
