//! Lines of tokens among the keys that let root in on every member. A line lets its key do one thing, for its
//! time only: sshd itself refuses everything else. Other lines are left as they are, but for cloud-init's where they lock
//! a node's own keys out.

use std::borrow::Cow;
use std::time::Duration;

use anyhow::ensure;
use formats::root_keys::{self, KeyLine, SHARED, TOKEN_MARK, token_id};
use host::{Deadline, FileMode, Node};
use operation::Run;
use operation::cluster_lock::ClusterLock;
use tools::root_access::{self, Revocation};
use tools::sshd;

use super::registry::Registered;

const LOCK: &str = "sddc-pve-authorized-keys";
/// A lock whose holder was killed is anybody's after 120 s.
const LOCK_TIME: Duration = Duration::from_secs(135);
/// Left to an operation for what comes after the lock.
const AFTER_LOCK: Duration = Duration::from_secs(10);
/// PVE writes this file too, without a lock of ours: what was written is looked at, and written again.
const TRIES: u32 = 3;

/// Adds the line of a token.
pub fn add(node: &Node, token: &Registered, program: &str) -> anyhow::Result<()> {
    let Registered { id, public_key, expires, from, .. } = token;
    let time: String =
        operation::audit::utc(*expires).chars().filter(|letter| !"-:T".contains(*letter)).collect();
    let command = format!("{program} {} {id}", crate::credential::question::COMMAND);
    let from = if from.is_empty() { String::new() } else { format!(",from=\"{}\"", from.join(",")) };
    let line =
        format!("restrict,expiry-time=\"{time}\",command=\"{command}\"{from} {public_key} {TOKEN_MARK}{id}");
    change(node, lock(node)?, |lines| {
        drop_tokens(lines, std::slice::from_ref(id));
        lines.push(line.clone().into_bytes());
    })
}

/// Removes the lines of tokens.
pub fn remove(node: &Node, ids: &[String]) -> anyhow::Result<()> {
    if !listed(node)?.iter().any(|id| ids.contains(id)) {
        return Ok(());
    }
    change(node, lock(node)?, |lines| drop_tokens(lines, ids))
}

/// The same in an operation, so that a lock which it is killed with is given back.
pub fn remove_in(run: &mut Run<'_>, ids: &[String]) -> anyhow::Result<()> {
    if !listed(run.node)?.iter().any(|id| ids.contains(id)) {
        return Ok(());
    }
    let left = run.deadline.left(run.node).saturating_sub(AFTER_LOCK);
    let deadline = Deadline::after(run.node, LOCK_TIME.min(left));
    let lock = ClusterLock::take_for(run, LOCK, deadline)?;
    change(run.node, lock, |lines| drop_tokens(lines, ids))
}

/// A line of the cluster's file that keeps a key from letting root in on this node, which does so by the node's own file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shadow {
    /// The key, in base64.
    pub key: String,
    /// Number of the line.
    pub line: u32,
    /// cloud-init wrote it, so it is nobody's decision.
    pub is_refusal: bool,
}

/// What keeps keys of this member from letting root in.
pub fn shadows(node: &Node) -> anyhow::Result<Vec<Shadow>> {
    let own = node.read(sshd::OWN_KEYS)?.unwrap_or_default();
    let shared = node.pmxcfs().read(SHARED)?.unwrap_or_default();
    let shadow = |line: &KeyLine<'_>| Shadow {
        key: line.key.to_owned(),
        line: line.number,
        is_refusal: line.is_cloud_init_refusal(),
    };
    Ok(root_keys::shadowing(&shared, &own).iter().map(shadow).collect())
}

/// Takes out the lines by which cloud-init refuses root, of the keys that are named. PVE shares them with nodes that let root in
/// with the same key, and have no such user as they speak of.
pub fn drop_refusals(node: &Node, keys: &[String], deadline: Deadline) -> anyhow::Result<()> {
    let lock = ClusterLock::take(node, LOCK, deadline.within(node, LOCK_TIME))?;
    change(node, lock, |lines| lines.retain(|line| !is_refusal(&text(line), keys)))
}

