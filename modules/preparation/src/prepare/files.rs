//! Files that preparing a node writes: /etc/hosts, the host keys of all nodes, the rotation of the audit trail.

use std::fmt::Write;

use formats::hosts_file::{self, Named};
use formats::inventory::WantedNode;
use host::Node;

use super::{Change, Request};

const HOSTS: &str = "/etc/hosts";
/// sshd and ssh read it beside `ssh_known_hosts`, and PVE never writes it.
const KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts2";
const LOGROTATE: &str = "/etc/logrotate.d/sddc-pve";
/// Where bytes that are no UTF-8 stand among the characters.
const FOREIGN: u32 = 0xf700;

/// Those whose content is another one.
pub(super) fn differing(node: &Node, request: &Request, own: &str) -> anyhow::Result<Vec<Change>> {
    let mut wanted = Vec::new();
    if request.names {
        let text = read(node, HOSTS)?;
        wanted.push((HOSTS, hosts_file::name_nodes(&text, &request.cluster_name, own, &named(request))));
    }
    // All keys or none: a file without the keys of those that were not reached would come and go.
    if request.host_keys && request.nodes.iter().all(|node| node.facts().is_some()) {
        wanted.push((KNOWN_HOSTS, known_hosts(&request.nodes)));
    }
    if let Some(keep) = request.audit_keep {
        wanted.push((LOGROTATE, logrotate(keep)));
    }
    let mut changes = Vec::new();
    for (path, after) in wanted {
        let before = read(node, path)?;
        if before != after {
            changes.push(Change { path: path.to_owned(), before, after });
        }
    }
    Ok(changes)
}

/// A text in whatever encoding: a byte that is no UTF-8 becomes a character of a private range, which [`encode`] makes the byte
/// again.
pub(super) fn read(node: &Node, path: &str) -> anyhow::Result<String> {
    let bytes = node.read_bytes(path)?.unwrap_or_default();
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().filter_map(|byte| char::from_u32(FOREIGN + u32::from(*byte))));
    }
    Ok(text)
}

/// The bytes of a text that was read so.
pub(super) fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for letter in text.chars() {
        match u32::from(letter).checked_sub(FOREIGN).and_then(|byte| u8::try_from(byte).ok()) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(letter.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

fn named(request: &Request) -> Vec<Named> {
    let node = |node: &WantedNode| Named {
        name: node.name.clone(),
        address: node.address.clone(),
        others: node
            .facts()
            .map(|facts| facts.addresses.iter().map(|own| own.address.clone()).collect())
            .unwrap_or_default(),
    };
    request.nodes.iter().map(node).collect()
}

fn known_hosts(nodes: &[WantedNode]) -> String {
    let mut text = "# Written by the role sddc.pve.node_prepare.\n".to_owned();
    let mut nodes: Vec<&WantedNode> = nodes.iter().collect();
    nodes.sort_by_key(|node| node.name.clone());
    for node in nodes {
        let mut names = vec![node.name.clone()];
        for address in [node.address.clone()].into_iter().chain(node.addresses().into_values()) {
            if !names.contains(&address) {
                names.push(address);
            }
        }
        let mut keys = node.facts().map(|facts| facts.host_keys.clone()).unwrap_or_default();
        keys.sort_by_key(|key| key.algorithm.clone());
        for key in keys {
            let _ = writeln!(text, "{} {} {}", names.join(","), key.algorithm, key.key);
        }
    }
    text
}

/// Numbers, not dates, and the newest unpacked: `pve audit verify` follows the chain over all files.
fn logrotate(keep: u32) -> String {
    format!(
        "# Written by sddc.pve. Numbers, not dates, and the newest unpacked: `pve audit verify` follows the chain over all files.\n\
         /var/log/pve-cluster-audit.jsonl {{\n    monthly\n    rotate {keep}\n    nodateext\n    compress\n    delaycompress\n    \
         missingok\n    notifempty\n    create 0600 root root\n}}\n"
    )
}
