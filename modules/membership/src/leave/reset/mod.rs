//! Separates this node from its cluster and leaves it as one that can join again at once: no configuration, no key
//! and no certificate of the cluster, no files and no access of its other nodes. Every phase may be repeated, so a
//! reset that was cut off is taken up where it stood; nothing of it is undone.
//!
//! Whether the node may be reset is the caller's to decide.

mod ceph_access;
mod high_availability;
pub mod shared_storages;

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::facts::ClusterState;
use formats::root_keys;
use host::paths::{self, NONCES};
use host::{Cmd, FileMode, Node};
use observe::gather::gather;
use operation::audit::Entry;
use operation::{Journal, Operation, Run, State, safety_copy};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tools::{mounts, names, services, sshd};

use crate::leave::separation::separate;
use crate::{qdevice, revoked_keys};

/// Where copies of /etc/pve are kept, each of the time before its reset.
const COPIES: &str = "/var/lib/sddc-pve/resets";
/// The mark that holds the request.
const MARK: &str = "reset";
/// The mark of the point of no return.
const SEPARATING: &str = "separating";
/// The mark that holds where the cluster's storages were mounted.
const MOUNTS: &str = "cephfs";
const KEYS: &str = "/etc/pve/priv/authorized_keys";
const KNOWN_HOSTS: &str = "/etc/pve/priv/known_hosts";
/// What belongs to the cluster as a whole. `pvecm updatecerts` makes each again (`PVE/Cluster/Setup.pm`); the next
/// join would take them for this node's own, and two clusters of one certificate authority can't be told apart.
const IDENTITY: [&str; 8] = [
    "/etc/pve/pve-root-ca.pem",
    "/etc/pve/priv/pve-root-ca.key",
    "/etc/pve/priv/pve-root-ca.srl",
    "/etc/pve/authkey.pub",
    "/etc/pve/authkey.pub.old",
    "/etc/pve/priv/authkey.key",
    "/etc/pve/priv/authkey.key.old",
    "/etc/pve/pve-www.key",
];
/// How long each small program may take while the end is looked at.
const TOOL_LIMIT: Duration = Duration::from_secs(10);

/// The separation that is wanted.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub node: String,
    /// The other nodes, with the addresses they are known by.
    pub others: Vec<Other>,
    /// Names that this node had before, and below which its guests lie.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_names: Vec<String>,
    /// Whether it uses the cluster's Ceph, with which the others go on, and has no part of it.
    #[serde(default)]
    pub leaves_ceph: bool,
    /// Storages with which the others go on, and that go from this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub storages: Vec<String>,
}

/// Another node of the cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Other {
    /// Its name.
    pub name: String,
    /// Its addresses.
    pub addresses: Vec<String>,
}

/// What the reset of a node is called.
pub fn target(node: &str, cluster_name: &str) -> String {
    format!("{node} out of {cluster_name:?}")
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "reset";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.node, &self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.node.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        // After a crash the configuration that says all this may be gone.
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        phases(run, &self)
    }

    /// Goes on with a reset whose process was killed, once it has begun to separate the node. Before that nothing is lost, and
    /// whether the node may go must be decided again.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        if run.mark_value(SEPARATING).is_none() {
            safety_copy::remove_partial(run.node, COPIES)?;
            return Ok(None);
        }
        let Some(text) = run.mark_value(MARK) else { return Ok(None) };
        let request: Request = serde_json::from_str(text).context("the journal's mark \"reset\"")?;
        phases(run, &request).map(Some)
    }
}

/// The last operation of this node, if it was a reset that failed: no facts may show any more what is still to be done.
pub fn failed(node: &Node, target: &str) -> anyhow::Result<Option<Request>> {
    let last = Journal::all(node)?.pop();
    let is_it =
        |last: &Journal| last.kind == Request::KIND && last.state == State::Failed && last.target == target;
    let Some(last) = last.filter(is_it) else { return Ok(None) };
    Ok(last.marks.get(MARK).and_then(|text| serde_json::from_str(text).ok()))
}

fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    run.step("keep root's keys on this node", |run| {
        let message = sshd::keep_own_keys(run.node)?;
        // What let other nodes in for the cluster's sake is no key of this node's.
        let is_own = |line: &str| !is_key_of(line, &request.others) && !root_keys::is_token(line);
        let removed = filter(run.node, sshd::OWN_KEYS, is_own)?;
        let is_key = |line: &str| !line.trim().is_empty() && !line.starts_with('#');
        if removed > 0 && !run.node.read(sshd::OWN_KEYS)?.unwrap_or_default().lines().any(is_key) {
            let text = "root had only ssh keys of the other nodes here, and they were removed: log in with root's password, or add your key to \
                        /root/.ssh/authorized_keys2";
            run.warn(text.to_owned());
        }
        Ok(((), format!("{message}; {removed} of other nodes left out")))
    })?;
    let copy = run.step("keep a copy of /etc/pve", |run| {
        // Nothing is mounted after a crash in the middle: what there is to copy was copied then.
        let path = match run.node.exists("/etc/pve/.members") {
            true => safety_copy::create(run, COPIES, "/etc/pve")?,
            false => safety_copy::path(run, COPIES),
        };
        Ok((path.clone(), path))
    })?;
    if run.mark_value(MOUNTS).is_none() {
        let mut mounts = shared_storages::mounts(run.node, &request.storages)?;
        if request.leaves_ceph {
            mounts.extend(ceph_access::mounts(run.node)?);
        }
        run.mark(MOUNTS, &mounts.join("\n"))?;
    }
    run.step("separate this node", |run| {
        run.mark(SEPARATING, "begun")?;
        stop_qdevice(run)?;
        high_availability::hand_over(run, &request.node)?;
        separate(run, |node| forget_cluster(node, request))?;
        high_availability::start(run)?;
        // A QNetd host has its authority there, and may serve other clusters.
        empty(run.node, "/etc/corosync", "qnetd")?;
        empty(run.node, "/var/lib/corosync", "")?;
        Ok(((), "as pvecm's manual says".to_owned()))
    })?;
    if let Some(mounts) = run.mark_value(MOUNTS).map(str::to_owned).filter(|mounts| !mounts.is_empty()) {
        run.step("unmount the cluster's storages", |run| {
            let held = mounts::unmount(run.node, mounts.lines()).join(", ");
            if !held.is_empty() {
                run.warn(format!(
                    "{held}, a storage of the cluster that was left, was in use or did not answer: it is detached, but a \
                     program that has a file open there can still write to it: stop it, or reboot"
                ));
            }
            Ok(((), mounts.replace('\n', ", ")))
        })?;
    }
    let fingerprint = run.step("make certificates of its own", |run| {
        observe::wait_until_writable(run.node, run.deadline)?;
        let cmd = Cmd::new("pvecm", ["updatecerts", "--force"], run.deadline.remaining(run.node));
        let output = run.node.run(&cmd)?;
        let made = observe::own_certificate(run.node)?;
        let made =
            made.with_context(|| format!("pvecm updatecerts made no certificate: {}", output.tail()))?;
        Ok((made, made.to_string()))
    })?;
    run.step("restart the API", |run| {
        let units = ["reload-or-restart", "pvedaemon", "pveproxy"];
        services::systemctl(run.node, &units, run.deadline.remaining(run.node))?;
        let address = names::own_address(run.node)?;
        Ok(((), observe::wait_for_api(run.node, address, run.deadline)?.to_string()))
    })?;
    run.step("look at what is left", |run| {
        let facts = gather(run.node, TOOL_LIMIT);
        let left: Vec<String> = facts
            .remnants
            .iter()
            .filter(|trace| trace.id != "unfinished-operation")
            .map(|trace| format!("{} ({})", trace.path, trace.detail))
            .collect();
        ensure!(left.is_empty(), "traces are left: {}: run again", left.join(", "));
        ensure!(
            facts.cluster.is_none() && facts.quorum.is_none() && facts.state != ClusterState::NotInstalled,
            "this node still considers itself a member: run again"
        );
        Ok(((), "not in a cluster, nothing left of one".to_owned()))
    })?;
    Ok(
        json!({ "node": request.node, "cluster": request.cluster_name, "copy": copy, "fingerprint": fingerprint }),
    )
}

/// While /etc/pve is this node's alone: removes what it holds of the cluster and of its other nodes.
fn forget_cluster(node: &Node, request: &Request) -> anyhow::Result<()> {
    let (own, others) = (&request.node, &request.others);
    for name in node.list("/etc/pve/nodes")?.iter().filter(|name| *name != own) {
        if request.former_names.contains(name) {
            take_guests(node, name, own)?;
        }
        remove_tree(node, &format!("/etc/pve/nodes/{name}"))?;
    }
    high_availability::forget(node, own)?;
    shared_storages::forget(node, &request.storages)?;
    if request.leaves_ceph {
        ceph_access::forget(node)?;
    }
    let certificate = ["pve-ssl.pem", "pve-ssl.key"].map(|file| format!("/etc/pve/nodes/{own}/{file}"));
    for path in IDENTITY.into_iter().chain(certificate.iter().map(String::as_str)) {
        node.remove(path)?;
    }
    // A token of the old cluster would let its holder into a new one of the same name.
    for path in [paths::TOKENS, paths::MAINTENANCE, NONCES] {
        remove_tree(node, path)?;
    }
    node.remove(revoked_keys::RECORD)?;
    node.remove(paths::HA_DISARMED)?;
    node.remove(paths::QDEVICE_PAUSED)?;
    filter(node, KEYS, |line| !is_key_of(line, others) && !root_keys::is_token(line))?;
    filter(node, KNOWN_HOSTS, |line| !is_host_line_of(line, others))?;
    Ok(())
}

