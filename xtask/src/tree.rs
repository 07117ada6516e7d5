//! Describes a desired directory tree, compares it with the file system, and installs it in one step.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

/// An entry of a tree. Directories are implied by the paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// A copy of a file, with its mode.
    File {
        /// The file to copy.
        source: PathBuf,
        /// Permission bits.
        mode: u32,
    },
    /// A world-readable file with this content.
    Text(String),
    /// A symbolic link with this target.
    Link(PathBuf),
}

/// Maps paths, relative to the tree's root, to their entries.
#[derive(Debug, Default)]
pub struct Tree {
    entries: BTreeMap<PathBuf, Entry>,
}

impl Tree {
    /// Adds an entry, replacing any existing entry at that path.
    pub fn put(&mut self, destination: impl Into<PathBuf>, entry: Entry) {
        self.entries.insert(destination.into(), entry);
    }

    /// Adds a copy of a file. The copy is world-readable, and executable if the source is.
    pub fn put_file(&mut self, destination: impl Into<PathBuf>, source: &Path) -> Result<()> {
        let metadata = fs::metadata(source).with_context(|| format!("can't read {}", source.display()))?;
        let mode = if metadata.mode() & 0o100 != 0 { 0o755 } else { 0o644 };
        self.put(destination, Entry::File { source: source.to_owned(), mode });
        Ok(())
    }

    /// Adds everything below a directory, except the caches of interpreters and editors.
    pub fn put_directory(&mut self, destination: &Path, source: &Path) -> Result<()> {
        for path in list(source)? {
            let relative = path.strip_prefix(source).expect("list returns paths below its argument");
            if is_cache(relative) {
                continue;
            }
            if path.is_symlink() {
                self.put(destination.join(relative), Entry::Link(fs::read_link(&path)?))
            } else {
                self.put_file(destination.join(relative), &path)?
            }
        }
        Ok(())
    }

    /// Returns the paths of all entries.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.entries.keys().map(PathBuf::as_path)
    }

    /// Returns whether a directory contains exactly this tree, ignoring the caches of interpreters and linters.
    pub fn matches(&self, root: &Path) -> bool {
        let Ok(actual) = list(root) else { return false };
        let actual =
            actual.iter().filter_map(|path| path.strip_prefix(root).ok()).filter(|path| !is_cache(path));
        actual.eq(self.paths())
            && self.entries.iter().all(|(destination, entry)| entry.matches(&root.join(destination)))
    }

    /// Writes the tree next to `root` and then swaps it in, so that readers never see a partially written tree.
    pub fn install(&self, root: &Path) -> Result<()> {
        let sibling = |suffix: &str| {
            let mut name = root.file_name().unwrap_or_default().to_owned();
            name.push(suffix);
            root.with_file_name(name)
        };
        let (new, old) = (sibling(".new"), sibling(".old"));
        // Two tests that run side by side may both find the tree outdated.
        let parent = root.parent().with_context(|| format!("{} has no parent directory", root.display()))?;
        fs::create_dir_all(parent).with_context(|| format!("can't create {}", parent.display()))?;
        let lock = fs::File::open(parent).with_context(|| format!("can't open {}", parent.display()))?;
        lock.lock().with_context(|| format!("can't lock {}", parent.display()))?;
        remove(&new)?;
        for (destination, entry) in &self.entries {
            entry.write(&new.join(destination))?;
        }
        remove(&old)?;
        if root.exists() {
            fs::rename(root, &old).with_context(|| format!("can't move {} aside", root.display()))?;
        }
        fs::rename(&new, root).with_context(|| format!("can't move the new tree to {}", root.display()))?;
        remove(&old)
    }
}

