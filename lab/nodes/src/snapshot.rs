//! A reproducible listing of the files that a change must not touch: /etc (including /etc/pve, but not the dot files of
//! pmxcfs) and /root/.ssh. Each path has one line with its type, mode, owner, and SHA-256 hash or link target.

use std::collections::BTreeMap;

use anyhow::{Result, bail};

use super::engine;
use super::layout::Node;

const LIST_SCRIPT: &str = r"export LC_ALL=C
find /etc /root/.ssh -path '/etc/pve/.*' -prune -o -printf '%y %m %u:%g\t%p\t%l\n'
echo
find /etc /root/.ssh -path '/etc/pve/.*' -prune -o -type f -print0 | xargs -0 -r sha256sum";

/// Number of attempts, because files may disappear while they are being listed.
const MAX_ATTEMPTS: usize = 5;

/// Returns the file listing of a node.
pub fn take(node: Node) -> Result<String> {
    let mut last_error = String::new();
    for _ in 0..MAX_ATTEMPTS {
        let output = engine::exec(&node.container(), &["sh", "-c", LIST_SCRIPT], 300)?;
        if output.status.success() {
            return merge(&String::from_utf8_lossy(&output.stdout));
        }
        last_error = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    }
    bail!("can't list the files on {node}: {last_error}")
}

fn merge(listing: &str) -> Result<String> {
    let Some((entries, sums)) = listing.split_once("\n\n") else { bail!("the file listing is empty") };
    let sums: BTreeMap<&str, &str> =
        sums.lines().filter_map(|line| line.split_once("  ").map(|(sum, path)| (path, sum))).collect();
    let mut lines = BTreeMap::new();
    for entry in entries.lines() {
        let mut fields = entry.split('\t');
        let (Some(metadata), Some(path), Some(target)) = (fields.next(), fields.next(), fields.next()) else {
            bail!("can't parse this entry of the file listing: {entry:?}");
        };
        let content = match sums.get(path) {
            Some(sum) => format!(" {sum}"),
            None if !target.is_empty() => format!(" -> {target}"),
            None => String::new(),
        };
        lines.insert(path, format!("{path} {metadata}{content}\n"));
    }
    Ok(lines.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_sorted_by_path_and_show_the_hash_or_link_target() {
        let listing = "d 755 root:root\t/etc\t\nl 777 root:root\t/etc/b\t/tmp\nf 644 root:root\t/etc/a\t\n\n\
                      00ff  /etc/a\n";
        assert_eq!(
            merge(listing).unwrap(),
            "/etc d 755 root:root\n/etc/a f 644 root:root 00ff\n/etc/b l 777 root:root -> /tmp\n"
        );
    }
}
