//! The file system calls of a simulated process. Each call that changes something is an effect.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, SystemTime};

use host::{Access, File, FileKind, FileSystem, LockKind, Metadata};
use nix::errno::Errno;

use crate::node::tree::{error, parent};
use crate::process::Process;
use crate::world::World;

/// How long a write to /etc/pve may wait for a ring to form.
const MAX_STALL: Duration = Duration::from_secs(60);
/// How long a change blocks in a program that has no timeout. This is longer than any case.
const MAX_BLOCK: Duration = Duration::from_hours(7 * 24);
/// How long the product waits before a change for pmxcfs to return to its group (`host::pmxcfs_group`).
const MAX_DROPOUT_WAIT: Duration = Duration::from_secs(12);

impl Process {
    /// Announces a change to a file. A change in pmxcfs waits while the ring cannot deliver messages. If pmxcfs has
    /// stopped, the change blocks until it is restarted.
    fn change(&self, verb: &str, path: &str) -> io::Result<MutexGuard<'_, World>> {
        let (node, world) = (self.node, self.effect(format!("{verb} {path}"))?);
        if world.has_pmxcfs_stopped(node) && world.is_in_pmxcfs(node, path) {
            let patience = self.program_deadline.ok_or(Errno::EIO)?.saturating_sub(world.now).min(MAX_BLOCK);
            drop(world);
            let is_released = self.wait_for(patience, move |world| !world.has_pmxcfs_stopped(node))?;
            return error(if is_released { Errno::ENOTCONN } else { Errno::ETIMEDOUT });
        }
        if world.has_dropped_out(node) && world.is_in_pmxcfs(node, path) && self.program_deadline.is_none() {
            drop(world);
            let has_returned = self.wait_for(MAX_DROPOUT_WAIT, move |world| !world.has_dropped_out(node))?;
            return if has_returned { self.enter() } else { error(Errno::EIO) };
        }
        if !(world.is_in_pmxcfs(node, path) && world.is_ring_stalled(node)) {
            return Ok(world);
        }
        drop(world);
        self.wait_for(MAX_STALL, move |world| !world.is_ring_stalled(node))?;
        self.enter()
    }

    fn handle(&self, path: &str, is_appending: bool) -> io::Result<Box<dyn File>> {
        let world = self.enter()?;
        let path = world.resolve(self.node, path, true)?;
        let entry = world.lookup(self.node, &path, false)?;
        if entry.kind == FileKind::Directory {
            return error(Errno::EISDIR);
        }
        let (process, metadata) = (self.clone(), entry.metadata());
        Ok(Box::new(OpenFile {
            process,
            path,
            data: entry.data,
            metadata,
            position: 0,
            is_appending,
            is_locked: false,
        }))
    }

    /// Writes a file in place without syncing it, as most programs do.
    pub fn write_in_place(&self, path: &str, content: impl AsRef<[u8]>) -> io::Result<()> {
        self.open(path, Access::Overwrite)?.write_all(content.as_ref())
    }

    /// Writes a file through a rename but without syncing it (PVE/Tools.pm, `file_set_contents`).
    pub fn write_like_pve(&self, path: &str, content: impl AsRef<[u8]>) -> io::Result<()> {
        let temporary = format!("{path}.tmp.{}", self.pid);
        let result = self.write_in_place(&temporary, content).and_then(|()| self.rename(&temporary, path));
        if result.is_err() && self.exists(&temporary) {
            self.remove_file(&temporary)?;
        }
        result
    }

    pub fn exists(&self, path: &str) -> bool {
        self.metadata(path).is_ok()
    }

    pub fn is_link(&self, path: &str) -> bool {
        self.read_link(path).is_ok()
    }
}

impl FileSystem for Process {
    fn open(&self, path: &str, access: Access) -> io::Result<Box<dyn File>> {
        match (access, self.exists(path)) {
            (Access::Append | Access::Overwrite, false) => {
                let mode = if access == Access::Append { 0o600 } else { 0o644 };
                let target = self.enter()?.resolve(self.node, path, true)?;
                self.change("create", &target)?.create(self.node, &target, FileKind::File, b"", mode)?;
            }
            (Access::Overwrite, true) => {
                self.change("truncate", path)?.set_content(self.node, path, Arc::default())?
            }
            _ => {}
        }
        self.handle(path, access == Access::Append)
    }

    fn create_temp(&self, directory: &str, prefix: &str, mode: u32) -> io::Result<(String, Box<dyn File>)> {
        let path = format!("{}/{prefix}{}", directory.trim_end_matches('/'), self.enter()?.random.text(6));
        self.change("create", &path)?.create(self.node, &path, FileKind::File, b"", mode)?;
        self.handle(&path, false).map(|file| (path, file))
    }

    fn metadata(&self, path: &str) -> io::Result<Metadata> {
        Ok(self.enter()?.lookup(self.node, path, true)?.metadata())
    }

    fn symlink_metadata(&self, path: &str) -> io::Result<Metadata> {
        Ok(self.enter()?.lookup(self.node, path, false)?.metadata())
    }

    fn read_dir(&self, path: &str) -> io::Result<Vec<String>> {
        self.enter()?.list(self.node, path)
    }

    fn read_link(&self, path: &str) -> io::Result<PathBuf> {
        let entry = self.enter()?.lookup(self.node, path, false)?;
        if entry.kind == FileKind::Symlink { Ok(entry.text().into()) } else { error(Errno::EINVAL) }
    }