impl Entry {
    fn matches(&self, path: &Path) -> bool {
        match self {
            Entry::Text(text) => {
                fs::symlink_metadata(path)
                    .is_ok_and(|actual| actual.is_file() && actual.mode() & 0o777 == 0o644)
                    && fs::read(path).is_ok_and(|actual| actual == text.as_bytes())
            }
            Entry::Link(target) => fs::read_link(path).is_ok_and(|actual| actual == *target),
            Entry::File { source, mode } => {
                let Ok(actual) = fs::symlink_metadata(path) else { return false };
                actual.is_file()
                    && actual.mode() & 0o777 == *mode
                    && fs::metadata(source).is_ok_and(|source| source.len() == actual.len())
                    && matches!((fs::read(source), fs::read(path)), (Ok(a), Ok(b)) if a == b)
            }
        }
    }

    fn write(&self, path: &Path) -> Result<()> {
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).with_context(|| format!("can't create {}", parent.display()))?;
        }
        match self {
            Entry::Text(text) => {
                fs::write(path, text).with_context(|| format!("can't write {}", path.display()))?;
                Ok(fs::set_permissions(path, fs::Permissions::from_mode(0o644))?)
            }
            Entry::Link(target) => {
                symlink(target, path).with_context(|| format!("can't create the link {}", path.display()))
            }
            Entry::File { source, mode } => {
                fs::copy(source, path).with_context(|| format!("can't copy {}", source.display()))?;
                Ok(fs::set_permissions(path, fs::Permissions::from_mode(*mode))?)
            }
        }
    }
}

/// Returns all files and links below a directory, sorted by path.
pub fn list(root: &Path) -> Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    let mut pending = vec![root.to_owned()];
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(&dir).with_context(|| format!("can't list {}", dir.display()))? {
            let entry = entry?;
            if entry.file_type()?.is_dir() { pending.push(entry.path()) } else { paths.push(entry.path()) }
        }
    }
    paths.sort();
    Ok(paths)
}

fn is_cache(path: &Path) -> bool {
    let names = [".ansible", "__pycache__", ".ruff_cache", ".mypy_cache", ".pytest_cache", ".gitkeep"];
    path.iter().any(|component| names.iter().any(|name| component == *name))
        || path.extension().is_some_and(|extension| extension == "pyc")
}

/// Removes a directory recursively if it exists.
pub fn remove(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            bail!("can't remove {}: {error}", path.display())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(dir: &Path) -> Tree {
        fs::create_dir_all(dir.join("in/__pycache__")).unwrap();
        fs::write(dir.join("in/a.txt"), "a").unwrap();
        fs::write(dir.join("in/__pycache__/a.pyc"), "cache").unwrap();
        let mut tree = Tree::default();
        tree.put_directory(Path::new("x"), &dir.join("in")).unwrap();
        tree.put("x/link", Entry::Link("a.txt".into()));
        tree.put("x/text", Entry::Text("t".into()));
        tree
    }

    #[test]
    fn an_installed_tree_matches_until_anything_changes() {
        let dir = tempfile::tempdir().unwrap();
        let tree = sample(dir.path());
        let root = dir.path().join("out");
        assert!(!tree.matches(&root));
        tree.install(&root).unwrap();
        assert!(tree.matches(&root));
        assert!(!root.join("x/__pycache__").exists());
        assert_eq!(fs::read_to_string(root.join("x/link")).unwrap(), "a");
        fs::write(root.join("x/text"), "other").unwrap();
        assert!(!tree.matches(&root), "changed text");
        tree.install(&root).unwrap();

        fs::write(root.join("x/a.txt"), "b").unwrap();
        assert!(!tree.matches(&root), "changed content");
        tree.install(&root).unwrap();
        fs::write(root.join("x/extra"), "").unwrap();
        assert!(!tree.matches(&root), "extra file");
        tree.install(&root).unwrap();
        assert!(tree.matches(&root), "the whole tree is replaced");
        fs::set_permissions(root.join("x/a.txt"), fs::Permissions::from_mode(0o755)).unwrap();
        assert!(!tree.matches(&root), "changed mode");
    }
}
