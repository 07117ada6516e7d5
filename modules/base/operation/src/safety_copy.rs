//! Safety copies of directories that an operation is about to remove. They are tarballs that only root can read.
//! Because they contain private keys, only the newest few of each kind are kept. This module does not interpret their
//! contents.

use anyhow::{Context, ensure};
use host::{Cmd, Node};

use crate::Run;

/// The number of copies kept of each kind. Proxmox VE keeps the same number of backups of the pmxcfs database.
pub const MAX_COPIES: usize = 10;
const SUFFIX: &str = ".gz";
const PARTIAL: &str = ".partial";

/// Saves a copy of `directory` in `destination`, named after the operation, and returns its path. An existing copy is
/// kept, because after a crash the directory may already be partly removed.
pub fn create(run: &Run<'_>, destination: &str, directory: &str) -> anyhow::Result<String> {
    let node = run.node;
    let path = path(run, destination);
    if node.exists(&path) {
        return Ok(path);
    }
    node.create_private_dir(destination)?;
    remove_partial(node, destination)?;
    let partial = format!("{path}{PARTIAL}");
    // Create the file first, because tar keeps the mode of an existing file.
    node.write(&partial, b"", host::FileMode::Private)?;
    let args =
        ["--create", "--gzip", "--file", &partial, "--directory", "/", directory.trim_start_matches('/')];
    let output = node.run(&Cmd::new("tar", args, run.deadline.remaining(node)))?;
    // Exit code 1 means that a file changed while it was being read, which is normal for the logs of pmxcfs.
    let is_created =
        matches!(output.code, Some(0 | 1)) && node.files().metadata(&partial).is_ok_and(|file| file.len > 0);
    if !is_created {
        // Report the error from tar, not a cleanup error with the same cause.
        let _ = remove_partial(node, destination);
    }
    ensure!(is_created, "cannot save a copy of {directory:?}, so nothing was removed: {}", output.tail());
    // tar does not sync the copy, and the caller is about to remove the original.
    node.sync(&partial)?;
    node.files().rename(&partial, &path).with_context(|| format!("cannot write {path:?}"))?;
    prune(node, destination, "", SUFFIX)?;
    Ok(path)
}

/// Returns the path at which this operation's copy is stored.
pub fn path(run: &Run<'_>, destination: &str) -> String {
    format!("{destination}/{}.tar{SUFFIX}", run.id())
}

/// Removes the partial copies left by killed operations, since they contain keys too. This is safe because only one
/// operation runs at a time.
pub fn remove_partial(node: &Node, destination: &str) -> anyhow::Result<()> {
    for name in node.list(destination)?.iter().filter(|name| name.ends_with(PARTIAL)) {
        node.remove(&format!("{destination}/{name}"))?;
    }
    Ok(())
}

/// Removes all but the newest of the files in `destination` that have the given prefix and suffix. The names must sort
/// chronologically.
pub fn prune(node: &Node, destination: &str, prefix: &str, suffix: &str) -> anyhow::Result<()> {
    let mut names = node.list(destination)?;
    names.retain(|name| name.starts_with(prefix) && name.ends_with(suffix));
    for name in &names[..names.len().saturating_sub(MAX_COPIES)] {
        node.remove(&format!("{destination}/{name}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn pruning_keeps_the_newest_copies_and_unrelated_files() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        for second in 10..25 {
            fake.write(&format!("/var/backup/config-17000000{second}.sql.gz"), "x");
        }
        for unrelated in
            ["/var/backup/README", "/var/backup/another.gz", "/var/backup/config-1.sql.gz.partial"]
        {
            fake.write(unrelated, "x");
        }
        prune(&node, "/var/backup", "config-", SUFFIX).unwrap();
        let remaining = node.list("/var/backup").unwrap();
        assert_eq!(remaining.len(), MAX_COPIES + 3, "{remaining:?}");
        assert!(remaining.contains(&"config-1700000015.sql.gz".to_owned()), "{remaining:?}");
        assert!(!remaining.contains(&"config-1700000014.sql.gz".to_owned()), "{remaining:?}");
        prune(&node, "/nowhere", "", SUFFIX).unwrap();
    }
}
