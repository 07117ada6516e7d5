//! A node's root file system, and what a power loss leaves of it.
//!
//! The model is ext4 with its default options (ext4(5), and the kernel's Documentation/admin-guide/ext4.rst). Changes to
//! names and attributes reach the disk in order: after five seconds, or with the next fsync of any file. Content
//! reaches the disk after thirty seconds, with an fsync of that file, or when the file replaces another by a rename.

use std::sync::Arc;
use std::time::Duration;

use super::tree::{Entry, Tree, descendants};

const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
const WRITEBACK_DELAY: Duration = Duration::from_secs(30);

/// The files of a node, other than those of pmxcfs.
#[derive(Clone, Default)]
pub struct Disk {
    pub tree: Tree,
    pub is_full: bool,
    /// The changes since the last commit of the journal, each with the entry that it replaced.
    uncommitted: Vec<(Duration, Arc<str>, Option<Entry>)>,
}

impl Disk {
    /// Creates, replaces or removes an entry.
    pub fn set(&mut self, now: Duration, path: &str, entry: Option<Entry>) {
        let path = Arc::<str>::from(path);
        let previous = match entry {
            Some(entry) => self.tree.insert(path.clone(), entry),
            None => self.tree.remove(&path),
        };
        self.uncommitted.push((now, path, previous));
    }

    /// Changes the content of a file, without syncing it.
    pub fn write(&mut self, now: Duration, path: &str, data: Arc<[u8]>) {
        if let Some(entry) = self.tree.get_mut(path) {
            let previous = std::mem::replace(&mut entry.data, data);
            entry.unsynced = entry
                .unsynced
                .take()
                .filter(|(since, _)| now < *since + WRITEBACK_DELAY)
                .or(Some((now, previous)));
        }
    }

    /// Syncs a file or a directory.
    pub fn sync(&mut self, path: &str) {
        if !is_volatile(path) {
            self.uncommitted.clear();
            self.tree.get_mut(path).into_iter().for_each(|entry| entry.unsynced = None);
        }
    }

    /// Drops what has not reached the disk. With `has_committed`, the journal was committed just before.
    pub fn lose_power(&mut self, now: Duration, has_committed: bool) {
        for (time, path, previous) in std::mem::take(&mut self.uncommitted).into_iter().rev() {
            if has_committed || time + COMMIT_INTERVAL <= now {
                break;
            }
            match previous {
                Some(entry) => self.tree.insert(path, entry),
                None => self.tree.remove(&path),
            };
        }
        for entry in self.tree.values_mut() {
            if let Some((_, data)) = entry.unsynced.take().filter(|(since, _)| now < *since + WRITEBACK_DELAY)
            {
                entry.data = data;
            }
        }
        let volatile: Vec<_> = descendants(&self.tree, "/run").map(|(path, _)| path.clone()).collect();
        volatile.iter().for_each(|path| _ = self.tree.remove(path));
    }
}

/// Whether a path is on a tmpfs.
pub fn is_volatile(path: &str) -> bool {
    path == "/run" || path.starts_with("/run/")
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use host::FileKind;

    use super::*;

    fn disk_with_new_file() -> Disk {
        let mut disk = Disk::default();
        disk.set(Duration::ZERO, "/a", Some(Entry::new(FileKind::File, b"", 0o644, SystemTime::UNIX_EPOCH)));
        disk.write(Duration::ZERO, "/a", b"new".as_slice().into());
        disk
    }

    fn after_power_loss(mut disk: Disk, seconds: u64, has_committed: bool) -> Option<String> {
        disk.lose_power(Duration::from_secs(seconds), has_committed);
        disk.tree.get("/a").map(Entry::text)
    }

    #[test]
    fn a_file_that_was_not_synced_is_first_missing_then_empty_and_finally_whole() {
        assert_eq!(after_power_loss(disk_with_new_file(), 1, false), None);
        assert_eq!(after_power_loss(disk_with_new_file(), 1, true).as_deref(), Some(""));
        assert_eq!(after_power_loss(disk_with_new_file(), 6, false).as_deref(), Some(""));
        assert_eq!(after_power_loss(disk_with_new_file(), 31, false).as_deref(), Some("new"));
    }

    #[test]
    fn syncing_another_file_saves_the_name_but_not_the_content() {
        for (synced, expected) in [("/a", Some("new")), ("/b", Some("")), ("/run/b", None)] {
            let mut disk = disk_with_new_file();
            disk.sync(synced);
            assert_eq!(after_power_loss(disk, 1, false).as_deref(), expected, "{synced}");
        }
    }
}
