//! `pvesm status`: the storages that are active on this node, and their capacity. The call takes a second, or longer if
//! a storage server is unreachable.

use std::collections::BTreeMap;
use std::time::Duration;

use formats::capacity::StorageSpace;
use host::{Cmd, Node};

/// Returns the total and free space of each active storage.
pub fn active(node: &Node, timeout: Duration) -> anyhow::Result<BTreeMap<String, StorageSpace>> {
    Ok(parse(&node.run_ok(&Cmd::new("pvesm", ["status"], timeout))?.stdout))
}

/// Parses the table, whose sizes are in KiB (PVE/CLI/pvesm.pm, `print_status`).
fn parse(text: &str) -> BTreeMap<String, StorageSpace> {
    let parse_row = |line: &str| {
        let [id, _, "active", total, _, free, _] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let mebibytes = |column: &str| column.parse::<u64>().ok().map(|kib| kib >> 10);
        Some((id.to_owned(), StorageSpace { total: mebibytes(total)?, free: mebibytes(free)? }))
    };
    text.lines().filter_map(parse_row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inactive_storage_is_omitted() {
        let text = "Name         Type     Status     Total (KiB)      Used (KiB) Available (KiB)        %\n\
                    local         dir     active       264212084        23553160        71732728    8.91%\n\
                    tank          dir   inactive               0               0               0    0.00%\n";
        assert_eq!(parse(text), [("local".to_owned(), StorageSpace { total: 258_019, free: 70_051 })].into());
    }
}
