//! A node's view of its files: resolves paths, and directs each change to the disk or to pmxcfs.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use host::FileKind;
use nix::errno::Errno;

use super::disk::is_volatile;
use super::pmxcfs::{GENERATED, MOUNT_POINT, OWNER, assigned_mode, is_below_mount_point};
use super::tree::{Entry, Tree, descendants, error, parent};
use crate::world::World;

const MAX_LINKS: usize = 40;
const LOCK_DIRECTORY: &str = "/etc/pve/priv/lock";
/// How long a cluster lock must be unchanged before pmxcfs removes it on request (memdb.c, `CFS_LOCK_TIMEOUT`).
const LOCK_TIMEOUT: Duration = Duration::from_secs(120);

impl World {
    pub fn is_in_pmxcfs(&self, node: usize, path: &str) -> bool {
        is_below_mount_point(path) && self.pmxcfs(node).is_some()
    }

    fn tree_of(&self, node: usize, path: &str) -> &Tree {
        match self.pmxcfs(node) {
            Some(pmxcfs) if is_below_mount_point(path) => &pmxcfs.database.tree,
            _ => &self.nodes[node].disk.tree,
        }
    }

    /// Returns the entry at a path without symbolic links.
    fn entry(&self, node: usize, path: &str) -> Option<Entry> {
        let mut entry = match path.strip_prefix("/etc/pve/") {
            Some(name) if GENERATED.contains(&name) && self.pmxcfs(node).is_some() => {
                self.generated_entry(node, name)?
            }
            _ => self.tree_of(node, path).get(path)?.clone(),
        };
        if self.is_in_pmxcfs(node, path) && !self.is_pmxcfs_quorate(node) {
            entry.mode &= !0o222;
        }
        Some(entry)
    }

    /// Resolves the symbolic links in a path. Its last component need not exist.
    pub fn resolve(&self, node: usize, path: &str, follows_last: bool) -> io::Result<String> {
        // Every entry is stored under its resolved path.
        if self.tree_of(node, path).get(path).is_some_and(|entry| entry.kind != FileKind::Symlink) {
            return Ok(path.to_owned());
        }
        let mut pending: Vec<_> =
            path.rsplit('/').filter(|name| !name.is_empty()).map(str::to_owned).collect();
        let (mut resolved, mut links) = (String::new(), 0);
        while let Some(name) = pending.pop() {
            let next = match name.as_str() {
                "." => continue,
                ".." => parent(&resolved).trim_end_matches('/').to_owned(),
                _ => format!("{resolved}/{name}"),
            };
            if pending.is_empty() && (!follows_last || name.starts_with('.')) {
                return Ok(next);
            }
            match self.entry(node, &next) {
                Some(entry) if entry.kind == FileKind::Symlink => {
                    links += 1;
                    if links > MAX_LINKS {
                        return error(Errno::ELOOP);
                    }
                    pending
                        .extend(entry.text().rsplit('/').filter(|name| !name.is_empty()).map(str::to_owned));
                    if entry.data.starts_with(b"/") {
                        resolved.clear();
                    }
                }
                None if !pending.is_empty() => return error(Errno::ENOENT),
                Some(entry) if !pending.is_empty() && entry.kind != FileKind::Directory => {
                    return error(Errno::ENOTDIR);
                }
                _ => resolved = next,
            }
        }
        Ok(if resolved.is_empty() { "/".to_owned() } else { resolved })
    }

    pub fn lookup(&self, node: usize, path: &str, follows_last: bool) -> io::Result<Entry> {
        self.entry(node, &self.resolve(node, path, follows_last)?).ok_or_else(|| Errno::ENOENT.into())
    }

    pub fn text(&self, node: usize, path: &str) -> Option<String> {
        self.lookup(node, path, true).ok().map(|entry| entry.text())
    }

    pub fn list(&self, node: usize, path: &str) -> io::Result<Vec<String>> {
        let path = self.resolve(node, path, true)?;
        if self.lookup(node, &path, false)?.kind != FileKind::Directory {
            return error(Errno::ENOTDIR);
        }
        let prefix = format!("{}/", path.trim_end_matches('/'));
        let names = descendants(self.tree_of(node, &prefix), &path).map(|(child, _)| &child[prefix.len()..]);
        let generated = GENERATED.into_iter().filter(|_| path == MOUNT_POINT && self.pmxcfs(node).is_some());
        Ok(names.filter(|name| !name.contains('/')).chain(generated).map(str::to_owned).collect())
    }

    /// Applies changes to resolved paths, all of which are on one file system, as a single step.
    fn apply(&mut self, node: usize, changes: Vec<(String, Option<Entry>)>) -> io::Result<()> {
        self.changes += 1;
        if !changes.iter().any(|(path, _)| self.is_in_pmxcfs(node, path)) {
            changes.into_iter().for_each(|(path, entry)| self.nodes[node].disk.set(self.now, &path, entry));
            return Ok(());
        }
        self.pmxcfs_refusal(node, &changes).map_or(Ok(()), error)?;
        self.change_pmxcfs(node, |tree| {
            for (path, entry) in changes {
                match entry {
                    None => tree.remove(path.as_str()),
                    Some(entry) => {
                        let mode = assigned_mode(&path, entry.kind);
                        tree.insert(path.into(), Entry { mode, owner: OWNER, ..entry })
                    }
                };
            }
        })
    }

    fn ensure_space(&self, node: usize, path: &str) -> io::Result<()> {
        let is_on_disk = !is_volatile(path) && !self.is_in_pmxcfs(node, path);
        if is_on_disk && self.nodes[node].disk.is_full { error(Errno::ENOSPC) } else { Ok(()) }
    }

