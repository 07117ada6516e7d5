//! Reads /etc/network/interfaces, and the files that it sources. Proxmox VE neither reads nor changes those.

use std::collections::VecDeque;

use anyhow::Context;
use formats::interfaces::{FILE, Interfaces};
use host::Node;

/// The file as it was before the last change that stayed.
pub const FORMER: &str = "/etc/network/interfaces.before-sddc-pve";

/// A file's text, and what it says; empty where there is no such file.
pub fn read(node: &Node, path: &str) -> anyhow::Result<(String, Interfaces)> {
    let text = node.read(path)?.unwrap_or_default();
    let file = Interfaces::parse(&text).with_context(|| format!("cannot read {path}"))?;
    Ok((text, file))
}

/// The interfaces of a file and of all that it sources, as ifupdown2 sees them.
pub fn whole(node: &Node, text: &str) -> anyhow::Result<Interfaces> {
    let mut all = text.to_owned();
    for (path, _) in sourced(node, &Interfaces::parse(text)?)? {
        // The line ends the last stanza of the file before.
        all += &format!("\nsource {path}\n{}", read(node, &path)?.0);
    }
    Interfaces::parse(&all)
}

/// Path and content of each file that `main` sources, also through another one. A name may have one `*`.
pub fn sourced(node: &Node, main: &Interfaces) -> anyhow::Result<Vec<(String, Interfaces)>> {
    let mut found: Vec<(String, Interfaces)> = Vec::new();
    let mut patterns = VecDeque::from(main.sources());
    while let Some(pattern) = patterns.pop_front() {
        let pattern = if pattern.starts_with('/') { pattern } else { format!("/etc/network/{pattern}") };
        let (folder, pattern) = pattern.rsplit_once('/').unwrap_or_default();
        let fits = |name: &String| match pattern.split_once('*') {
            Some((start, end)) => name.starts_with(start) && name.ends_with(end) && !name.starts_with('.'),
            None => name == pattern,
        };
        for name in node.list(folder)?.into_iter().filter(fits) {
            let path = format!("{folder}/{name}");
            let is_known = path == FILE || found.iter().any(|(known, _)| *known == path);
            if !is_known && node.path(&path).is_file() {
                let (_, file) = read(node, &path)?;
                patterns.extend(file.sources());
                found.push((path, file));
            }
        }
    }
    Ok(found)
}
