//! Verifies that files, quorum and access were not lost, using only standard shell tools, corosync's own tools and
//! `ssh`.

use anyhow::{Result, ensure};

use crate::lab::{Lab, Node};
use crate::{independent_check, quorum_watch, wait};

/// Command that succeeds on a node that is quorate and can write to /etc/pve.
pub const IS_WRITABLE: &str =
    "corosync-quorumtool -s | grep -q 'Quorate: *Yes' && touch /etc/pve/probe && rm /etc/pve/probe";
const LINKS: u8 = 2;
/// Command that lists everything that must not remain on a node once all operations have finished. It ignores PVE's own
/// lock from a killed pvecm, which expires automatically.
const LIST_LEFTOVERS: &str = "grep -l '\"state\":\"running\"' /var/lib/sddc-pve/operations/*.json 2>/dev/null; \
    ls -d /etc/pve/priv/lock/* 2>/dev/null | grep -v /file-; find /var/lib/sddc-pve/snapshots -mindepth 1 -maxdepth 1 2>/dev/null; \
    find /run/sddc-pve -name '*.assignment' 2>/dev/null; \
    for unit in pve-cluster pvedaemon pveproxy ssh; do systemctl is-active --quiet $unit || echo $unit is down; done; \
    served=$(timeout 10 openssl s_client -connect localhost:8006 </dev/null 2>/dev/null | openssl x509 -noout -fingerprint -sha256); \
    own=$(openssl x509 -in /etc/pve/local/pve-ssl.pem -noout -fingerprint -sha256); \
    test \"$served\" = \"$own\" || echo \"the API serves $served, not $own\"; true";
/// Command that lists the problems that are specific to a standalone node.
const LIST_STANDALONE_PROBLEMS: &str = "systemctl is-active --quiet corosync && echo corosync is running; ls /etc/pve/nodes | grep -vx $(hostname); \
     touch /etc/pve/probe && rm /etc/pve/probe || echo /etc/pve is not writable; true";

/// Runs a shell command on a node and returns its standard output.
pub fn sh(lab: &Lab<'_>, node: Node, command: &str) -> Result<String> {
    lab.exec_checked(node, &["sh", "-c", command])
}

/// Polls until `query` returns no output.
fn until_empty(description: &str, mut query: impl FnMut() -> Result<String>) -> Result<()> {
    wait::until(description, || {
        let output = query()?;
        Ok(if output.trim().is_empty() { Ok(()) } else { Err(output.trim().replace('\n', "; ")) })
    })
}

/// Verifies that the nodes form one healthy cluster with no other nodes configured, and that no operation is running on
/// any of them.
pub fn healthy_cluster(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    independent_check::await_healthy(lab, nodes, LINKS)?;
    let mut names: Vec<String> = nodes.iter().map(|node| node.name()).collect();
    names.sort();
    for node in nodes {
        until_empty(&format!("{node} has no leftovers"), || sh(lab, *node, LIST_LEFTOVERS))?;
        let listing =
            sh(lab, *node, "sed -n 's/^ *name: //p' /etc/pve/corosync.conf | sort; ls /etc/pve/nodes")?;
        let expected = [names.as_slice(), names.as_slice()].concat();
        let actual: Vec<&str> = listing.lines().collect();
        ensure!(
            actual == expected,
            "corosync.conf and /etc/pve/nodes on {node} list {actual:?}, but each should list {names:?}"
        );
        sh(lab, *node, "cmp /etc/pve/corosync.conf /etc/corosync/corosync.conf")?;
    }
    Ok(())
}

/// Verifies that a node is standalone and that no operation is running on it.
pub fn standalone(lab: &Lab<'_>, node: Node) -> Result<()> {
    until_empty(&format!("{node} has no leftovers"), || {
        Ok(sh(lab, node, independent_check::LIST_CLUSTER_FILES)?
            + &sh(lab, node, LIST_STANDALONE_PROBLEMS)?
            + &sh(lab, node, LIST_LEFTOVERS)?)
    })
}

/// Waits until corosync on each node reports quorum and the given number of members.
pub fn quorate(lab: &Lab<'_>, nodes: &[Node], members: usize) -> Result<()> {
    nodes.iter().try_for_each(|node| {
        until_empty(&format!("{node} is quorate"), || {
            let query = format!(
                "output=$(corosync-quorumtool -s); echo \"$output\" | grep -q 'Nodes: *{members}$' && echo \"$output\" | \
                 grep -q 'Quorate: *Yes' || echo \"$output\" | grep -e Nodes: -e Quorate:; true"
            );
            sh(lab, *node, &query)
        })
    })
}

/// Writes a file to /etc/pve.
pub fn write_shared(lab: &Lab<'_>, node: Node, name: &str, text: &str) -> Result<()> {
    sh(lab, node, &format!("echo '{text}' >/etc/pve/{name}")).map(drop)
}

/// Verifies that a file in /etc/pve still contains the given text, and that the pmxcfs database contains it too.
pub fn shared_file(lab: &Lab<'_>, node: Node, name: &str, text: &str) -> Result<()> {
    let query = format!(
        "grep -qx '{text}' /etc/pve/{name} || echo /etc/pve/{name} of {node} is lost; \
         grep -qa '{text}' /var/lib/pve-cluster/config.db || echo it is missing from config.db on {node}"
    );
    until_empty("the data is intact", || sh(lab, node, &query))
}

/// Verifies that the backup of a joined node's old database contains the given text. The backup is a dump, or a copy of
/// the file if the database is not SQLite, as in the lab.
pub fn backup_contains(lab: &Lab<'_>, node: Node, text: &str) -> Result<()> {
    let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    let query = format!(
        "cd /var/lib/pve-cluster/backup; {{ zcat *.gz; cat *.db; }} 2>/dev/null | grep -aqi -e '{hex}' -e '{text}' || echo the \
         old database of {node} is lost"
    );
    until_empty("the data is intact", || sh(lab, node, &query))
}

/// Verifies that one of the archives in `dir` contains `file`.
pub fn archive_contains(lab: &Lab<'_>, node: Node, dir: &str, file: &str) -> Result<()> {
    let query = format!(
        "cd {dir}; for copy in *.tar.gz; do tar tzf $copy; done | grep -q '{file}' || echo no copy of {file} on {node}"
    );
    until_empty("the data is intact", || sh(lab, node, &query))
}

/// Stops the quorum watchers. If `must_keep_quorum` is set, verifies that none of the nodes ever lost quorum.
pub fn watched_quorum(lab: &Lab<'_>, nodes: &[Node], must_keep_quorum: bool) -> Result<()> {
    for node in nodes {
        let output = quorum_watch::stop(lab, *node)?;
        if must_keep_quorum {
            let samples = quorum_watch::samples(&output)?;
            let lost = quorum_watch::without_quorum(&samples);
            let has_kept_quorum = !samples.is_empty() && lost.is_empty();
            ensure!(has_kept_quorum, "{node} lost quorum: {lost:?} out of {} samples", samples.len());
        }
    }
    Ok(())
}
