//! Lists the files in /etc/pve, and finds what they mention.

use formats::encoding;
use formats::etc_pve::{self, Kind, Mention, ROOT, Subject};
use host::Node;

/// Returns the paths of all files that pmxcfs stores, apart from locks.
pub fn files(node: &Node) -> anyhow::Result<Vec<String>> {
    let (mut files, mut directories) = (Vec::new(), vec![ROOT.to_owned()]);
    while let Some(directory) = directories.pop() {
        for path in node.pmxcfs().list(&directory)?.iter().map(|name| format!("{directory}/{name}")) {
            match etc_pve::kind(&path) {
                Some(Kind::Generated | Kind::Lock) => {}
                // These must be files. There can be thousands, and each query goes through FUSE.
                Some(Kind::GuestConfig | Kind::Identity | Kind::Certificate) => files.push(path),
                _ if node.files().is_dir(&path) => directories.push(path),
                _ => files.push(path),
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the values of these subjects in a file.
pub fn mentions(node: &Node, path: &str, subjects: &[Subject]) -> anyhow::Result<Vec<Mention>> {
    if !etc_pve::can_mention(path, subjects) {
        return Ok(Vec::new());
    }
    let text = encoding::decode(&node.pmxcfs().read_bytes(path)?.unwrap_or_default());
    Ok(etc_pve::mentions(path, &text, subjects))
}
