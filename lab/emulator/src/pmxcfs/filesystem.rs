//! The FUSE interface of pmxcfs. It translates kernel requests into operations, and their results into replies.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, LockOwner, Mode,
    OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry,
    ReplyOpen, ReplyStatfs, ReplyWrite, Request, SecurityContext, SetAttr, WriteFlags,
};

use super::operations::{CfsFuse, Object, errno, object};
use super::virtual_files;

/// Disables caching in the kernel, because other nodes change files too.
const TTL: Duration = Duration::ZERO;

/// Returns how long the kernel may cache an entry. Links are cached for a second, as with the real pmxcfs, because the tools
/// read quorum from the mode of `local`.
fn ttl(attr: &FileAttr) -> Duration {
    if attr.kind == FileType::Symlink { Duration::from_secs(1) } else { TTL }
}

macro_rules! reply_with {
    ($reply:ident, $result:expr, $value:ident => $ok:expr) => {
        match $result {
            Ok($value) => $ok,
            Err(error) => $reply.error(error),
        }
    };
}

impl Filesystem for CfsFuse {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        reply_with!(reply, self.entry(parent, name), attr => reply.entry(&ttl(&attr), &attr, Generation(0)));
    }

    fn forget(&self, _: &Request, ino: INodeNo, _: u64) {
        self.forget_inode(ino);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply_with!(reply, self.attr(ino, &self.cfs.view()), attr => reply.attr(&ttl(&attr), &attr));
    }

    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let result = if let Some(mode) = changes.mode {
            self.chmod(ino, mode.bits().into())
        } else if changes.uid.is_some() || changes.gid.is_some() {
            self.chown(ino, changes.uid, changes.gid)
        } else {
            self.set_size_or_mtime(ino, changes.size, changes.mtime)
        };
        reply_with!(reply, result, attr => reply.attr(&TTL, &attr));
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        match object(ino) {
            Some(Object::Link(name)) => {
                let target = virtual_files::link_target(name, &self.cfs.nodename).unwrap_or_default();
                reply.data(target.as_bytes());
            }
            _ => reply.error(Errno::EINVAL),
        }
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        _: Mode,
        _: Mode,
        _: u32,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        if kind != FileType::RegularFile {
            return reply.error(Errno::ENOSYS);
        }
        reply_with!(reply, self.create_entry(parent, name, false), attr => reply.entry(&TTL, &attr, Generation(0)));
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        _: Mode,
        _: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        reply_with!(reply, self.create_entry(parent, name, true), attr => reply.entry(&TTL, &attr, Generation(0)));
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let result = self.resolve_entry(parent, name).and_then(|(directory, name)| {
            self.cfs.change(|tree, stamp| tree.unlink(directory, name, stamp)).map_err(errno)
        });
        reply_with!(reply, result, _done => reply.ok());
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let result = self.resolve_entry(parent, name).and_then(|(directory, name)| {
            self.cfs.change(|tree, stamp| tree.rmdir(directory, name, stamp)).map_err(errno)
        });
        reply_with!(reply, result, _done => reply.ok());
    }

    fn symlink(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: &Path,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        reply.error(Errno::ENOSYS);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        _: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let result = self.resolve_entry(parent, name).and_then(|from| {
            let to = self.resolve_entry(newparent, newname)?;
            let failing_targets = self.cfs.host.faults.current().rename_fails;
            self.cfs
                .change(|tree, stamp| {
                    let target = format!("/etc/pve/{}/{}", tree.path(to.0), to.1).replace("//", "/");
                    if failing_targets.contains(&target) {
                        return Err(nix::errno::Errno::ENOENT);
                    }
                    tree.rename(from, to, stamp)
                })
                .map_err(errno)
        });
        reply_with!(reply, result, _done => reply.ok());
    }

    fn link(&self, _: &Request, _: INodeNo, _: INodeNo, _: &OsStr, reply: ReplyEntry) {
        reply.error(Errno::EPERM);
    }

    fn open(&self, _: &Request, ino: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let result = self.attr(ino, &self.cfs.view());
        // pmxcfs uses direct I/O, so shared writable mappings are impossible and every read reaches the file system.
        reply_with!(reply, result, _attr => reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO));
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        reply_with!(reply, self.bytes(ino), bytes => {
            let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
            let end = start.saturating_add(size as usize).min(bytes.len());
            reply.data(&bytes[start..end]);
        });
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        reply_with!(reply, self.write_at(ino, offset, data), written => reply.written(written));
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        reply.ok();
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(FileHandle(self.open_directory()), FopenFlags::empty());
    }

    fn readdir(&self, _: &Request, ino: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        reply_with!(reply, self.read_directory(ino, handle.0, offset as usize), entries => {
            for ((inode, kind, name), next_offset) in entries.into_iter().zip(offset + 1..) {
                if reply.add(INodeNo(inode), next_offset, kind, name) {
                    break;
                }
            }
            reply.ok();
        });
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.close_directory(handle.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let state = self.cfs.view();
        let files = state.tree.entries().count() as u64;
        let used: u64 =
            state.tree.entries().filter_map(|entry| entry.data.as_ref()).map(|data| data.len() as u64).sum();
        let free = 32768 - used.div_ceil(4096);
        reply.statfs(32768, free, free, 262_144, 262_144 - files, 4096, 256, 4096);
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        _: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        reply_with!(reply, self.create_entry(parent, name, false), attr => {
            reply.created(&TTL, &attr, Generation(0), FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
        });
    }
}
