//! File access on a node. Reads tolerate missing files, and writes are atomic. pmxcfs does not support chmod, chown or
//! links, so this module does not rely on them for files under /etc/pve.

use std::io::{self, Read, Write};
use std::path::Path;

use anyhow::Context;

use crate::read_back::is_pmxcfs_eio;
use crate::{Access, File, FileKind, FileSystem, Metadata, Node};

/// The permissions of a file to be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileMode {
    /// 0600: readable and writable only by root.
    Private,
    /// 0400: readable only by root, like corosync's authkey.
    PrivateReadOnly,
    /// 0644: readable by everyone.
    Public,
    /// 0755: executable by everyone.
    Executable,
}

impl FileMode {
    fn bits(self) -> u32 {
        match self {
            Self::Private => 0o600,
            Self::PrivateReadOnly => 0o400,
            Self::Public => 0o644,
            Self::Executable => 0o755,
        }
    }
}

/// Maximum size of a text file. None of the files that this collection reads is legitimately larger.
const MAX_TEXT_SIZE: u64 = 32 << 20;

/// Buffer size for reading from pmxcfs. It exceeds the usual file size, and is the most that a single request returns.
const PMXCFS_READ_SIZE: usize = 128 << 10;

/// The minimum number of bytes that a full-sized request to pmxcfs returns. A request covers 32 pages, and the first
/// page is partial if the buffer is not aligned.
const PMXCFS_MIN_REQUEST_SIZE: usize = PMXCFS_READ_SIZE - 4096;

/// Maximum number of times that a large pmxcfs file is reread to get two identical results in a row.
const MAX_REREADS: usize = 10;

/// Whether a write changed the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The file already had this content.
    Unchanged,
    /// The file was created or replaced.
    Changed,
}

/// Converts a write error, adding an explanation if it is an EIO from pmxcfs. After a failed write to its database,
/// pmxcfs rejects every change until it is restarted (pve-cluster `src/pmxcfs/memdb.c`, `memdb->errors`). Use
/// [`Node::read_back`] first, which rules out the other cause of EIO.
pub fn explain_write_error(error: io::Error, path: &str) -> anyhow::Error {
    let is_broken = is_pmxcfs_eio(&error, path);
    let error = anyhow::Error::from(error);
    if is_broken { error.context(crate::pmxcfs_group::PROBLEM) } else { error }
}

/// Reads up to `limit` bytes of a file. A large pmxcfs file takes several requests and may change between them, so it
/// is reread until two results match. For example, a `.vmlist` that has shifted by one line is valid JSON but lacks a
/// guest (pve-cluster `src/pmxcfs/cfs-plug-func.c`, `cfs_plug_func_read`).
fn read_consistently(files: &dyn FileSystem, path: &str, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = read_once(files, path, limit)?;
    if !path.starts_with("/etc/pve/") || bytes.len() < PMXCFS_MIN_REQUEST_SIZE {
        return Ok(bytes);
    }
    for _ in 0..MAX_REREADS {
        let previous = std::mem::replace(&mut bytes, read_once(files, path, limit)?);
        if previous == bytes {
            return Ok(bytes);
        }
    }
    Err(io::Error::other("the file keeps changing while it is being read: try again"))
}

