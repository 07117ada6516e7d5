//! Snapshots of the files and directories that an operation is about to change. Restoring a snapshot brings back
//! content, mode and owner, and removes anything that did not exist before. This module does not interpret the files.

use std::path::PathBuf;

use anyhow::{Context, bail};
use host::{FileKind, FileMode, FileSystem, Node};
use serde::{Deserialize, Serialize};

/// The directory that holds the snapshots.
pub const DIR: &str = "/var/lib/sddc-pve/snapshots";

/// A restorable copy of a set of paths.
pub struct Snapshot<'a> {
    node: &'a Node,
    dir: String,
    manifest: Manifest,
}

#[derive(Default, Deserialize, Serialize)]
struct Manifest {
    /// The requested paths. Anything below them that is not in `entries` did not exist.
    roots: Vec<String>,
    entries: Vec<Entry>,
}

#[derive(Deserialize, Serialize)]
struct Entry {
    path: String,
    mode: u32,
    uid: u32,
    gid: u32,
    content: Content,
}

#[derive(Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Content {
    Directory,
    /// A regular file, with the name of its copy in the snapshot.
    File(String),
    /// A symbolic link, with its target.
    Link(PathBuf),
}

impl<'a> Snapshot<'a> {
    /// Creates an empty snapshot, replacing any snapshot with the same name.
    pub fn begin(node: &'a Node, name: &str) -> anyhow::Result<Self> {
        let dir = format!("{DIR}/{name}");
        discard(node, name)?;
        node.create_private_dir(&dir)?;
        let snapshot = Self { node, dir, manifest: Manifest::default() };
        snapshot.save()?;
        Ok(snapshot)
    }

    /// Opens a snapshot. Returns `None` if it does not exist, which means that nothing was changed yet or everything
    /// has been rolled back.
    pub fn open(node: &'a Node, name: &str) -> anyhow::Result<Option<Self>> {
        if name.is_empty() {
            return Ok(None);
        }
        let dir = format!("{DIR}/{name}");
        let Some(text) = node.read(&format!("{dir}/manifest.json"))? else {
            // A snapshot whose removal was interrupted may still contain keys.
            discard(node, name)?;
            return Ok(None);
        };
        let manifest =
            serde_json::from_str(&text).with_context(|| format!("cannot read snapshot {dir:?}"))?;
        Ok(Some(Self { node, dir, manifest }))
    }

    /// Whether `path` was added to the snapshot.
    pub fn contains(&self, path: &str) -> bool {
        self.manifest.roots.iter().any(|root| root == path)
    }

    /// Returns the saved content of a file in the snapshot.
    pub fn content(&self, path: &str) -> anyhow::Result<Option<zeroize::Zeroizing<Vec<u8>>>> {
        match self.manifest.entries.iter().find(|entry| entry.path == path).map(|entry| &entry.content) {
            Some(Content::File(name)) => {
                Ok(self.node.read_bytes(&format!("{}/{name}", self.dir))?.map(Into::into))
            }
            _ => Ok(None),
        }
    }

    /// Adds paths to the snapshot, recursively. A path that does not exist is recorded as absent.
    pub fn take(&mut self, paths: &[&str]) -> anyhow::Result<()> {
        for path in paths {
            self.take_tree(path).with_context(|| format!("cannot take a snapshot of {path:?}"))?;
            self.manifest.roots.push((*path).to_owned());
        }
        // Write the manifest last, so that everything it lists exists.
        self.save()
    }

    /// Restores paths to their saved state.
    pub fn restore(&self, paths: &[&str]) -> anyhow::Result<()> {
        for root in paths.iter().filter(|path| self.contains(path)) {
            self.restore_tree(root)
                .with_context(|| format!("cannot restore {root:?} from {:?}", self.dir))?;
        }
        Ok(())
    }

    fn save(&self) -> anyhow::Result<()> {
        let text = serde_json::to_vec(&self.manifest).context("cannot serialise the snapshot manifest")?;
        self.node.write(&format!("{}/manifest.json", self.dir), &text, FileMode::Private).map(|_| ())
    }

