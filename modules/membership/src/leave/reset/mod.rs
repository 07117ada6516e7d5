//! Separates this node from its cluster and leaves it ready to join again immediately. The node keeps none of the
//! cluster's configuration, keys or certificates, and the other nodes' files and access are removed. Every phase is
//! safe to repeat, so an interrupted reset is resumed. It is never rolled back.
//!
//! The caller decides whether the node may be reset.

mod ceph_access;
mod high_availability;
pub mod shared_storages;

use std::time::Duration;

use anyhow::{Context, ensure};
use formation::separation::{self, separate};
use formats::etc_pve::{self, Kind, Subject};
use formats::facts::ClusterState;
use formats::root_keys;
use host::paths::{self, NONCES};
use host::{Cmd, FileMode, Node};
use observe::gather::gather;
use operation::audit::Entry;
use operation::{Journal, Operation, Run, State, safety_copy};
use repair::qdevice;
use repair::trust::revoked_keys;
use serde::{Deserialize, Serialize};
use tools::{mounts, names, services, sshd};

/// Directory for the backup copies of /etc/pve, one from before each reset.
const BACKUP_DIR: &str = "/var/lib/sddc-pve/resets";
/// Journal mark that holds the request.
const REQUEST_MARK: &str = "reset";
/// Journal mark for the point of no return.
const SEPARATING_MARK: &str = "separating";
/// Journal mark that holds the mount points of the cluster's storages.
const MOUNTS_MARK: &str = "cephfs";
const SHARED_AUTHORIZED_KEYS: &str = "/etc/pve/priv/authorized_keys";
const KNOWN_HOSTS: &str = "/etc/pve/priv/known_hosts";
/// Timeout for each short command that inspects the node's state.
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// A request to reset this node.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Name of the cluster to leave.
    pub cluster_name: String,
    /// This node's name.
    pub node: String,
    /// The other nodes of the cluster, with their known addresses.
    pub others: Vec<OtherNode>,
    /// Former names of this node, under which some of its guests are stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_names: Vec<String>,
    /// Whether the node loses its access to the Ceph cluster, because it has no Ceph daemons and the other nodes
    /// continue to use Ceph.
    #[serde(default)]
    pub leaves_ceph: bool,
    /// The storages to remove from this node, because the other nodes continue to use them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub storages: Vec<String>,
    /// Whether the replication jobs are removed from this node, because they belong to the cluster that it leaves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drops_replication: bool,
}

/// Another node of the cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct OtherNode {
    /// Node name.
    pub name: String,
    /// The addresses of the node's links.
    pub addresses: Vec<String>,
}

/// The result of a reset.
#[derive(Debug, Deserialize, Serialize)]
pub struct Reset {
    /// The name of this node.
    pub node: String,
    /// The cluster that it has left.
    pub cluster: String,
    /// The path of the backup of /etc/pve.
    pub copy: String,
    /// The fingerprint of its new certificate.
    pub fingerprint: String,
}

operation::register!(Request);

impl Operation for Request {
    type Output = Reset;

    const KIND: &'static str = separation::RESET;
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        separation::reset_target(&self.node, &self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.node.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Reset> {
        // Record the request, because the configuration from which it was derived may no longer exist after a crash.
        run.mark(REQUEST_MARK, &serde_json::to_string(&self)?)?;
        run_phases(run, &self)
    }

    /// Resumes a reset whose process was killed, provided that the separation has begun. Before that point nothing is
    /// lost, and the decision to reset the node must be made again.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Reset>> {
        if run.mark_value(SEPARATING_MARK).is_none() {
            safety_copy::remove_partial(run.node, BACKUP_DIR)?;
            return Ok(None);
        }
        let Some(text) = run.mark_value(REQUEST_MARK) else { return Ok(None) };
        let request: Request =
            serde_json::from_str(text).context("cannot parse the journal mark \"reset\"")?;
        run_phases(run, &request).map(Some)
    }
}

/// Returns the request of this node's last operation, if that was a failed reset. The request is needed because the
/// node's facts may no longer show what remains to be done.
pub fn failed_request(node: &Node, target: &str) -> anyhow::Result<Option<Request>> {
    let last_journal = Journal::all(node)?.pop();
    let is_failed_reset = |last_journal: &Journal| {
        last_journal.kind == Request::KIND
            && last_journal.state == State::Failed
            && last_journal.target == target
    };
    let Some(last_journal) = last_journal.filter(is_failed_reset) else { return Ok(None) };
    Ok(last_journal.marks.get(REQUEST_MARK).and_then(|text| serde_json::from_str(text).ok()))
}