    /// Creates an entry. On a full disk, an empty file or a link can still be created, because it needs no block.
    pub fn create(
        &mut self,
        node: usize,
        path: &str,
        kind: FileKind,
        data: &[u8],
        mode: u32,
    ) -> io::Result<()> {
        let path = self.resolve(node, path, false)?;
        match kind {
            _ if self.entry(node, &path).is_some() => return error(Errno::EEXIST),
            FileKind::Symlink if self.is_in_pmxcfs(node, &path) => return error(Errno::ENOSYS),
            FileKind::Directory => self.ensure_space(node, &path)?,
            _ => {}
        }
        self.apply(node, vec![(path, Some(Entry::new(kind, data, mode, self.wall_clock())))])
    }

    /// Replaces the content of a file in place.
    pub fn set_content(&mut self, node: usize, path: &str, data: Arc<[u8]>) -> io::Result<()> {
        let (path, modified) = (self.resolve(node, path, true)?, self.wall_clock());
        let entry = self.lookup(node, &path, false)?;
        if self.is_in_pmxcfs(node, &path) {
            return self.apply(node, vec![(path, Some(Entry { data, modified, ..entry }))]);
        }
        if data.len() > entry.data.len() {
            self.ensure_space(node, &path)?;
        }
        self.changes += 1;
        let disk = &mut self.nodes[node].disk;
        disk.write(self.now, &path, data);
        disk.tree.get_mut(path.as_str()).into_iter().for_each(|entry| entry.modified = modified);
        Ok(())
    }

    /// Changes the mode at a resolved path. pmxcfs accepts only the mode of a file, even for a directory (pmxcfs.c,
    /// `cfs_fuse_chmod`).
    pub fn set_mode(&mut self, node: usize, path: &str, mode: u32) -> io::Result<()> {
        match self.is_in_pmxcfs(node, path) {
            true if mode == assigned_mode(path, FileKind::File) => Ok(()),
            true => error(Errno::EPERM),
            false => self.set_attributes(node, path, |entry| entry.mode = mode),
        }
    }

    /// Changes the mode or owner of an entry. pmxcfs accepts only the values that it has assigned itself.
    pub fn set_attributes(
        &mut self,
        node: usize,
        path: &str,
        change: impl FnOnce(&mut Entry),
    ) -> io::Result<()> {
        let path = self.resolve(node, path, false)?;
        let mut entry = self.lookup(node, &path, false)?;
        let before = (entry.mode, entry.owner);
        change(&mut entry);
        match self.is_in_pmxcfs(node, &path) {
            _ if before == (entry.mode, entry.owner) => Ok(()),
            true => error(Errno::EPERM),
            false => self.apply(node, vec![(path, Some(entry))]),
        }
    }

    /// Sets the modification time. For a cluster lock, time zero asks pmxcfs to remove the lock if it has expired
    /// (cfs-plug-memdb.c, `cfs_plug_memdb_utimens`).
    pub fn set_modified(&mut self, node: usize, path: &str, modified: SystemTime) -> io::Result<()> {
        let path = self.resolve(node, path, true)?;
        let entry = self.lookup(node, &path, false)?;
        if parent(&path) == LOCK_DIRECTORY && modified < entry.modified {
            if modified == SystemTime::UNIX_EPOCH && entry.modified + LOCK_TIMEOUT < self.wall_clock() {
                self.apply(node, vec![(path, None)])?;
            }
            return error(if self.pmxcfs(node).is_some_and(|pmxcfs| pmxcfs.is_broken) {
                Errno::EIO
            } else {
                Errno::EACCES
            });
        }
        self.apply(node, vec![(path, Some(Entry { modified, ..entry }))])
    }

    pub fn remove(&mut self, node: usize, path: &str, is_directory: bool) -> io::Result<()> {
        let path = self.resolve(node, path, false)?;
        match (self.lookup(node, &path, false)?.kind == FileKind::Directory, is_directory) {
            (true, false) => error(Errno::EISDIR),
            (false, true) => error(Errno::ENOTDIR),
            (true, true) if !self.list(node, &path)?.is_empty() => error(Errno::ENOTEMPTY),
            _ => self.apply(node, vec![(path, None)]),
        }
    }

    pub fn rename(&mut self, node: usize, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.resolve(node, from, false)?, self.resolve(node, to, false)?);
        let mut entry = self.lookup(node, &from, false)?;
        if self.is_in_pmxcfs(node, &from) != self.is_in_pmxcfs(node, &to)
            || is_volatile(&from) != is_volatile(&to)
        {
            return error(Errno::EXDEV);
        }
        match self.entry(node, &to) {
            Some(replaced) if replaced.kind == FileKind::Directory => return error(Errno::EISDIR),
            Some(_) => entry.unsynced = None,
            None => {}
        }
        let mut changes = vec![(from.clone(), None), (to.clone(), Some(entry))];
        for (path, entry) in descendants(self.tree_of(node, &from), &from) {
            changes.extend([
                (path.to_string(), None),
                (format!("{to}{}", &path[from.len()..]), Some(entry.clone())),
            ]);
        }
        self.apply(node, changes)
    }

    /// Creates or replaces a file and its parent directories at once, as part of setting up a node.
    pub fn put(&mut self, node: usize, path: &str, kind: FileKind, content: &str) {
        if path != "/" && self.lookup(node, parent(path), true).is_err() {
            self.put(node, parent(path), FileKind::Directory, "");
        }
        let mode = if kind == FileKind::Directory { 0o755 } else { 0o644 };
        let entry = Entry::new(kind, content.as_bytes(), mode, self.wall_clock());
        self.apply(node, vec![(path.to_owned(), Some(entry))]).expect("the node should be writable");
    }
}