/// The same in an operation.
pub fn drop_refusals_in(run: &mut Run<'_>, keys: &[String]) -> anyhow::Result<()> {
    let left = run.deadline.left(run.node).saturating_sub(AFTER_LOCK);
    let deadline = Deadline::after(run.node, LOCK_TIME.min(left));
    let lock = ClusterLock::take_for(run, LOCK, deadline)?;
    change(run.node, lock, |lines| lines.retain(|line| !is_refusal(&text(line), keys)))
}

fn is_refusal(line: &str, keys: &[String]) -> bool {
    root_keys::lines(line)
        .iter()
        .any(|line| line.is_cloud_init_refusal() && keys.iter().any(|key| key == line.key))
}

fn drop_tokens(lines: &mut Vec<Vec<u8>>, ids: &[String]) {
    lines.retain(|line| !token_id(&text(line)).is_some_and(|id| ids.iter().any(|other| other == id)));
}

/// A line to look at: what others wrote in it may be in any encoding, and stays as it is.
fn text(line: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(line)
}

fn lock(node: &Node) -> anyhow::Result<ClusterLock<'_>> {
    ClusterLock::take(node, LOCK, Deadline::after(node, LOCK_TIME))
}

/// Ids of the tokens that have a line.
pub fn listed(node: &Node) -> anyhow::Result<Vec<String>> {
    let text = node.pmxcfs().read(SHARED)?.unwrap_or_default();
    Ok(text.lines().filter_map(token_id).map(str::to_owned).collect())
}

/// Removes these public keys (base64) from the cluster's file and from this node's own files, then reports what still authorises
/// them here. Quorum is needed only if a file in /etc/pve has one of them. `sources` are the addresses of the keys' holder, if known.
pub fn revoke(
    node: &Node,
    keys: &[String],
    sources: &[String],
    deadline: Deadline,
) -> anyhow::Result<Revocation> {
    let is_revoked = |line: &str| root_access::authorises(line, keys);
    let is_shared = node.pmxcfs().read(SHARED)?.unwrap_or_default().lines().any(is_revoked);
    if is_shared {
        forget(node, is_revoked, deadline)?;
    }
    let mut revocation = root_access::revoke(node, keys, sources)?;
    revocation.changed.extend(is_shared.then(|| SHARED.to_owned()));
    Ok(revocation)
}

/// Removes the lines for which this is true.
pub fn forget(node: &Node, is_it: impl Fn(&str) -> bool, deadline: Deadline) -> anyhow::Result<()> {
    let lock = ClusterLock::take(node, LOCK, deadline.within(node, LOCK_TIME))?;
    change(node, lock, |lines| lines.retain(|line| !is_it(&text(line))))
}

fn change(node: &Node, lock: ClusterLock<'_>, edit: impl Fn(&mut Vec<Vec<u8>>)) -> anyhow::Result<()> {
    for _ in 0..TRIES {
        let mut lines = lines(node)?;
        edit(&mut lines);
        lines.push(Vec::new());
        node.write(SHARED, &lines.join(&b'\n'), FileMode::Private)?;
        let mut read = self::lines(node)?;
        let before = read.clone();
        edit(&mut read);
        if read == before {
            return Ok(());
        }
    }
    drop(lock);
    ensure!(false, "{SHARED:?} is rewritten by something else again and again: try again");
    Ok(())
}

fn lines(node: &Node) -> anyhow::Result<Vec<Vec<u8>>> {
    let content = node.pmxcfs().read_bytes(SHARED)?.unwrap_or_default();
    let mut lines: Vec<Vec<u8>> = content.split(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
    // What follows the last end of a line is no line.
    if lines.last().is_some_and(Vec::is_empty) {
        lines.pop();
    }
    Ok(lines)
}