fn run_phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Reset> {
    run.step("keep root's keys on this node", |run| {
        let message = sshd::keep_own_keys(run.node)?;
        // The other nodes' keys and the join token keys were only authorised because of the cluster.
        let should_keep = |line: &str| !is_other_nodes_key(line, &request.others) && !root_keys::is_token(line);
        let removed = retain_lines(run.node, sshd::OWN_KEYS, should_keep)?;
        let is_key = |line: &str| !line.trim().is_empty() && !line.starts_with('#');
        if removed > 0 && !run.node.read(sshd::OWN_KEYS)?.unwrap_or_default().lines().any(is_key) {
            let text = "the only SSH keys authorised for root belonged to the other nodes, and have been removed: log in \
                 with root's password, or add your key to /root/.ssh/authorized_keys2";
            run.warn(text.to_owned());
        }
        Ok(((), format!("{message}; omitted {removed} keys of other nodes")))
    })?;
    let backup_path = run.step("keep a copy of /etc/pve", |run| {
        // After a crash during the separation, /etc/pve is not mounted. The interrupted run has already made the copy.
        let path = if run.node.exists("/etc/pve/.members") {
            safety_copy::create(run, BACKUP_DIR, "/etc/pve")?
        } else {
            safety_copy::path(run, BACKUP_DIR)
        };
        Ok((path.clone(), path))
    })?;
    if run.mark_value(MOUNTS_MARK).is_none() {
        let mut mounts = shared_storages::mounts(run.node, &request.storages)?;
        if request.leaves_ceph {
            mounts.extend(ceph_access::mounts(run.node)?);
        }
        run.mark(MOUNTS_MARK, &mounts.join("\n"))?;
    }
    run.step("separate this node", |run| {
        run.mark(SEPARATING_MARK, "begun")?;
        stop_qdevice(run)?;
        high_availability::hand_over(run, &request.node)?;
        separate(run, |node| remove_cluster_data(node, request))?;
        high_availability::start(run)?;
        // A QNetd host keeps its CA in `qnetd`, and may serve other clusters.
        clear_dir(run.node, "/etc/corosync", "qnetd")?;
        clear_dir(run.node, "/var/lib/corosync", "")?;
        Ok(((), "as described in pvecm(1)".to_owned()))
    })?;
    if let Some(mounts) = run.mark_value(MOUNTS_MARK).map(str::to_owned).filter(|mounts| !mounts.is_empty()) {
        run.step("unmount the cluster's storages", |run| {
            let busy_mounts = mounts::unmount(run.node, mounts.lines()).join(", ");
            if !busy_mounts.is_empty() {
                run.warn(format!(
                    "the former cluster's storage at {busy_mounts} was busy or did not respond. It has been detached, but \
                     a process with an open file there can still write to it: stop that process, or reboot"
                ));
            }
            Ok(((), mounts.replace('\n', ", ")))
        })?;
    }
    let fingerprint = run.step("make certificates of its own", |run| {
        observe::wait_until_writable(run.node, run.deadline)?;
        let cmd = Cmd::new("pvecm", ["updatecerts", "--force"], run.deadline.remaining(run.node));
        let mut output = run.node.run(&cmd)?;
        // pvestatd replaces a missing ticket key under this lock, and cannot release the lock if pmxcfs stops meanwhile
        // (PVE::AccessControl::rotate_authkey). No other node can hold it any more.
        if output.tail().contains("cfs-lock 'authkey' error: got lock request timeout") {
            run.node
                .remove_tree("/etc/pve/priv/lock/authkey")
                .context("cannot remove the stale lock \"authkey\"")?;
            output = run.node.run(&cmd)?;
        }
        let certificate = observe::own_certificate(run.node)?;
        let certificate = certificate
            .with_context(|| format!("pvecm updatecerts did not create a certificate: {}", output.tail()))?;
        Ok((certificate, certificate.to_string()))
    })?;
    run.step("restart the API", |run| {
        let systemctl_args = ["reload-or-restart", "pvedaemon", "pveproxy"];
        services::systemctl(run.node, &systemctl_args, run.deadline.remaining(run.node))?;
        let address = names::own_address(run.node)?;
        Ok(((), observe::wait_for_api(run.node, address, run.deadline)?.to_string()))
    })?;
    run.step("look at what is left", |run| {
        let facts = gather(run.node, TOOL_TIMEOUT);
        let leftovers: Vec<String> = facts
            .leftovers
            .iter()
            .filter(|leftover| leftover.id != "unfinished-operation")
            .map(|leftover| format!("{} ({})", leftover.path, leftover.detail))
            .collect();
        ensure!(
            leftovers.is_empty(),
            "leftovers from the cluster remain: {}: run this again",
            leftovers.join(", ")
        );
        ensure!(
            facts.cluster.is_none() && facts.quorum.is_none() && facts.state != ClusterState::NotInstalled,
            "this node still considers itself a member: run this again"
        );
        Ok(((), "not in a cluster, no leftovers".to_owned()))
    })?;
    Ok(Reset {
        node: request.node.clone(),
        cluster: request.cluster_name.clone(),
        copy: backup_path,
        fingerprint: fingerprint.into(),
    })
}