    fn canonicalize(&self, path: &str) -> io::Result<String> {
        self.metadata(path)?;
        self.enter()?.resolve(self.node, path, true)
    }

    fn create_dir(&self, path: &str) -> io::Result<()> {
        self.change("mkdir", path)?.create(self.node, path, FileKind::Directory, b"", 0o755)
    }

    fn create_dir_all(&self, path: &str, mode: u32) -> io::Result<()> {
        if self.exists(path) {
            return Ok(());
        }
        self.create_dir_all(parent(path), mode)?;
        self.change("mkdir", path)?.create(self.node, path, FileKind::Directory, b"", mode & 0o755)
    }

    fn remove_file(&self, path: &str) -> io::Result<()> {
        self.symlink_metadata(path)?;
        self.change("unlink", path)?.remove(self.node, path, false)
    }

    fn remove_dir(&self, path: &str) -> io::Result<()> {
        self.change("rmdir", path)?.remove(self.node, path, true)
    }

    fn remove_dir_all(&self, path: &str) -> io::Result<()> {
        for child in self.read_dir(path)?.into_iter().map(|name| format!("{path}/{name}")) {
            match self.symlink_metadata(&child)?.kind {
                FileKind::Directory => self.remove_dir_all(&child)?,
                _ => self.remove_file(&child)?,
            }
        }
        self.remove_dir(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut world = self.change("rename to", to)?;
        world.rename(self.node, from, to).map(|()| world.check_rollback(self.node, to))
    }

    fn symlink(&self, target: &Path, path: &str) -> io::Result<()> {
        let target = target.to_string_lossy();
        self.change("symlink", path)?.create(self.node, path, FileKind::Symlink, target.as_bytes(), 0o777)
    }

    fn set_mode(&self, path: &str, mode: u32) -> io::Result<()> {
        let path = self.canonicalize(path)?;
        self.change("chmod", &path)?.set_mode(self.node, &path, mode)
    }

    fn set_owner(&self, path: &str, uid: u32, gid: u32) -> io::Result<()> {
        self.change("chown", path)?.set_attributes(self.node, path, |entry| entry.owner = (uid, gid))
    }

    fn set_modified(&self, path: &str, time: SystemTime) -> io::Result<()> {
        self.change("utime", path)?.set_modified(self.node, path, time)
    }

    fn sync_dir(&self, path: &str) -> io::Result<()> {
        // Syncing has no effect in pmxcfs or on a tmpfs.
        if !path.starts_with("/etc/pve") && !path.starts_with("/run") {
            let note = self.enter()?.step_note(self.node, path).unwrap_or_default();
            self.effect(format!("fsync {path}{note}"))?.nodes[self.node].disk.sync(path);
        }
        Ok(())
    }
}

/// An open file. It is identified by its path, and reads see the content at the time it was opened or last written.
struct OpenFile {
    process: Process,
    path: String,
    data: Arc<[u8]>,
    metadata: Metadata,
    position: usize,
    is_appending: bool,
    is_locked: bool,
}

impl Read for OpenFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.data.get(self.position..).unwrap_or_default().read(buffer)?;
        self.position += count;
        Ok(count)
    }
}

impl Write for OpenFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut world = self.process.change("write", &self.path)?;
        let old = world.lookup(self.process.node, &self.path, false)?.data;
        let start = if self.is_appending { old.len() } else { self.position.min(old.len()) };
        let data: Arc<[u8]> =
            [&old[..start], bytes, old.get(start + bytes.len()..).unwrap_or_default()].concat().into();
        world.set_content(self.process.node, &self.path, data.clone())?;
        (self.data, self.position) = (data, start + bytes.len());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for OpenFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        let position = match position {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(offset) => (self.data.len() as u64).checked_add_signed(offset),
            SeekFrom::Current(offset) => (self.position as u64).checked_add_signed(offset),
        };
        self.position = position.ok_or(Errno::EINVAL)? as usize;
        Ok(self.position as u64)
    }
}

impl File for OpenFile {
    fn metadata(&self) -> io::Result<Metadata> {
        Ok(Metadata { len: self.data.len() as u64, ..self.metadata })
    }

    fn sync(&self) -> io::Result<()> {
        self.process.sync_dir(&self.path)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        let data = self.data[..self.data.len().min(length as usize)].into();
        self.process.change("truncate", &self.path)?.set_content(self.process.node, &self.path, data)
    }

    fn set_mode(&self, mode: u32) -> io::Result<()> {
        if mode == self.metadata.mode { Ok(()) } else { self.process.set_mode(&self.path, mode) }
    }

    fn set_owner(&self, uid: u32, gid: u32) -> io::Result<()> {
        self.process.set_owner(&self.path, uid, gid)
    }

    fn try_lock(&mut self, kind: LockKind) -> io::Result<bool> {
        let (mut world, node) = (self.process.enter()?, self.process.node);
        self.is_locked = (world.processes.values().filter(|other| other.node == node))
            .filter_map(|other| other.locks.get(&self.path))
            .all(|held| [*held, kind] == [LockKind::SharedFlock; 2]);
        if let Some(own) = world.processes.get_mut(&self.process.pid).filter(|_| self.is_locked) {
            own.locks.insert(self.path.clone(), kind);
        }
        Ok(self.is_locked)
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        if self.is_locked
            && let Some(own) = self.process.simulation.world().processes.get_mut(&self.process.pid)
        {
            own.locks.remove(&self.path);
        }
    }
}
