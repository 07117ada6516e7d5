//! Finds the datasets that a member is still receiving. If the sender loses power, the receiver waits for hours, and then
//! rolls the dataset back to its last snapshot, even if a guest is using it (PVE/Storage/ZFSPoolPlugin.pm, `volume_import`).

use std::collections::BTreeMap;

use anyhow::ensure;
use host::Node;
use tools::member_ssh;

use super::TOOL_TIMEOUT;

/// The ID of the `zfs recv` process of each dataset.
pub(super) type Transfers = BTreeMap<String, u32>;

pub(super) fn on_member(node: &Node, member: &str) -> anyhow::Result<Transfers> {
    let output = member_ssh::run_on(node, member, &["ps", "-eww", "-o", "pid=,args="], TOOL_TIMEOUT)?;
    ensure!(output.is_success(), "cannot list the processes on {member}: {}", output.tail());
    Ok(parse(&output.stdout))
}

fn parse(text: &str) -> Transfers {
    let transfer = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let is_receiver =
            words.windows(2).any(|pair| pair[0].rsplit('/').next() == Some("zfs") && pair[1] == "recv");
        Some(((*words.last()?).to_owned(), words[0].parse().ok()?)).filter(|_| is_receiver)
    };
    text.lines().filter_map(transfer).collect()
}
