//! Files of a node: lenient reads, atomic writes. pmxcfs refuses chmod, chown and links, so nothing here
//! asks for them below /etc/pve.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use anyhow::Context;

use super::Node;

/// Permission bits of a file that is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileMode {
    /// 0600: root only.
    Private,
    /// 0400: root only, as corosync's authkey.
    PrivateReadOnly,
    /// 0644.
    Public,
    /// 0755: a program.
    Program,
}

impl FileMode {
    fn bits(self) -> u32 {
        match self {
            Self::Private => 0o600,
            Self::PrivateReadOnly => 0o400,
            Self::Public => 0o644,
            Self::Program => 0o755,
        }
    }
}

/// The longest text that is read; a file that holds more is not what its name says.
const TEXT_LIMIT: u64 = 32 << 20;

/// More than a file of pmxcfs usually has, and what one request to it brings.
const ONE_READ: usize = 128 << 10;

/// What one request brings at least: 32 pages, of which the first is partial where the buffer is not aligned.
const ONE_REQUEST: usize = ONE_READ - 4096;

/// How often a longer file of pmxcfs is read again, at most, until it is the same twice.
const REREADS: usize = 10;

/// Whether a write changed the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replaced {
    /// The content was there already.
    Same,
    /// It is new or other content.
    Changed,
}

/// What EIO of pmxcfs means, and what helps.
pub(crate) const BROKEN_PMXCFS: &str = "pmxcfs could not write its database and changes nothing until it is restarted: check \
                                        that /var/lib/pve-cluster has free space, then run \"systemctl restart pve-cluster\"";

/// Why nothing can be written there. pmxcfs refuses every change after a write of its own database that failed, until it
/// is started again (pve-cluster `src/pmxcfs/memdb.c`, `memdb->errors`).
pub fn unwritten(error: io::Error, path: &str) -> anyhow::Error {
    let is_broken = path.starts_with("/etc/pve/") && error.raw_os_error() == Some(nix::libc::EIO);
    let error = anyhow::Error::from(error);
    if is_broken { error.context(BROKEN_PMXCFS) } else { error }
}

/// What a file holds, up to a limit. A long file of pmxcfs takes several requests, between which it may change: a `.vmlist` that
/// has moved by one line is valid JSON that lacks a guest (pve-cluster `src/pmxcfs/cfs-plug-func.c`, `cfs_plug_func_read`).
fn contents(file: &Path, path: &str, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = read_once(file, path, limit)?;
    if !path.starts_with("/etc/pve/") || bytes.len() < ONE_REQUEST {
        return Ok(bytes);
    }
    for _ in 0..REREADS {
        let before = std::mem::replace(&mut bytes, read_once(file, path, limit)?);
        if before == bytes {
            return Ok(bytes);
        }
    }
    Err(io::Error::other("it keeps changing while it is read: run this again"))
}

