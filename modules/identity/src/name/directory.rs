//! Moves a node's directory in /etc/pve to its new name. pmxcfs cannot rename a directory that has content, so the files
//! are moved one by one. Files that this code does not know move too.

use anyhow::{Context, ensure};
use formats::etc_pve::{self, Kind};
use host::Node;

use super::Rename;
use crate::edit;

pub fn path_of(name: &str) -> String {
    format!("/etc/pve/nodes/{name}")
}

/// Lists everything below a directory by its relative path, except the status that HA writes again under the new name. A
/// directory precedes its content, and ends with a slash.
fn entries(node: &Node, directory: &str) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for name in node.pmxcfs().list(directory)? {
        let path = format!("{directory}/{name}");
        if node.files().is_dir(&path) {
            found.push(format!("{name}/"));
            found.extend(entries(node, &path)?.iter().map(|entry| format!("{name}/{entry}")));
        } else if etc_pve::kind(&path) != Some(Kind::Status) {
            found.push(name);
        }
    }
    Ok(found)
}

/// Whether an entry is the configuration of a guest. pmxcfs allows only one such file for each guest ID.
fn is_guest(directory: &str, entry: &str) -> bool {
    etc_pve::kind(&format!("{directory}/{entry}")) == Some(Kind::GuestConfig)
}

impl Rename {
    /// Copies everything but the guests, so that the node has its certificate and settings under either name.
    pub(super) fn copy_settings(&self, node: &Node) -> anyhow::Result<()> {
        let (old, new) = (path_of(&self.from), path_of(&self.to));
        node.create_public_dir(&new)?;
        for entry in entries(node, &old)?.iter().filter(|entry| !is_guest(&old, entry)) {
            match entry.strip_suffix('/') {
                Some(directory) => node.create_public_dir(&format!("{new}/{directory}"))?,
                None => {
                    let Some(content) = node.pmxcfs().read_bytes(&format!("{old}/{entry}"))? else {
                        continue;
                    };
                    edit::write_shared(node, &format!("{new}/{entry}"), &content)?;
                }
            }
        }
        Ok(())
    }

    /// Moves the guests, and any other file that the new directory lacks. Returns the number of guests.
    pub(super) fn move_guests(&self, node: &Node) -> anyhow::Result<usize> {
        let (old, new, mut count) = (path_of(&self.from), path_of(&self.to), 0);
        node.create_public_dir(&new)?;
        for entry in entries(node, &old)? {
            let (source, target) = (format!("{old}/{entry}"), format!("{new}/{entry}"));
            if let Some(directory) = target.strip_suffix('/') {
                node.create_public_dir(directory)?;
            } else if !node.pmxcfs().exists(&target)? {
                node.files()
                    .rename(&source, &target)
                    .with_context(|| format!("cannot move {source} to {target}"))?;
                count += usize::from(is_guest(&old, &entry));
            }
        }
        Ok(count)
    }
}

/// Removes the directory of a name, which must have no guests.
pub fn remove(node: &Node, name: &str) -> anyhow::Result<()> {
    let path = path_of(name);
    let guests: Vec<_> = entries(node, &path)?.into_iter().filter(|entry| is_guest(&path, entry)).collect();
    ensure!(guests.is_empty(), "{path} still has guests ({}): run this again", guests.join(", "));
    node.remove_tree(&path).with_context(|| format!("cannot remove {path}"))?;
    node.remove(&format!("{}/{name}", host::paths::NONCES)).map(drop)
}
