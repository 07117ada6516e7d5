//! Reads /etc/network/interfaces, and the files that it sources. Proxmox VE neither reads nor changes those.

use anyhow::Context;
use formats::interfaces::Interfaces;
use host::Node;

/// A file's text, and what it says; empty where there is no such file.
pub fn read(node: &Node, path: &str) -> anyhow::Result<(String, Interfaces)> {
    let text = node.read(path)?.unwrap_or_default();
    let file = Interfaces::parse(&text).with_context(|| format!("cannot read {path}"))?;
    Ok((text, file))
}

/// Path and content of each file that `main` sources. A name may have one `*`.
pub fn sourced(node: &Node, main: &Interfaces) -> anyhow::Result<Vec<(String, Interfaces)>> {
    let mut found = Vec::new();
    for pattern in main.sources() {
        let pattern = if pattern.starts_with('/') { pattern } else { format!("/etc/network/{pattern}") };
        let (folder, pattern) = pattern.rsplit_once('/').unwrap_or_default();
        let fits = |name: &String| match pattern.split_once('*') {
            Some((start, end)) => name.starts_with(start) && name.ends_with(end) && !name.starts_with('.'),
            None => name == pattern,
        };
        for name in node.list(folder)?.into_iter().filter(fits) {
            let path = format!("{folder}/{name}");
            if node.path(&path).is_file() {
                found.push((path.clone(), read(node, &path)?.1));
            }
        }
    }
    Ok(found)
}