/// Guests stay on their node, whatever it was called when they were made.
fn take_guests(node: &Node, former: &str, own: &str) -> anyhow::Result<()> {
    for kind in ["qemu-server", "lxc"] {
        let [from, to] = [former, own].map(|name| format!("/etc/pve/nodes/{name}/{kind}"));
        if !node.exists(&from) {
            continue;
        }
        std::fs::create_dir_all(node.path(&to)).with_context(|| format!("can't make {to:?}"))?;
        for file in node.list(&from)? {
            let target = format!("{to}/{file}");
            ensure!(!node.exists(&target), "{target:?} is there already: move {from}/{file} yourself");
            std::fs::rename(node.path(&format!("{from}/{file}")), node.path(&target))
                .with_context(|| format!("can't move {from}/{file} to {to}"))?;
        }
    }
    Ok(())
}

fn is_key_of(line: &str, others: &[Other]) -> bool {
    others.iter().any(|other| root_keys::is_node_key(line, &other.name))
}

/// A line of known_hosts names hosts in its first word, separated by commas.
fn is_host_line_of(line: &str, others: &[Other]) -> bool {
    let hosts = line.split_whitespace().next().unwrap_or_default();
    hosts.split(',').any(|host| {
        others.iter().any(|other| other.name == host || other.addresses.iter().any(|address| address == host))
    })
}

/// Keeps the lines of a file that are wanted; returns how many went.
fn filter(node: &Node, path: &str, is_wanted: impl Fn(&str) -> bool) -> anyhow::Result<usize> {
    let Some(text) = node.read(path)? else { return Ok(0) };
    let kept: Vec<&str> = text.lines().filter(|line| is_wanted(line)).collect();
    let removed = text.lines().count() - kept.len();
    if removed > 0 {
        let text: String = kept.iter().map(|line| format!("{line}\n")).collect();
        node.write(path, text.as_bytes(), FileMode::Private)?;
    }
    Ok(removed)
}

/// Without a device in corosync.conf it would fail at every start. What else there is of it goes with /etc/corosync.
fn stop_qdevice(run: &Run<'_>) -> anyhow::Result<()> {
    let units = services::query(run.node, &[qdevice::UNIT], TOOL_LIMIT)?;
    if units.values().any(|unit| unit.is_enabled() || unit.is_active()) {
        services::systemctl(run.node, &["disable", "--now", qdevice::UNIT], run.deadline.remaining(run.node))?;
    }
    Ok(())
}

/// Removes what is in a directory, which itself belongs to a package.
fn empty(node: &Node, dir: &str, but: &str) -> anyhow::Result<()> {
    for name in node.list(dir)?.iter().filter(|name| *name != but) {
        remove_tree(node, &format!("{dir}/{name}"))?;
    }
    Ok(())
}

fn remove_tree(node: &Node, path: &str) -> anyhow::Result<()> {
    node.remove_tree(path).map(drop).with_context(|| format!("can't remove {path:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn others() -> Vec<Other> {
        vec![Other { name: "pve2".into(), addresses: vec!["10.88.0.12".into()] }]
    }

    #[test]
    fn another_nodes_key_is_known_by_its_whole_name() {
        assert!(is_key_of("ssh-rsa AAAA root@pve2", &others()));
        for line in [
            "ssh-rsa AAAA root@pve21",
            "ssh-rsa AAAA admin@pve2",
            "ssh-ed25519 AAAA",
            "# root@pve2",
            "",
            "from=\"10.88.0.1\" ssh-rsa AAAA root@pve2",
            "ssh-ed25519 AAAA laptop of root@pve2",
        ] {
            assert!(!is_key_of(line, &others()), "{line}");
        }
    }

    #[test]
    fn another_nodes_host_key_is_known_by_name_or_address() {
        for line in ["pve2 ssh-rsa A", "10.88.0.12 ssh-rsa A", "x,pve2 ssh-rsa A"] {
            assert!(is_host_line_of(line, &others()), "{line}");
        }
        for line in ["pve21 ssh-rsa A", "10.88.0.121 ssh-rsa A", "|1|hash= ssh-rsa A"] {
            assert!(!is_host_line_of(line, &others()), "{line}");
        }
    }
}
