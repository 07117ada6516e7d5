//! A dry run of apt with separate sources and package lists, which shows what apt would do without changing the node.

use std::time::Duration;

use anyhow::Context;
use host::{FileMode, Node};

use super::apt::{self, Change};

/// The working directory. It is on disk because Debian's package lists take 200 MB.
const DIR: &str = "/var/cache/apt/rehearsal";

/// A temporary apt environment. Its files are removed when it is dropped.
pub struct DryRun<'a> {
    node: &'a Node,
}

impl<'a> DryRun<'a> {
    /// Creates an environment without any sources.
    pub fn begin(node: &'a Node) -> anyhow::Result<Self> {
        node.remove_tree(DIR).with_context(|| format!("cannot remove {DIR:?}"))?;
        for subdirectory in ["sources", "lists/partial", "keys"] {
            node.create_public_dir(&format!("{DIR}/{subdirectory}"))?;
        }
        Ok(Self { node })
    }

    /// Returns the path at which to store a signing key that is not installed yet.
    pub fn key_path(&self, name: &str) -> String {
        format!("{DIR}/keys/{name}")
    }

    /// Adds a source file. `path` is the location that the file would have on the node.
    pub fn add_source_file(&self, path: &str, text: &[u8]) -> anyhow::Result<()> {
        // The sources directory may contain a file that is also called sources.list.
        let name =
            if path == apt::SOURCES_LIST { "0.main.list" } else { path.rsplit('/').next().unwrap_or(path) };
        // The file is private because a URI may contain a password.
        self.node.write(&format!("{DIR}/sources/{name}"), text, FileMode::Private).map(drop)
    }

    /// Downloads the package lists. An unreachable source is an error.
    pub fn refresh(&self, timeout: Duration) -> anyhow::Result<()> {
        self.run(&["update", "--error-on=any"], timeout).map(drop)
    }

    /// Returns the changes that an apt-get command, such as `["dist-upgrade"]`, would make.
    pub fn simulate(&self, command: &[&str], timeout: Duration) -> anyhow::Result<Vec<Change>> {
        Ok(apt::parse(&self.run(&[&["--simulate"], command].concat(), timeout)?))
    }

    fn run(&self, command: &[&str], timeout: Duration) -> anyhow::Result<String> {
        let settings = [
            "Dir::Etc::sourcelist=/dev/null".to_owned(),
            format!("Dir::Etc::sourceparts={DIR}/sources"),
            format!("Dir::State::lists={DIR}/lists"),
            format!("Dir::Cache={DIR}"),
            "Acquire::Languages=none".to_owned(),
        ];
        let options = settings.iter().flat_map(|setting| ["--option", setting]);
        let args: Vec<&str> = options.chain(command.iter().copied()).collect();
        Ok(apt::run_checked(self.node, &args, timeout)?.stdout)
    }
}

impl Drop for DryRun<'_> {
    fn drop(&mut self) {
        // If the removal fails, only a cache is left behind, and the next dry run reports the error.
        self.node.remove_tree(DIR).ok();
    }
}