    fn take_tree(&mut self, path: &str) -> anyhow::Result<()> {
        let Ok(meta) = self.node.files().symlink_metadata(path) else { return Ok(()) };
        let content = if meta.kind == FileKind::Directory {
            Content::Directory
        } else if meta.kind == FileKind::Symlink {
            Content::Link(self.node.files().read_link(path)?)
        } else if meta.kind == FileKind::File {
            let name = format!("{:04}", self.manifest.entries.len());
            let bytes = zeroize::Zeroizing::new(self.node.files().read(path)?);
            self.node.write(&format!("{}/{name}", self.dir), &bytes, FileMode::Private)?;
            Content::File(name)
        } else {
            // Skip sockets and pipes. The programs that own them recreate them.
            return Ok(());
        };
        let is_directory = content == Content::Directory;
        let (mode, uid, gid) = (meta.mode, meta.uid, meta.gid);
        self.manifest.entries.push(Entry { path: path.to_owned(), mode, uid, gid, content });
        if is_directory {
            for name in self.node.list(path)? {
                self.take_tree(&format!("{path}/{name}"))?;
            }
        }
        Ok(())
    }

    fn restore_tree(&self, root: &str) -> anyhow::Result<()> {
        let prefix = format!("{root}/");
        let entries: Vec<&Entry> = self
            .manifest
            .entries
            .iter()
            .filter(|entry| entry.path == root || entry.path.starts_with(&prefix))
            .collect();
        self.remove_new_entries(root, &entries)?;
        for entry in entries {
            self.restore_entry(entry).with_context(|| format!("cannot restore {:?}", entry.path))?;
        }
        Ok(())
    }

    fn remove_new_entries(&self, path: &str, entries: &[&Entry]) -> anyhow::Result<()> {
        let Ok(meta) = self.node.files().symlink_metadata(path) else { return Ok(()) };
        let saved = entries.iter().find(|entry| entry.path == path);
        let is_same_kind = saved.is_some_and(|entry| match &entry.content {
            Content::Directory => meta.kind == FileKind::Directory,
            Content::File(_) => meta.kind == FileKind::File,
            Content::Link(_) => meta.kind == FileKind::Symlink,
        });
        match (meta.kind == FileKind::Directory, is_same_kind) {
            (true, true) => self
                .node
                .list(path)?
                .iter()
                .try_for_each(|name| self.remove_new_entries(&format!("{path}/{name}"), entries)),
            (true, false) => Ok(self.node.files().remove_dir_all(path)?),
            (false, false) => Ok(self.node.files().remove_file(path)?),
            (false, true) => Ok(()),
        }
    }

    fn restore_entry(&self, entry: &Entry) -> anyhow::Result<()> {
        let (files, path) = (self.node.files(), entry.path.as_str());
        match &entry.content {
            Content::Directory => files.create_dir_all(path, 0o777)?,
            Content::Link(link_target) => {
                if files.read_link(path).ok().as_ref() != Some(link_target) {
                    let _ = files.remove_file(path);
                    files.symlink(link_target, path)?;
                }
            }
            Content::File(name) => {
                let copy = format!("{}/{name}", self.dir);
                let Some(bytes) = self.node.read_bytes(&copy)? else { bail!("its copy {copy:?} is missing") };
                let bytes = zeroize::Zeroizing::new(bytes);
                if files.read(path).ok().as_deref() != Some(bytes.as_slice()) {
                    // Only root may access the file until its owner and mode are restored.
                    self.node.replace(path, &bytes, 0o600, |_| Ok(()))?;
                }
            }
        }
        set_owner_and_mode(files, entry)
    }
}

/// Removes a snapshot that is no longer needed, since it contains keys.
pub fn discard(node: &Node, name: &str) -> anyhow::Result<()> {
    let dir = format!("{DIR}/{name}");
    // The manifest goes first, so that an interruption leaves no snapshot that lacks some of its files.
    node.remove(&format!("{dir}/manifest.json"))?;
    node.remove_tree(&dir).map(drop).with_context(|| format!("cannot remove snapshot {dir:?}"))
}