/// Removes the data of the cluster and its other nodes from /etc/pve. Must run while pmxcfs is in local mode.
fn remove_cluster_data(node: &Node, request: &Request) -> anyhow::Result<()> {
    let (own_name, others) = (&request.node, &request.others);
    for name in node.list("/etc/pve/nodes")?.iter().filter(|name| *name != own_name) {
        if request.former_names.contains(name) {
            move_guests(node, name, own_name)?;
        }
        remove_tree(node, &format!("/etc/pve/nodes/{name}"))?;
    }
    let files = observe::etc_pve::files(node)?;
    let configs = files.iter().filter(|path| etc_pve::kind(path) == Some(Kind::GuestConfig));
    let guests: Vec<_> = configs.filter_map(|path| etc_pve::owner(path, Subject::Guest)).collect();
    high_availability::retain_resources(node, &guests)?;
    shared_storages::remove(node, &request.storages)?;
    if request.drops_replication {
        node.remove(formats::replication::JOBS)?;
    }
    if request.leaves_ceph {
        ceph_access::remove(node)?;
    }
    for path in files.iter().filter(|path| belongs_to_cluster(path)) {
        node.remove(path)?;
    }
    // A join token from the old cluster would grant access to a new cluster with the same name.
    for path in [paths::TOKENS, paths::MAINTENANCE, paths::REPLACEMENTS, paths::AWAITING_DISKS, NONCES] {
        remove_tree(node, path)?;
    }
    node.remove(revoked_keys::RECORD_PATH)?;
    node.remove(paths::HA_DISARMED)?;
    node.remove(paths::QDEVICE_PAUSED)?;
    node.remove(repair::qdevice::PAUSED_SECTION)?;
    retain_lines(node, SHARED_AUTHORIZED_KEYS, |line| {
        !is_other_nodes_key(line, others) && !root_keys::is_token(line)
    })?;
    retain_lines(node, KNOWN_HOSTS, |line| !is_other_nodes_host_key(line, others))?;
    Ok(())
}

/// Whether a file is wrong outside the cluster. If the node kept the cluster's identity, the next join would treat it as
/// the node's own, and two clusters with the same CA cannot be told apart.
fn belongs_to_cluster(path: &str) -> bool {
    match etc_pve::kind(path) {
        Some(Kind::Identity | Kind::Certificate | Kind::Placement) => true,
        Some(Kind::Status) => etc_pve::owner(path, Subject::Node).is_none(),
        _ => false,
    }
}

/// Returns a warning about the files that a reset keeps without knowing what they are.
pub fn unknown_files_warning(node: &Node) -> anyhow::Result<Option<String>> {
    let (mut files, own_name) = (observe::etc_pve::files(node)?, names::own_name(node)?);
    let own_directory = format!("/etc/pve/nodes/{own_name}/");
    files.retain(|path| !path.starts_with("/etc/pve/nodes/") || path.starts_with(&own_directory));
    Ok(etc_pve::list_unknown(&files).map(|list| {
        format!(
            "{own_name} keeps {list}, which this collection does not know: check these files for the former cluster's \
             settings and secrets"
        )
    }))
}

