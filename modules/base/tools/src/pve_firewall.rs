//! The Proxmox VE firewall: checks whether it is enabled on this node and which rules it has loaded, and writes its
//! configuration.

use std::time::{Duration, UNIX_EPOCH};

use formats::encoding::{decode, encode};
use formats::firewall_file::{FirewallFile, Scope};
use host::{Cmd, FileMode, Node, RunError};

/// The file with the cluster-wide options and rules.
pub const PATH: &str = "/etc/pve/firewall/cluster.fw";
/// The file with the options and rules of this node only.
pub const HOST_PATH: &str = "/etc/pve/local/host.fw";
/// The cluster lock that Proxmox VE's tools hold while they change the file (`PVE/Cluster.pm`, `cfs_lock_firewall`).
pub const LOCK: &str = "firewall-cluster";
/// How long it may take until changed rules are in effect. pve-firewall reads its configuration every 10 s, and needs
/// several seconds if there are many guests.
pub const LOAD_TIMEOUT: Duration = Duration::from_secs(45);
/// The chain for incoming traffic to the node itself.
pub const HOST_IN: &str = "PVEFW-HOST-IN";
/// The chain for outgoing traffic from the node itself.
pub const HOST_OUT: &str = "PVEFW-HOST-OUT";
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// Whether pve-firewall filters incoming traffic on this node.
pub fn is_enabled(node: &Node) -> anyhow::Result<bool> {
    let enable =
        |scope, path| anyhow::Ok(FirewallFile::parse(scope, &node.read(path)?.unwrap_or_default()).enable());
    let is_enabled_in_cluster = match enable(Scope::Cluster, PATH)? {
        None | Some(0) => false,
        Some(1) => true,
        // A larger value is a timestamp, which enables the firewall temporarily, for one minute.
        Some(enabled_at) => {
            let now = node.now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
            now.saturating_sub(enabled_at) <= 60
        }
    };
    Ok(is_enabled_in_cluster && enable(Scope::Host, HOST_PATH)? != Some(0))
}

/// Returns the active rules of a chain, as iptables lists them. Returns `None` if the chain does not exist, which means
/// that pve-firewall uses nftables or is not running.
pub fn loaded_rules(node: &Node, is_ipv6: bool, chain: &str) -> anyhow::Result<Option<String>> {
    let program = if is_ipv6 { "ip6tables" } else { "iptables" };
    match node.run(&Cmd::new(program, ["-w", "-S", chain], LIST_TIMEOUT)) {
        Ok(output) if output.is_success() => Ok(Some(output.stdout)),
        Ok(_) | Err(RunError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Edits the cluster-wide rules. The caller should hold [`LOCK`], so that a concurrent edit in the web UI is not lost.
pub fn edit(node: &Node, change: impl Fn(&str) -> String) -> anyhow::Result<()> {
    let before = decode(&node.pmxcfs().read_bytes(PATH)?.unwrap_or_default());
    let after = change(&before);
    if before != after {
        node.write(PATH, &encode(&after), FileMode::Public)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn edit_keeps_a_comment_that_is_not_utf_8() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(PATH, b"[RULES]\nIN DROP # B\xfcro\n");
        edit(&fake.node(), |text| format!("{text}IN ACCEPT\n")).unwrap();
        assert_eq!(
            fake.node().read_bytes(PATH).unwrap().unwrap(),
            b"[RULES]\nIN DROP # B\xfcro\nIN ACCEPT\n"
        );
    }
}