fn set_owner_and_mode(files: &dyn FileSystem, entry: &Entry) -> anyhow::Result<()> {
    let meta = files.symlink_metadata(&entry.path)?;
    if (meta.uid, meta.gid) != (entry.uid, entry.gid) {
        files.set_owner(&entry.path, entry.uid, entry.gid)?;
    }
    // A symbolic link has no mode of its own. Set the mode after the owner, because chown clears the setuid bits.
    if meta.kind != FileKind::Symlink && files.metadata(&entry.path)?.mode != entry.mode {
        files.set_mode(&entry.path, entry.mode)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
    use std::path::Path;

    use fake::Fake;

    use super::*;

    fn listing(root: &Path) -> Vec<String> {
        let mut lines = Vec::new();
        let mut pending = vec![root.to_owned()];
        while let Some(path) = pending.pop() {
            let meta = fs::symlink_metadata(&path).unwrap();
            let content = if meta.is_symlink() {
                format!("-> {}", fs::read_link(&path).unwrap().display())
            } else if meta.is_file() {
                fs::read_to_string(&path).unwrap()
            } else {
                pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
                String::new()
            };
            let name = path.strip_prefix(root).unwrap().display().to_string();
            lines.push(format!("{name} {:o} {}:{} {content}", meta.mode(), meta.uid(), meta.gid()));
        }
        lines.sort();
        lines
    }

    #[test]
    fn restore_reproduces_the_files_exactly_and_removes_new_ones() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        fake.write("/root/.ssh/id_rsa", "private");
        fs::set_permissions(fake.path("/root/.ssh/id_rsa"), fs::Permissions::from_mode(0o600)).unwrap();
        fake.write("/root/.ssh/sub/deep", "deep");
        symlink("/etc/pve/priv/authorized_keys", fake.path("/root/.ssh/authorized_keys")).unwrap();
        let before = listing(&fake.path("/root/.ssh"));

        let mut snapshot = Snapshot::begin(&node, "1-join").unwrap();
        snapshot.take(&["/root/.ssh", "/etc/ssh/sshd_config.d/10-new.conf"]).unwrap();
        fs::remove_file(fake.path("/root/.ssh/authorized_keys")).unwrap();
        fake.write("/root/.ssh/authorized_keys", "now a file");
        fake.write("/root/.ssh/id_rsa", "another");
        fs::set_permissions(fake.path("/root/.ssh/id_rsa"), fs::Permissions::from_mode(0o644)).unwrap();
        fs::remove_dir_all(fake.path("/root/.ssh/sub")).unwrap();
        fake.write("/root/.ssh/sub", "now a file");
        fake.write("/root/.ssh/known_hosts/x", "new directory");
        fake.write("/etc/ssh/sshd_config.d/10-new.conf", "new");

        let snapshot = Snapshot::open(&node, "1-join").unwrap().unwrap();
        snapshot.restore(&["/root/.ssh", "/etc/ssh/sshd_config.d/10-new.conf", "/never/taken"]).unwrap();
        assert_eq!(listing(&fake.path("/root/.ssh")), before);
        assert!(!node.exists("/etc/ssh/sshd_config.d/10-new.conf"));
    }

    #[test]
    fn a_snapshot_is_root_only_and_can_be_discarded() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        fake.write("/etc/corosync/authkey", "secret");
        Snapshot::begin(&node, "2-join").unwrap().take(&["/etc/corosync"]).unwrap();
        let dir = fake.path("/var/lib/sddc-pve/snapshots/2-join");
        assert_eq!(fs::metadata(&dir).unwrap().mode() & 0o7777, 0o700);
        assert_eq!(fs::metadata(dir.join("0001")).unwrap().mode() & 0o7777, 0o600);
        discard(&node, "2-join").unwrap();
        assert!(Snapshot::open(&node, "2-join").unwrap().is_none());
    }

    #[test]
    fn a_partly_removed_snapshot_is_discarded_and_others_are_kept() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        fake.write(&format!("{DIR}/1-join/0003"), "a key");
        Snapshot::begin(&node, "2-join").unwrap();
        assert!(Snapshot::open(&node, "").unwrap().is_none());
        assert!(Snapshot::open(&node, "1-join").unwrap().is_none());
        assert_eq!(node.list(DIR).unwrap(), ["2-join"]);
    }
}
