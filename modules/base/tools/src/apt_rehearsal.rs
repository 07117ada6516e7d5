//! apt with other sources and lists of its own, to see what it would do before anything of the node changes.

use std::time::Duration;

use anyhow::Context;
use host::{FileMode, Node};

use super::apt::{self, Change};

/// On a disk: the lists of Debian take 200 MB.
const DIR: &str = "/var/cache/apt/rehearsal";

/// A rehearsal. Its files go with it.
pub struct Rehearsal<'a> {
    node: &'a Node,
}

impl<'a> Rehearsal<'a> {
    /// One without any source.
    pub fn begin(node: &'a Node) -> anyhow::Result<Self> {
        node.remove_tree(DIR).with_context(|| format!("cannot remove {DIR:?}"))?;
        for part in ["sources", "lists/partial", "keys"] {
            node.create_public_dir(&format!("{DIR}/{part}"))?;
        }
        Ok(Self { node })
    }

    /// Where a key that is not installed yet may lie.
    pub fn key(&self, name: &str) -> String {
        format!("{DIR}/keys/{name}")
    }

    /// Adds a file of sources, as it would be at `path`.
    pub fn add(&self, path: &str, text: &[u8]) -> anyhow::Result<()> {
        // /etc/apt/sources.list may have a namesake in the directory.
        let name = if path == apt::LIST { "0.main.list" } else { path.rsplit('/').next().unwrap_or(path) };
        // An address may have a password.
        self.node.write(&format!("{DIR}/sources/{name}"), text, FileMode::Private).map(drop)
    }

    /// Reads the lists. A source that can't be read is an error.
    pub fn refresh(&self, limit: Duration) -> anyhow::Result<()> {
        self.run(&["update", "--error-on=any"], limit).map(drop)
    }

    /// What a command of apt-get, such as `["dist-upgrade"]`, would change.
    pub fn simulate(&self, command: &[&str], limit: Duration) -> anyhow::Result<Vec<Change>> {
        Ok(apt::parse(&self.run(&[&["--simulate"], command].concat(), limit)?))
    }

    fn run(&self, command: &[&str], limit: Duration) -> anyhow::Result<String> {
        let settings = [
            "Dir::Etc::sourcelist=/dev/null".to_owned(),
            format!("Dir::Etc::sourceparts={DIR}/sources"),
            format!("Dir::State::lists={DIR}/lists"),
            format!("Dir::Cache={DIR}"),
            "Acquire::Languages=none".to_owned(),
        ];
        let options = settings.iter().flat_map(|setting| ["--option", setting]);
        let args: Vec<&str> = options.chain(command.iter().copied()).collect();
        Ok(apt::quietly(self.node, &args, limit)?.stdout)
    }
}

impl Drop for Rehearsal<'_> {
    fn drop(&mut self) {
        // What can't be removed now is a cache, and the next rehearsal reports it.
        self.node.remove_tree(DIR).ok();
    }
}