/// Moves the guests that are stored under a former name of this node to its current name.
fn move_guests(node: &Node, former_name: &str, own_name: &str) -> anyhow::Result<()> {
    for kind in ["qemu-server", "lxc"] {
        let [from, to] = [former_name, own_name].map(|name| format!("/etc/pve/nodes/{name}/{kind}"));
        if !node.exists(&from) {
            continue;
        }
        node.files().create_dir_all(&to, 0o777).with_context(|| format!("cannot create {to:?}"))?;
        for file in node.list(&from)? {
            let target = format!("{to}/{file}");
            ensure!(!node.exists(&target), "{target:?} already exists: move {from}/{file} manually");
            node.files()
                .rename(&format!("{from}/{file}"), &target)
                .with_context(|| format!("cannot move {from}/{file} to {to}"))?;
        }
    }
    Ok(())
}

fn is_other_nodes_key(line: &str, others: &[OtherNode]) -> bool {
    others.iter().any(|other| root_keys::is_node_key(line, &other.name))
}

/// Whether a known_hosts line refers to one of the other nodes. The first field of the line is a comma-separated list
/// of hosts.
fn is_other_nodes_host_key(line: &str, others: &[OtherNode]) -> bool {
    let hosts = line.split_whitespace().next().unwrap_or_default();
    hosts.split(',').any(|host| {
        others.iter().any(|other| other.name == host || other.addresses.iter().any(|address| address == host))
    })
}

/// Keeps only the lines of a file that `keep` accepts, and returns the number of lines removed.
fn retain_lines(node: &Node, path: &str, keep: impl Fn(&str) -> bool) -> anyhow::Result<usize> {
    let Some(text) = node.read(path)? else { return Ok(0) };
    let retained_lines: Vec<&str> = text.lines().filter(|line| keep(line)).collect();
    let removed = text.lines().count() - retained_lines.len();
    if removed > 0 {
        let text: String = retained_lines.iter().map(|line| format!("{line}\n")).collect();
        node.write(path, text.as_bytes(), FileMode::Private)?;
    }
    Ok(removed)
}

/// Stops and disables corosync-qdevice, which would fail on every start without a device in corosync.conf. Its files
/// are removed with the rest of /etc/corosync.
fn stop_qdevice(run: &Run<'_>) -> anyhow::Result<()> {
    let units = services::query(run.node, &[qdevice::UNIT], TOOL_TIMEOUT)?;
    if units.values().any(|unit| unit.is_enabled() || unit.is_active()) {
        services::systemctl(
            run.node,
            &["disable", "--now", qdevice::UNIT],
            run.deadline.remaining(run.node),
        )?;
    }
    Ok(())
}

/// Removes all entries of a directory except the one named `except`. The directory itself belongs to a package and is
/// kept.
fn clear_dir(node: &Node, dir: &str, except: &str) -> anyhow::Result<()> {
    for name in node.list(dir)?.iter().filter(|name| *name != except) {
        remove_tree(node, &format!("{dir}/{name}"))?;
    }
    Ok(())
}

fn remove_tree(node: &Node, path: &str) -> anyhow::Result<()> {
    node.remove_tree(path).map(drop).with_context(|| format!("cannot remove {path:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn others() -> Vec<OtherNode> {
        vec![OtherNode { name: "pve2".into(), addresses: vec!["10.88.0.12".into()] }]
    }

    #[test]
    fn the_key_of_another_node_is_matched_by_its_exact_name() {
        assert!(is_other_nodes_key("ssh-rsa AAAA root@pve2", &others()));
        for line in [
            "ssh-rsa AAAA root@pve21",
            "ssh-rsa AAAA admin@pve2",
            "ssh-ed25519 AAAA",
            "# root@pve2",
            "",
            "from=\"10.88.0.1\" ssh-rsa AAAA root@pve2",
            "ssh-ed25519 AAAA laptop of root@pve2",
        ] {
            assert!(!is_other_nodes_key(line, &others()), "{line}");
        }
    }

    #[test]
    fn the_host_key_of_another_node_is_matched_by_name_or_address() {
        for line in ["pve2 ssh-rsa A", "10.88.0.12 ssh-rsa A", "x,pve2 ssh-rsa A"] {
            assert!(is_other_nodes_host_key(line, &others()), "{line}");
        }
        for line in ["pve21 ssh-rsa A", "10.88.0.121 ssh-rsa A", "|1|hash= ssh-rsa A"] {
            assert!(!is_other_nodes_host_key(line, &others()), "{line}");
        }
    }
}
