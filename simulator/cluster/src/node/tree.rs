//! A tree of files in memory. Both a node's disk and a pmxcfs database are such a tree.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use host::{FileKind, Metadata};
use nix::errno::Errno;

/// A file, a directory or a symbolic link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub kind: FileKind,
    /// The content of a file, or the target of a link.
    pub data: Arc<[u8]>,
    pub mode: u32,
    pub owner: (u32, u32),
    pub modified: SystemTime,
    /// If the content has not been synced: when it was first changed, and what the disk still holds.
    pub unsynced: Option<(Duration, Arc<[u8]>)>,
}

impl Entry {
    pub fn new(kind: FileKind, data: &[u8], mode: u32, modified: SystemTime) -> Self {
        Self { kind, data: data.into(), mode, owner: (0, 0), modified, unsynced: None }
    }

    pub fn metadata(&self) -> Metadata {
        let (uid, gid) = self.owner;
        Metadata {
            kind: self.kind,
            len: self.data.len() as u64,
            mode: self.mode,
            uid,
            gid,
            modified: self.modified,
        }
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.data).into_owned()
    }
}

/// Entries by absolute path.
pub type Tree = BTreeMap<Arc<str>, Entry>;

/// Returns all entries below a directory, at any depth.
pub fn descendants<'t>(
    tree: &'t Tree,
    directory: &str,
) -> impl Iterator<Item = (&'t Arc<str>, &'t Entry)> + use<'t> {
    // `0` is the character that follows `/`.
    let base = directory.trim_end_matches('/');
    tree.range::<str, _>((Bound::Excluded(&*format!("{base}/")), Bound::Excluded(&*format!("{base}0"))))
}

pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty()).unwrap_or("/")
}

pub fn error<T>(errno: Errno) -> io::Result<T> {
    Err(errno.into())
}
