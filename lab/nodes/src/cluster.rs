//! Forms a cluster from the nodes as an administrator would: with `pvecm` and the root password. It uses no playbook or
//! inventory, so it cannot reach any host outside the lab.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::layout::{CLUSTER, LINKS, Node, PASSWORD};
use super::{Lab, log_progress, ready};

/// Timeout for a node to join and become quorate, allowing for a busy lab host.
const JOIN_TIMEOUT: Duration = Duration::from_secs(180);
/// Script that prints the fingerprint of the certificate that the node's API serves.
const SERVED_FINGERPRINT: &str = "openssl s_client -connect 127.0.0.1:8006 </dev/null 2>/dev/null | openssl x509 -noout -fingerprint -sha256";

impl Lab<'_> {
    /// Returns the nodes that are not in a cluster. All of `nodes` must be running.
    pub fn standalone(&self, nodes: &[Node]) -> Result<Vec<Node>> {
        let mut standalone_nodes = Vec::new();
        for node in nodes {
            let files = self.exec_checked(*node, &["ls", "/etc/corosync"])?;
            standalone_nodes.extend((!files.lines().any(|file| file == "corosync.conf")).then_some(*node));
        }
        Ok(standalone_nodes)
    }

    /// Joins all of `nodes` into one cluster that uses both links. The emulated Proxmox VE delays are switched off for
    /// the duration of the call.
    pub fn form_cluster(&self, nodes: &[Node]) -> Result<()> {
        let had_delays = self.has_delays();
        self.set_delays(false)?;
        let result = self.join_all(nodes);
        self.set_delays(had_delays).and(result)
    }

    fn join_all(&self, nodes: &[Node]) -> Result<()> {
        let standalone_nodes = self.standalone(nodes)?;
        let Some(&first_member) =
            nodes.iter().find(|node| !standalone_nodes.contains(node)).or(nodes.first())
        else {
            return Ok(());
        };
        let link_args =
            |node: Node| LINKS.map(|link| format!("--link{} {}", link.0, node.address(link))).join(" ");
        if standalone_nodes.contains(&first_member) {
            log_progress(&format!("creating the cluster on {first_member}"));
            self.exec_checked(
                first_member,
                &["sh", "-c", &format!("pvecm create {CLUSTER} {}", link_args(first_member))],
            )?;
        }
        for node in standalone_nodes.into_iter().filter(|node| *node != first_member) {
            self.wait_until_member(first_member, 1)?;
            log_progress(&format!("joining {node}"));
            let openssl_output = self.exec_checked(first_member, &["sh", "-c", SERVED_FINGERPRINT])?;
            let fingerprint = openssl_output.trim().rsplit('=').next().unwrap_or_default();
            let peer = first_member.address(LINKS[0]);
            let join_command = format!(
                "echo '{PASSWORD}' | pvecm add {peer} --fingerprint {fingerprint} {} 2>&1",
                link_args(node)
            );
            let output = self.exec_within(node, &["sh", "-c", &join_command], JOIN_TIMEOUT.as_secs())?;
            let output = String::from_utf8_lossy(&output.stdout);
            // The exit status is 0 even if the join fails.
            ensure!(
                output.contains("successfully added"),
                "{node} failed to join the cluster: {}",
                command::tail(&output)
            );
        }
        nodes.iter().try_for_each(|node| self.wait_until_member(*node, nodes.len()))
    }

    /// Waits until a node sees at least `members` members online, can write to pmxcfs, and serves its cluster
    /// certificate.
    fn wait_until_member(&self, node: Node, members: usize) -> Result<()> {
        let script = format!(
            "cat /etc/pve/.members && test $(grep -c '\"online\": 1' /etc/pve/.members) -ge {members} \
             && mkdir -p /etc/pve/priv/lock/lab && rmdir /etc/pve/priv/lock/lab \
             && test \"$({SERVED_FINGERPRINT})\" = \"$(openssl x509 -noout -fingerprint -sha256 -in /etc/pve/local/pve-ssl.pem)\""
        );
        ready::wait(&format!("{node} is a quorate member"), JOIN_TIMEOUT, || {
            let output = self.exec_within(node, &["sh", "-c", &script], 60)?;
            let combined = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            Ok(if output.status.success() { Ok(()) } else { Err(combined) })
        })
    }
}
