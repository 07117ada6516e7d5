//! The files written when a node is prepared: /etc/hosts, the SSH host keys of all nodes, and the logrotate
//! configuration for the audit log.

use std::fmt::Write;

use formats::hosts_file::{self, NodeEntry};
use formats::inventory::DesiredNode;
use host::Node;

use super::{Change, Request};

const HOSTS: &str = "/etc/hosts";
/// The known-hosts file that this collection manages. Both sshd and ssh read it in addition to `ssh_known_hosts`, and
/// Proxmox VE never writes to it.
const KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts2";
const LOGROTATE: &str = "/etc/logrotate.d/sddc-pve";
/// Start of the Unicode private-use range to which bytes that are not valid UTF-8 are mapped.
const RAW_BYTE_BASE: u32 = 0xf700;

/// Returns the changes for the files that do not have the desired content.
pub(super) fn pending_changes(node: &Node, request: &Request, own_name: &str) -> anyhow::Result<Vec<Change>> {
    let mut desired = Vec::new();
    if request.manage_hosts {
        let text = read(node, HOSTS)?;
        desired.push((
            HOSTS,
            hosts_file::with_nodes(&text, &request.cluster_name, own_name, &hosts_entries(request)),
        ));
    }
    // Write the keys only if all nodes were reached. Otherwise, keys would disappear and reappear from one run to the
    // next.
    if request.host_keys && request.nodes.iter().all(|node| node.facts().is_some()) {
        desired.push((KNOWN_HOSTS, known_hosts(&request.nodes)));
    }
    if let Some(months) = request.audit_keep {
        desired.push((LOGROTATE, logrotate(months)));
    }
    let mut changes = Vec::new();
    for (path, after) in desired {
        let before = read(node, path)?;
        if before != after {
            changes.push(Change { path: path.to_owned(), before, after });
        }
    }
    Ok(changes)
}

/// Reads a file in any encoding. Each byte that is not valid UTF-8 is mapped to a private-use character, which
/// [`encode`] maps back.
pub(super) fn read(node: &Node, path: &str) -> anyhow::Result<String> {
    let bytes = node.read_bytes(path)?.unwrap_or_default();
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(
            chunk.invalid().iter().filter_map(|byte| char::from_u32(RAW_BYTE_BASE + u32::from(*byte))),
        );
    }
    Ok(text)
}

/// Converts text returned by [`read`] back to bytes.
pub(super) fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for character in text.chars() {
        match u32::from(character).checked_sub(RAW_BYTE_BASE).and_then(|byte| u8::try_from(byte).ok()) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

fn hosts_entries(request: &Request) -> Vec<NodeEntry> {
    let to_entry = |node: &DesiredNode| NodeEntry {
        name: node.name.clone(),
        address: node.address.clone(),
        other_addresses: node
            .facts()
            .map(|facts| facts.addresses.iter().map(|assigned| assigned.address.clone()).collect())
            .unwrap_or_default(),
    };
    request.nodes.iter().map(to_entry).collect()
}

fn known_hosts(nodes: &[DesiredNode]) -> String {
    let mut text = "# Written by the role sddc.pve.node_prepare.\n".to_owned();
    let mut nodes: Vec<&DesiredNode> = nodes.iter().collect();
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

/// Returns the logrotate configuration. Rotated files are numbered rather than dated and the newest one stays
/// uncompressed, because `pve audit verify` follows the chain across all files.
fn logrotate(months: u32) -> String {
    format!(
        "# Written by sddc.pve. Numbers, not dates, and the newest unpacked: `pve audit verify` follows the chain over all files.\n\
         /var/log/pve-cluster-audit.jsonl {{\n    monthly\n    rotate {months}\n    nodateext\n    compress\n    delaycompress\n    \
         missingok\n    notifempty\n    create 0600 root root\n}}\n"
    )
}