/// Reads a file once, with a single `read` call if it is a pmxcfs file that fits. pmxcfs serves each read from the
/// current content, so a second read at the end of a short file could return the tail of a newer, longer version
/// (pve-cluster `src/pmxcfs/pmxcfs.c`, `cfs_fuse_read`).
fn read_once(files: &dyn FileSystem, path: &str, limit: u64) -> io::Result<Vec<u8>> {
    let mut file = files.open(path, Access::Read)?;
    let mut bytes = Vec::new();
    if path.starts_with("/etc/pve/") {
        // Avoid `resize`, which fills the buffer byte by byte in an unoptimised build.
        bytes = vec![0; PMXCFS_READ_SIZE];
        let count = loop {
            match file.read(&mut bytes) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => break result?,
            }
        };
        bytes.truncate(count);
        if count < PMXCFS_READ_SIZE {
            return Ok(bytes);
        }
    }
    file.take(limit - bytes.len() as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

impl Node {
    /// Returns the content of a text file, or `None` if it does not exist.
    pub fn read(&self, path: &str) -> anyhow::Result<Option<String>> {
        // Read one extra byte to detect a file that exceeds the limit. A device or pipe has no size that could be
        // queried.
        match read_consistently(self.files(), path, MAX_TEXT_SIZE + 1) {
            Ok(bytes) if bytes.len() as u64 > MAX_TEXT_SIZE => {
                anyhow::bail!("cannot read {path:?}: the file is larger than {} MiB", MAX_TEXT_SIZE >> 20)
            }
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(error) if is_absent(&error) => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {path:?}")),
        }
    }

    /// Returns the content of a file, or `None` if it does not exist.
    pub fn read_bytes(&self, path: &str) -> anyhow::Result<Option<Vec<u8>>> {
        match read_consistently(self.files(), path, u64::MAX) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if is_absent(&error) => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {path:?}")),
        }
    }

    /// Whether only root can access a file: it has the same owner as the root directory, and no permissions for group
    /// or others.
    pub fn is_private(&self, path: &str) -> anyhow::Result<bool> {
        let stat =
            |path: &str| self.files().metadata(path).with_context(|| format!("cannot access {path:?}"));
        let (file, root) = (stat(path)?, stat("/")?);
        Ok(file.uid == root.uid && file.mode & 0o077 == 0)
    }

    /// Whether the path exists. A dangling symbolic link counts as existing.
    pub fn exists(&self, path: &str) -> bool {
        self.files().symlink_metadata(path).is_ok()
    }

    /// Resolves all symbolic links in a path. Returns `None` if the target does not exist.
    pub fn canonicalize(&self, path: &str) -> Option<String> {
        self.files().canonicalize(path).ok()
    }

    /// Returns the sorted names of a directory's entries, or an empty list if the directory does not exist.
    pub fn list(&self, path: &str) -> anyhow::Result<Vec<String>> {
        let mut names = match self.files().read_dir(path) {
            Ok(names) => names,
            Err(error) if is_absent(&error) => return Ok(Vec::new()),
            Err(error) => return Err(error).with_context(|| format!("cannot list {path:?}")),
        };
        names.sort();
        Ok(names)
    }

    /// Replaces a file atomically: writes a temporary file in the same directory, syncs it, renames it, and syncs the
    /// directory.
    pub fn write(&self, path: &str, content: &[u8], mode: FileMode) -> anyhow::Result<WriteOutcome> {
        self.ensure_mounted(path)?;
        let same_mode = self.files().metadata(path).is_ok_and(|meta| meta.mode == mode.bits());
        if same_mode && self.read_bytes(path)?.as_deref() == Some(content) {
            return Ok(WriteOutcome::Unchanged);
        }
        let bits = mode.bits();
        self.replace(path, content, bits, |file| set_mode(file, bits))
            .map_err(|error| explain_write_error(error, path))
            .with_context(|| format!("cannot write {path:?}"))?;
        Ok(WriteOutcome::Changed)
    }

    /// Replaces a file that other software also uses, keeping its owner and mode. A new file is world-readable.
    pub fn rewrite(&self, path: &str, content: &[u8]) -> anyhow::Result<WriteOutcome> {
        self.write_like(path, content, path)
    }

    /// Writes a file with the same owner and mode as the file `reference`. If `reference` does not exist, the file is
    /// world-readable.
    pub fn write_like(&self, path: &str, content: &[u8], reference: &str) -> anyhow::Result<WriteOutcome> {
        let reference_meta = match self.files().metadata(reference) {
            Ok(meta) => meta,
            Err(error) if is_absent(&error) => return self.write(path, content, FileMode::Public),
            Err(error) => return Err(error).with_context(|| format!("cannot access {reference:?}")),
        };
        self.ensure_mounted(path)?;
        let attributes = |meta: Metadata| (meta.uid, meta.gid, meta.mode);
        let (owner, group, bits) = attributes(reference_meta);
        let has_same_attributes =
            self.files().metadata(path).is_ok_and(|meta| attributes(meta) == (owner, group, bits));
        if has_same_attributes && self.read_bytes(path)?.as_deref() == Some(content) {
            return Ok(WriteOutcome::Unchanged);
        }
        let set_attributes = |file: &dyn File| {
            let current = file.metadata()?;
            if (current.uid, current.gid) != (owner, group) {
                file.set_owner(owner, group)?;
            }
            set_mode(file, bits)
        };
        self.replace(path, content, 0o600, set_attributes)
            .map_err(|error| explain_write_error(error, path))
            .with_context(|| format!("cannot write {path:?}"))?;
        Ok(WriteOutcome::Changed)
    }

    /// Replaces a file atomically, even across a power failure. `set_attributes` sets the owner and mode of the new file
    /// while it is still empty.
    pub fn replace(
        &self,
        path: &str,
        content: &[u8],
        mode: u32,
        set_attributes: impl FnOnce(&dyn File) -> io::Result<()>,
    ) -> io::Result<()> {
        let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
        let (files, directory) = (self.files(), if directory.is_empty() { "/" } else { directory });
        let has_content = || match read_consistently(files, path, u64::MAX) {
            Err(error) if is_absent(&error) => Ok(false),
            bytes => Ok(bytes? == content),
        };
        let (temporary, mut file) = match files.create_temp(directory, &temp_file_prefix(name), mode) {
            Ok(created) => created,
            Err(error) => return self.read_back(path, Err(error), has_content),
        };
        let renamed = set_attributes(&*file)
            .and_then(|()| file.write_all(content))
            .and_then(|()| file.sync())
            .and_then(|()| files.rename(&temporary, path));
        if renamed.is_err() {
            let outcome = self.read_back(path, renamed, has_content);
            // Report the outcome of the write. A file that remains is removed by `remove_temp_files`.
            let _ = files.remove_file(&temporary);
            return outcome;
        }
        // Syncing the directory makes the rename durable. pmxcfs does not support this, and returns EINVAL or ENOSYS.
        match files.sync_dir(directory) {
            Err(error) if !matches!(error.raw_os_error(), Some(22 | 38 | 95)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Makes a file that another program has written survive a power failure. A missing file is skipped.
    pub fn sync(&self, path: &str) -> anyhow::Result<()> {
        match self.files().open(path, Access::Read) {
            Err(error) if is_absent(&error) => Ok(()),
            file => file.and_then(|file| file.sync()).with_context(|| format!("cannot sync {path:?}")),
        }
    }

    /// Refuses to write below /etc/pve while it is not mounted. pmxcfs can only be mounted on an empty directory, so a
    /// file written there would keep the node out of its cluster.
    fn ensure_mounted(&self, path: &str) -> anyhow::Result<()> {
        let is_below_mount_point = Path::new(path).starts_with(MOUNT_POINT) && path != MOUNT_POINT;
        anyhow::ensure!(
            !is_below_mount_point || self.is_pmxcfs_mounted(),
            "{MOUNT_POINT} is not mounted because pve-cluster is not running, so {path:?} was not written"
        );
        Ok(())
    }

    /// Creates a directory and its parents. Newly created directories are accessible only to root.
    pub fn create_private_dir(&self, path: &str) -> anyhow::Result<()> {
        self.create_dir_with_mode(path, 0o700)
    }

    /// Creates a directory and its parents. Newly created directories are world-readable.
    pub fn create_public_dir(&self, path: &str) -> anyhow::Result<()> {
        self.create_dir_with_mode(path, 0o755)
    }

    fn create_dir_with_mode(&self, path: &str, mode: u32) -> anyhow::Result<()> {
        self.ensure_mounted(path)?;
        self.read_back(path, self.files().create_dir_all(path, mode), || Ok(self.files().is_dir(path)))
            .map_err(|error| explain_write_error(error, path))
            .with_context(|| format!("cannot create directory {path:?}"))
    }

    /// Removes a file or link, and returns whether it existed.
    pub fn remove(&self, path: &str) -> anyhow::Result<bool> {
        match self.read_back(path, self.files().remove_file(path), || Ok(!self.exists(path))) {
            Ok(()) => Ok(true),
            Err(error) if is_absent(&error) => Ok(false),
            Err(error) => {
                Err(explain_write_error(error, path)).with_context(|| format!("cannot remove {path:?}"))
            }
        }
    }

    /// Removes a file on a local file system, and makes sure that it does not return after a power failure.
    pub fn remove_durably(&self, path: &str) -> anyhow::Result<()> {
        self.remove(path)?;
        let directory = Path::new(path).parent().and_then(Path::to_str).unwrap_or("/");
        self.files().sync_dir(directory).with_context(|| format!("cannot sync {directory:?}"))
    }

    /// Removes a directory recursively, or a file or link, and returns whether it existed. The caller adds the path to
    /// any error.
    pub fn remove_tree(&self, path: &str) -> io::Result<bool> {
        let removed = match self.files().symlink_metadata(path) {
            Ok(metadata) if metadata.kind == FileKind::Directory => self.files().remove_dir_all(path),
            Ok(_) => self.files().remove_file(path),
            Err(error) => Err(error),
        };
        match self.read_back(path, removed, || Ok(!self.exists(path))) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Like [`Self::remove`], but also removes the temporary copies left by interrupted writes. Use this for files that
    /// hold secrets.
    pub fn remove_with_temp_files(&self, path: &str) -> anyhow::Result<bool> {
        self.remove_temp_files(path)?;
        self.remove(path)
    }

    /// Removes the temporary files left next to a file by interrupted writes.
    pub fn remove_temp_files(&self, path: &str) -> anyhow::Result<()> {
        let (dir, name) = path.rsplit_once('/').unwrap_or_default();
        for entry in self.list(dir)?.iter().filter(|entry| entry.starts_with(&temp_file_prefix(name))) {
            self.remove(&format!("{dir}/{entry}"))?;
        }
        Ok(())
    }
}

/// The mount point of the cluster file system.
const MOUNT_POINT: &str = "/etc/pve";

/// The part of a name that marks a temporary file.
const TEMP_FILE_INFIX: &str = ".sddc.";

/// Returns the name prefix of the temporary file that is written before it replaces `name`. Random letters follow the
/// prefix.
fn temp_file_prefix(name: &str) -> String {
    format!(".{name}{TEMP_FILE_INFIX}")
}

/// Whether a directory entry is the temporary file of a write.
pub fn is_temp_file(name: &str) -> bool {
    name.starts_with('.') && name.contains(TEMP_FILE_INFIX)
}

/// Whether an error means that there is nothing to read, for example because a path component is not a directory or
/// pmxcfs is not mounted.
fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Sets the mode, since the umask may have cleared some bits. EPERM is ignored, because pmxcfs assigns modes itself and
/// rejects any others.
fn set_mode(file: &dyn File, mode: u32) -> io::Result<()> {
    match file.set_mode(mode) {
        Err(error) if error.kind() != io::ErrorKind::PermissionDenied => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, OpenOptions};
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    use super::*;
    use crate::RealHost;

    fn node() -> (tempfile::TempDir, Node) {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::new(RealHost::with_root(dir.path()));
        (dir, node)
    }

    #[test]
    fn a_rewritten_file_keeps_its_owner_and_mode() {
        let (_dir, node) = node();
        let attributes =
            |path| fs::metadata(node.path(path)).map(|meta| (meta.gid(), meta.mode() & 0o777)).unwrap();
        node.rewrite("/own.list", b"first").unwrap();
        assert_eq!(attributes("/own.list").1, 0o644);
        fs::set_permissions(node.path("/own.list"), fs::Permissions::from_mode(0o640)).unwrap();
        // Only root may assign a file to an arbitrary group.
        let group = if attributes("/own.list").0 == 0 { 42 } else { attributes("/own.list").0 };
        std::os::unix::fs::chown(node.path("/own.list"), None, Some(group)).unwrap();
        assert_eq!(node.rewrite("/own.list", b"first").unwrap(), WriteOutcome::Unchanged);
        assert_eq!(node.rewrite("/own.list", b"second").unwrap(), WriteOutcome::Changed);
        node.write_like("/own.list.old", b"first", "/own.list").unwrap();
        assert_eq!([attributes("/own.list"), attributes("/own.list.old")], [(group, 0o640); 2]);
    }

    #[test]
    fn nothing_is_written_below_etc_pve_while_it_is_not_mounted() {
        let (_dir, node) = node();
        fs::create_dir_all(node.path("/etc/pve")).unwrap();
        let error = node.create_private_dir("/etc/pve/priv/lock").unwrap_err().to_string();
        assert!(error.contains("pve-cluster is not running"), "{error}");
        assert!(node.write("/etc/pve/storage.cfg", b"", FileMode::Public).is_err());
        assert!(node.list("/etc/pve").unwrap().is_empty());
        fs::write(node.path("/etc/pve/.members"), "{}").unwrap();
        node.create_private_dir("/etc/pve/priv/lock").unwrap();
    }

    #[test]
    fn a_second_write_of_the_same_content_changes_nothing() {
        let (_dir, node) = node();
        assert_eq!(node.write("/key", b"x", FileMode::PrivateReadOnly).unwrap(), WriteOutcome::Changed);
        assert_eq!(node.write("/key", b"x", FileMode::PrivateReadOnly).unwrap(), WriteOutcome::Unchanged);
        assert_eq!(node.write("/key", b"x", FileMode::Private).unwrap(), WriteOutcome::Changed);
        assert_eq!(node.list("/").unwrap(), ["key"]);
        assert_eq!(fs::metadata(node.path("/key")).unwrap().permissions().mode() & 0o7777, 0o600);
    }

    #[test]
    fn missing_files_and_directories_are_not_errors() {
        let (_dir, node) = node();
        assert_eq!(node.read("/etc/pve/corosync.conf").unwrap(), None);
        assert!(node.list("/etc/pve/nodes").unwrap().is_empty());
        assert!(!node.remove("/etc/corosync/authkey").unwrap());
    }

    /// A pipe that stays open simulates a file that has grown. On a real file, a second read would return the new data.
    /// On the pipe, it would block.
    #[test]
    fn a_pmxcfs_file_is_read_with_a_single_call() {
        let (_dir, node) = node();
        fs::create_dir_all(node.path("/etc/pve")).unwrap();
        let path = node.path("/etc/pve/.members");
        nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let (sender, receiver) = std::sync::mpsc::channel();
        std::thread::spawn(move || sender.send(node.read("/etc/pve/.members").unwrap()));
        let mut pipe = OpenOptions::new().write(true).open(&path).unwrap();
        pipe.write_all(b"{}").unwrap();
        let content = receiver.recv_timeout(std::time::Duration::from_secs(120));
        assert_eq!(content.unwrap().as_deref(), Some("{}"));
    }

    #[test]
    fn a_large_pmxcfs_file_is_accepted_only_if_two_reads_match() {
        let read = |device: &str| {
            let (_dir, node) = node();
            fs::create_dir_all(node.path("/etc/pve")).unwrap();
            symlink(device, node.path("/etc/pve/.vmlist")).unwrap();
            read_consistently(node.files(), "/etc/pve/.vmlist", 2 * PMXCFS_READ_SIZE as u64)
        };
        assert_eq!(read("/dev/zero").unwrap().len(), 2 * PMXCFS_READ_SIZE);
        assert!(read("/dev/urandom").is_err());
    }

    #[test]
    fn eio_from_pmxcfs_is_distinguished_from_other_disk_errors() {
        let explain = |path| explain_write_error(io::Error::from_raw_os_error(nix::libc::EIO), path);
        let text = format!("{:#}", explain("/etc/pve/priv/lock/a"));
        assert!(text.contains("\"systemctl restart pve-cluster\"") && text.contains("os error 5"), "{text}");
        assert!(!format!("{:#}", explain("/etc/corosync/authkey")).contains("pmxcfs"));
        let permission_error =
            explain_write_error(io::Error::from_raw_os_error(nix::libc::EACCES), "/etc/pve/a");
        assert!(!format!("{permission_error:#}").contains("pmxcfs"));
    }

    #[test]
    fn an_oversized_file_is_rejected_and_invalid_utf8_is_replaced() {
        let (_dir, node) = node();
        let file = fs::File::create(node.path("/corosync.conf")).unwrap();
        file.set_len(100 << 20).unwrap();
        let error = node.read("/corosync.conf").unwrap_err().to_string();
        assert_eq!(error, "cannot read \"/corosync.conf\": the file is larger than 32 MiB");
        fs::write(node.path("/corosync.conf"), [0xff, b'x']).unwrap();
        assert_eq!(node.read("/corosync.conf").unwrap().as_deref(), Some("\u{fffd}x"));
    }

    #[test]
    fn a_secret_is_removed_with_the_temp_files_of_interrupted_writes() {
        let (_dir, node) = node();
        for name in ["key", ".key.sddc.1", ".key.sddc.22", ".key2.sddc.1", "key.sddc"] {
            fs::write(node.path(&format!("/{name}")), b"x").unwrap();
        }
        assert!(node.remove_with_temp_files("/key").unwrap());
        assert_eq!(node.list("/").unwrap(), [".key2.sddc.1", "key.sddc"]);
        assert!(!node.remove_with_temp_files("/key").unwrap());
        assert!(!node.remove_with_temp_files("/no/such/key").unwrap());
    }

    #[test]
    fn a_temp_file_has_a_known_prefix_and_gets_its_mode_before_its_content() {
        let (_dir, node) = node();
        node.replace("/key", b"secret", 0o640, |file| {
            assert_eq!((file.metadata()?.len, file.metadata()?.mode & 0o137), (0, 0));
            let names = node.list("/").unwrap();
            assert!(names.len() == 1 && names[0].starts_with(".key.sddc."), "{names:?}");
            set_mode(file, 0o600)
        })
        .unwrap();
        assert_eq!(node.list("/").unwrap(), ["key"]);
        assert_eq!(fs::metadata(node.path("/key")).unwrap().mode() & 0o7777, 0o600);
    }

    /// The errno is needed to recognise a pmxcfs that rejects all changes.
    #[test]
    fn a_write_error_keeps_its_errno() {
        let (_dir, node) = node();
        let errno = |result: io::Result<()>| result.unwrap_err().raw_os_error();
        fs::create_dir_all(node.path("/busy/x")).unwrap();
        let write = |path: &str, content: &[u8]| node.replace(path, content, 0o600, |_| Ok(()));
        assert_eq!(errno(write("/none/key", b"x")), Some(nix::libc::ENOENT));
        assert_eq!(errno(write("/busy", b"x")), Some(nix::libc::EISDIR));
    }

    #[test]
    fn a_failed_write_leaves_no_temp_file_and_reports_the_path() {
        let (_dir, node) = node();
        fs::create_dir_all(node.path("/etc/corosync.conf/busy")).unwrap();
        let error = node.write("/etc/corosync.conf", b"x", FileMode::Public).unwrap_err();
        assert_eq!(error.to_string(), "cannot write \"/etc/corosync.conf\"");
        assert_eq!(node.list("/etc").unwrap(), ["corosync.conf"]);
    }
}
