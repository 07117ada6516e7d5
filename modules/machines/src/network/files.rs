//! Reads /etc/network/interfaces and the files that it sources. Proxmox VE neither reads nor changes the sourced files.

use std::collections::VecDeque;

use anyhow::Context;
use formats::interfaces::{FILE, Interfaces};
use host::Node;

/// A backup of the interfaces file from before the last confirmed change.
pub const BACKUP: &str = "/etc/network/interfaces.before-sddc-pve";

/// Returns a file's text and its parsed content. Both are empty if the file does not exist.
pub fn read(node: &Node, path: &str) -> anyhow::Result<(String, Interfaces)> {
    let text = node.read(path)?.unwrap_or_default();
    let file = Interfaces::parse(&text).with_context(|| format!("cannot parse {path}"))?;
    Ok((text, file))
}

/// Parses `text` together with all files that it sources, giving the interfaces as ifupdown2 sees them.
pub fn parse_with_sourced(node: &Node, text: &str) -> anyhow::Result<Interfaces> {
    let mut combined = text.to_owned();
    for (path, _) in sourced(node, &Interfaces::parse(text)?)? {
        // The `source` line terminates the last stanza of the preceding file.
        combined += &format!("\nsource {path}\n{}", read(node, &path)?.0);
    }
    Interfaces::parse(&combined)
}

/// Returns the path and content of each file that `main` sources, directly or indirectly. A file name pattern may
/// contain one `*`.
pub fn sourced(node: &Node, main: &Interfaces) -> anyhow::Result<Vec<(String, Interfaces)>> {
    let mut files: Vec<(String, Interfaces)> = Vec::new();
    let mut patterns = VecDeque::from(main.sources());
    while let Some(pattern) = patterns.pop_front() {
        let pattern = if pattern.starts_with('/') { pattern } else { format!("/etc/network/{pattern}") };
        let (directory, pattern) = pattern.rsplit_once('/').unwrap_or_default();
        let is_match = |name: &String| match pattern.split_once('*') {
            Some((prefix, suffix)) => {
                name.starts_with(prefix) && name.ends_with(suffix) && !name.starts_with('.')
            }
            None => name == pattern,
        };
        for name in node.list(directory)?.into_iter().filter(is_match) {
            let path = format!("{directory}/{name}");
            let is_known = path == FILE || files.iter().any(|(seen_path, _)| *seen_path == path);
            if !is_known && node.files().is_file(&path) {
                let (_, file) = read(node, &path)?;
                patterns.extend(file.sources());
                files.push((path, file));
            }
        }
    }
    Ok(files)
}