/// pmxcfs answers each read from what there is at that moment: a second one, from
/// where a shorter file ended, brings the tail of a newer, longer one. So its files are taken by one read (pve-cluster
/// `src/pmxcfs/pmxcfs.c`, `cfs_fuse_read`).
fn read_once(file: &Path, path: &str, limit: u64) -> io::Result<Vec<u8>> {
    let mut file = fs::File::open(file)?;
    let mut bytes = Vec::new();
    if path.starts_with("/etc/pve/") {
        // Not `resize`, which an unoptimised build does byte by byte.
        bytes = vec![0; ONE_READ];
        let count = loop {
            match file.read(&mut bytes) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => break read?,
            }
        };
        bytes.truncate(count);
        if count < ONE_READ {
            return Ok(bytes);
        }
    }
    file.take(limit - bytes.len() as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

impl Node {
    /// The content of a text file, `None` when there is none.
    pub fn read(&self, path: &str) -> anyhow::Result<Option<String>> {
        // One byte more tells a longer file from one of just this length; a device or pipe has no length to ask for.
        match contents(&self.path(path), path, TEXT_LIMIT + 1) {
            Ok(bytes) if bytes.len() as u64 > TEXT_LIMIT => {
                anyhow::bail!("cannot read {path:?}: it is longer than {} MiB", TEXT_LIMIT >> 20)
            }
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(error) if is_absent(&error) => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {path:?}")),
        }
    }

    /// The content of a file, `None` when there is none.
    pub fn read_bytes(&self, path: &str) -> anyhow::Result<Option<Vec<u8>>> {
        match contents(&self.path(path), path, u64::MAX) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if is_absent(&error) => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {path:?}")),
        }
    }

    /// Whether nobody but root can read or change a file: owned as the root directory is, and closed to all others.
    pub fn is_private(&self, path: &str) -> anyhow::Result<bool> {
        let look = |path: &Path| fs::metadata(path).with_context(|| format!("cannot access {path:?}"));
        let (file, root) = (look(&self.path(path))?, look(&self.root)?);
        Ok(file.uid() == root.uid() && file.mode() & 0o077 == 0)
    }

    /// Whether something stands there, a dangling link included.
    pub fn exists(&self, path: &str) -> bool {
        fs::symlink_metadata(self.path(path)).is_ok()
    }

    /// What a path stands for when every link is followed; `None` when there is no such thing.
    pub fn resolved(&self, path: &str) -> Option<String> {
        let (root, target) =
            (fs::canonicalize(self.path("/")).ok()?, fs::canonicalize(self.path(path)).ok()?);
        Some(format!("/{}", target.strip_prefix(root).ok()?.display()))
    }

    /// Names in a directory, sorted; none when there is no such directory.
    pub fn list(&self, path: &str) -> anyhow::Result<Vec<String>> {
        let entries = match fs::read_dir(self.path(path)) {
            Ok(entries) => entries,
            Err(error) if is_absent(&error) => return Ok(Vec::new()),
            Err(error) => return Err(error).with_context(|| format!("cannot list {path:?}")),
        };
        let mut names = Vec::new();
        for entry in entries {
            let entry = entry.with_context(|| format!("cannot list {path:?}"))?;
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    /// Replaces a file as a whole: temporary file beside it, fsync, rename, fsync of the directory.
    pub fn write(&self, path: &str, content: &[u8], mode: FileMode) -> anyhow::Result<Replaced> {
        self.ensure_mounted(path)?;
        let target = self.path(path);
        let same_mode =
            fs::metadata(&target).is_ok_and(|meta| meta.permissions().mode() & 0o7777 == mode.bits());
        if same_mode && self.read_bytes(path)?.as_deref() == Some(content) {
            return Ok(Replaced::Same);
        }
        let bits = mode.bits();
        replace(&target, content, bits, |file| set_mode(file, bits))
            .map_err(|error| unwritten(error, path))
            .with_context(|| format!("cannot write {path:?}"))?;
        Ok(Replaced::Changed)
    }

    /// Replaces a file that is not ours alone: it keeps its owner and mode. A new one is public.
    pub fn rewrite(&self, path: &str, content: &[u8]) -> anyhow::Result<Replaced> {
        self.write_like(path, content, path)
    }

    /// Writes a file with the owner and mode of another one, where that exists.
    pub fn write_like(&self, path: &str, content: &[u8], model: &str) -> anyhow::Result<Replaced> {
        let model = match fs::metadata(self.path(model)) {
            Ok(model) => model,
            Err(error) if is_absent(&error) => return self.write(path, content, FileMode::Public),
            Err(error) => return Err(error).with_context(|| format!("cannot access {model:?}")),
        };
        self.ensure_mounted(path)?;
        let rights = |meta: &fs::Metadata| (meta.uid(), meta.gid(), meta.mode() & 0o7777);
        let (target, (owner, group, bits)) = (self.path(path), rights(&model));
        let is_alike = fs::metadata(&target).is_ok_and(|meta| rights(&meta) == rights(&model));
        if is_alike && self.read_bytes(path)?.as_deref() == Some(content) {
            return Ok(Replaced::Same);
        }
        let settle = |file: &fs::File| {
            let new = file.metadata()?;
            if (new.uid(), new.gid()) != (owner, group) {
                fchown(file, Some(owner), Some(group))?;
            }
            set_mode(file, bits)
        };
        replace(&target, content, 0o600, settle)
            .map_err(|error| unwritten(error, path))
            .with_context(|| format!("cannot write {path:?}"))?;
        Ok(Replaced::Changed)
    }

    /// pmxcfs starts over an empty folder only: what was written while it is down would keep the node out of its cluster.
    fn ensure_mounted(&self, path: &str) -> anyhow::Result<()> {
        let is_below = Path::new(path).starts_with(CLUSTER) && path != CLUSTER;
        anyhow::ensure!(
            !is_below || self.is_pmxcfs_mounted(),
            "{CLUSTER} is not mounted, as pve-cluster does not run: {path:?} is not written"
        );
        Ok(())
    }

    /// Creates a directory and its parents, root only where it creates them.
    pub fn create_private_dir(&self, path: &str) -> anyhow::Result<()> {
        use std::os::unix::fs::DirBuilderExt;
        self.ensure_mounted(path)?;
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.path(path))
            .map_err(|error| unwritten(error, path))
            .with_context(|| format!("cannot create directory {path:?}"))
    }

    /// Creates a directory and its parents, for everyone to read where it creates them.
    pub fn create_public_dir(&self, path: &str) -> anyhow::Result<()> {
        use std::os::unix::fs::DirBuilderExt;
        self.ensure_mounted(path)?;
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o755)
            .create(self.path(path))
            .map_err(|error| unwritten(error, path))
            .with_context(|| format!("cannot create directory {path:?}"))
    }

    /// Removes a file or link; returns whether there was one.
    pub fn remove(&self, path: &str) -> anyhow::Result<bool> {
        match fs::remove_file(self.path(path)) {
            Ok(()) => Ok(true),
            Err(error) if is_absent(&error) => Ok(false),
            Err(error) => Err(unwritten(error, path)).with_context(|| format!("cannot remove {path:?}")),
        }
    }

    /// Removes a directory with all that is in it, or a file or link; returns whether there was one. What could not be removed is for
    /// the caller to say.
    pub fn remove_tree(&self, path: &str) -> io::Result<bool> {
        let place = self.path(path);
        let removed = match fs::symlink_metadata(&place) {
            Ok(found) if found.is_dir() => fs::remove_dir_all(&place),
            Ok(_) => fs::remove_file(&place),
            Err(error) => Err(error),
        };
        match removed {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The same as [`Self::remove`] for a file that holds a secret, with the copies of it that writes which were cut off have left.
    pub fn remove_wholly(&self, path: &str) -> anyhow::Result<bool> {
        self.remove_drafts(path)?;
        self.remove(path)
    }

    /// Removes what writes of a file that were cut off have left beside it.
    pub fn remove_drafts(&self, path: &str) -> anyhow::Result<()> {
        let (dir, name) = path.rsplit_once('/').unwrap_or_default();
        for other in self.list(dir)?.iter().filter(|other| other.starts_with(&draft(name))) {
            self.remove(&format!("{dir}/{other}"))?;
        }
        Ok(())
    }
}

/// The cluster's file system.
const CLUSTER: &str = "/etc/pve";

/// How the next content of a file is called until it is in place; some random letters follow.
fn draft(name: &str) -> String {
    format!(".{name}.sddc.")
}

/// A path through something that is no directory, or below a stopped pmxcfs mount, holds nothing to read.
fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Replaces a file as a whole, also when the power fails. `settle` gives the new one its owner and mode while it is empty.
pub fn replace(
    target: &Path,
    content: &[u8],
    mode: u32,
    settle: impl FnOnce(&fs::File) -> io::Result<()>,
) -> io::Result<()> {
    let dir = target.parent().unwrap_or(Path::new("/"));
    let name = target.file_name().unwrap_or_default().to_string_lossy();
    // Opened and written by the standard library: errors of tempfile's own calls lack the number that shows a broken pmxcfs.
    let mut file = tempfile::Builder::new()
        .prefix(&draft(&name))
        .make_in(dir, |path| OpenOptions::new().write(true).create_new(true).mode(mode).open(path))?;
    settle(file.as_file())?;
    file.as_file_mut().write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(target).map_err(|failed| failed.error)?;
    // pmxcfs knows no fsync of directories (EINVAL or ENOSYS); everywhere else it makes the rename durable.
    match fs::File::open(dir).and_then(|dir| dir.sync_all()) {
        Err(error) if !matches!(error.raw_os_error(), Some(22 | 38 | 95)) => Err(error),
        _ => Ok(()),
    }
}

/// The umask may have taken bits away; pmxcfs fixes modes itself and refuses others with EPERM.
fn set_mode(file: &fs::File, mode: u32) -> io::Result<()> {
    match file.set_permissions(fs::Permissions::from_mode(mode)) {
        Err(error) if error.kind() != io::ErrorKind::PermissionDenied => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RealHost;

    fn node() -> (tempfile::TempDir, Node) {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::new(Box::new(RealHost::default()), dir.path().to_owned());
        (dir, node)
    }

    #[test]
    fn a_file_that_is_rewritten_keeps_its_owner_and_mode() {
        let (_dir, node) = node();
        let rights =
            |path| fs::metadata(node.path(path)).map(|meta| (meta.gid(), meta.mode() & 0o777)).unwrap();
        node.rewrite("/own.list", b"first").unwrap();
        assert_eq!(rights("/own.list").1, 0o644);
        fs::set_permissions(node.path("/own.list"), fs::Permissions::from_mode(0o640)).unwrap();
        // Only root may give a file to any group.
        let group = if rights("/own.list").0 == 0 { 42 } else { rights("/own.list").0 };
        std::os::unix::fs::chown(node.path("/own.list"), None, Some(group)).unwrap();
        assert_eq!(node.rewrite("/own.list", b"first").unwrap(), Replaced::Same);
        assert_eq!(node.rewrite("/own.list", b"second").unwrap(), Replaced::Changed);
        node.write_like("/own.list.old", b"first", "/own.list").unwrap();
        assert_eq!([rights("/own.list"), rights("/own.list.old")], [(group, 0o640); 2]);
    }

    #[test]
    fn nothing_is_written_where_the_clusters_file_system_is_to_be_mounted() {
        let (_dir, node) = node();
        fs::create_dir_all(node.path("/etc/pve")).unwrap();
        let refusal = node.create_private_dir("/etc/pve/priv/lock").unwrap_err().to_string();
        assert!(refusal.contains("pve-cluster does not run"), "{refusal}");
        assert!(node.write("/etc/pve/storage.cfg", b"", FileMode::Public).is_err());
        assert!(node.list("/etc/pve").unwrap().is_empty());
        fs::write(node.path("/etc/pve/.members"), "{}").unwrap();
        node.create_private_dir("/etc/pve/priv/lock").unwrap();
    }

    #[test]
    fn a_second_write_of_the_same_content_changes_nothing() {
        let (_dir, node) = node();
        assert_eq!(node.write("/key", b"x", FileMode::PrivateReadOnly).unwrap(), Replaced::Changed);
        assert_eq!(node.write("/key", b"x", FileMode::PrivateReadOnly).unwrap(), Replaced::Same);
        assert_eq!(node.write("/key", b"x", FileMode::Private).unwrap(), Replaced::Changed);
        assert_eq!(node.list("/").unwrap(), ["key"]);
        assert_eq!(fs::metadata(node.path("/key")).unwrap().permissions().mode() & 0o7777, 0o600);
    }

    #[test]
    fn what_is_absent_reads_as_none() {
        let (_dir, node) = node();
        assert_eq!(node.read("/etc/pve/corosync.conf").unwrap(), None);
        assert!(node.list("/etc/pve/nodes").unwrap().is_empty());
        assert!(!node.remove("/etc/corosync/authkey").unwrap());
    }

    /// A pipe that stays open stands for a file that has grown: whoever reads on gets (here: waits for) what came later.
    #[test]
    fn a_file_of_pmxcfs_is_of_one_moment() {
        let (_dir, node) = node();
        fs::create_dir_all(node.path("/etc/pve")).unwrap();
        let path = node.path("/etc/pve/.members");
        nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let (read, content) = std::sync::mpsc::channel();
        std::thread::spawn(move || read.send(node.read("/etc/pve/.members").unwrap()));
        let mut pipe = OpenOptions::new().write(true).open(&path).unwrap();
        pipe.write_all(b"{}").unwrap();
        let content = content.recv_timeout(std::time::Duration::from_secs(120));
        assert_eq!(content.unwrap().as_deref(), Some("{}"));
    }

    #[test]
    fn a_long_file_of_pmxcfs_counts_only_if_it_reads_the_same_twice() {
        let read = |file: &str| contents(Path::new(file), "/etc/pve/.vmlist", 2 * ONE_READ as u64);
        assert_eq!(read("/dev/zero").unwrap().len(), 2 * ONE_READ);
        assert!(read("/dev/urandom").is_err());
    }

    #[test]
    fn a_pmxcfs_that_changes_nothing_any_more_is_distinguished_from_another_disk_error() {
        let of = |path| unwritten(io::Error::from_raw_os_error(nix::libc::EIO), path);
        let text = format!("{:#}", of("/etc/pve/priv/lock/a"));
        assert!(text.contains("\"systemctl restart pve-cluster\"") && text.contains("os error 5"), "{text}");
        assert!(!format!("{:#}", of("/etc/corosync/authkey")).contains("pmxcfs"));
        let other = unwritten(io::Error::from_raw_os_error(nix::libc::EACCES), "/etc/pve/a");
        assert!(!format!("{other:#}").contains("pmxcfs"));
    }

    #[test]
    fn a_file_without_end_is_refused_and_not_held() {
        let (_dir, node) = node();
        let file = fs::File::create(node.path("/corosync.conf")).unwrap();
        file.set_len(100 << 20).unwrap();
        let error = node.read("/corosync.conf").unwrap_err().to_string();
        assert_eq!(error, "cannot read \"/corosync.conf\": it is longer than 32 MiB");
        fs::write(node.path("/corosync.conf"), [0xff, b'x']).unwrap();
        assert_eq!(node.read("/corosync.conf").unwrap().as_deref(), Some("\u{fffd}x"));
    }

    #[test]
    fn a_secret_goes_with_what_a_write_that_was_cut_off_left_of_it() {
        let (_dir, node) = node();
        for name in ["key", ".key.sddc.1", ".key.sddc.22", ".key2.sddc.1", "key.sddc"] {
            fs::write(node.path(&format!("/{name}")), b"x").unwrap();
        }
        assert!(node.remove_wholly("/key").unwrap());
        assert_eq!(node.list("/").unwrap(), [".key2.sddc.1", "key.sddc"]);
        assert!(!node.remove_wholly("/key").unwrap());
        assert!(!node.remove_wholly("/no/such/key").unwrap());
    }

    #[test]
    fn a_new_file_has_its_mode_before_its_content_and_a_name_by_which_it_is_found() {
        let (_dir, node) = node();
        replace(&node.path("/key"), b"secret", 0o640, |file| {
            assert_eq!((file.metadata()?.len(), file.metadata()?.mode() & 0o137), (0, 0));
            let names = node.list("/").unwrap();
            assert!(names.len() == 1 && names[0].starts_with(".key.sddc."), "{names:?}");
            set_mode(file, 0o600)
        })
        .unwrap();
        assert_eq!(node.list("/").unwrap(), ["key"]);
        assert_eq!(fs::metadata(node.path("/key")).unwrap().mode() & 0o7777, 0o600);
    }

    /// By the number a pmxcfs that changes nothing any more is known.
    #[test]
    fn an_error_keeps_the_number_that_the_system_gave_it() {
        let (_dir, node) = node();
        let number = |result: io::Result<()>| result.unwrap_err().raw_os_error();
        fs::create_dir_all(node.path("/busy/x")).unwrap();
        let write = |path: &str, content: &[u8]| replace(&node.path(path), content, 0o600, |_| Ok(()));
        assert_eq!(number(write("/none/key", b"x")), Some(nix::libc::ENOENT));
        assert_eq!(number(write("/busy", b"x")), Some(nix::libc::EISDIR));
    }

    #[test]
    fn a_failed_write_leaves_no_temporary_file_and_names_the_path() {
        let (_dir, node) = node();
        fs::create_dir_all(node.path("/etc/corosync.conf/busy")).unwrap();
        let error = node.write("/etc/corosync.conf", b"x", FileMode::Public).unwrap_err();
        assert_eq!(error.to_string(), "cannot write \"/etc/corosync.conf\"");
        assert_eq!(node.list("/etc").unwrap(), ["corosync.conf"]);
    }
}
