//! The operation that creates a single-node cluster on this node.
//!
//! `pvecm create` exits with 0 on several failures, so success is determined from the state of corosync, pmxcfs and the
//! API afterwards. On failure, the node is separated from the cluster using the procedure that Proxmox VE documents.

mod head_start;

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{self, AUTHKEY, CorosyncConf, LOCAL_CONF, LinkAddress, SHARED_CONF};
use formats::root_keys;
use host::{Cmd, Node};
use observe::{ClusterView, NewMember};
use operation::audit::Entry;
use operation::snapshot::{self, Snapshot};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use tools::{lrm, names, services, sshd};

use crate::credential::authorized_keys;
use crate::separation::{separate, start_pmxcfs};
use crate::side_effects;

/// Maximum length of a cluster name in Proxmox VE.
pub const MAX_NAME_LENGTH: usize = 15;
/// The paths outside /etc/pve that `pvecm create` changes (`PVE/Cluster/Setup.pm`).
const MODIFIED_PATHS: [&str; 8] = [
    "/etc/corosync",
    "/etc/ssh/sshd_config",
    sshd::DROP_IN,
    "/etc/ssh/ssh_known_hosts",
    "/etc/cron.d/vzdump",
    "/root/etc_cron_vzdump.org",
    "/var/lib/corosync",
    "/root/.ssh",
];
/// How long a running corosync may take to reach quorum in a single-node cluster.
const RESUME_QUORUM_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for quorum while HA is armed. It leaves time to roll back before the node fences itself.
const HA_QUORUM_TIMEOUT: Duration = Duration::from_secs(30);

/// A request to create a cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// The name of the new cluster.
    pub cluster_name: String,
    /// The name of this node.
    pub node: String,
    /// The corosync links of this node.
    pub links: Vec<LinkAddress>,
    /// The corosync node ID of this node.
    pub nodeid: u32,
    /// The number of votes that this node has.
    pub votes: u32,
    /// Milliseconds added to the token timeout for each node beyond the second.
    pub token_coefficient: Option<u32>,
}

impl Request {
    fn pvecm_args(&self) -> Vec<String> {
        let mut args = vec!["create".to_owned(), self.cluster_name.clone()];
        for link in &self.links {
            args.push(format!("--link{}", link.number));
            args.push(link.to_option_value());
        }
        let mut add_option = |name: &str, value: u32| args.extend([name.to_owned(), value.to_string()]);
        add_option("--nodeid", self.nodeid);
        add_option("--votes", self.votes);
        if let Some(coefficient) = self.token_coefficient {
            add_option("--token-coefficient", coefficient);
        }
        args
    }
}

/// Returns the problem with a cluster name, if any. Proxmox VE requires 1 to 15 characters in node name
/// syntax.
pub fn name_problem(name: &str) -> Option<String> {
    let is_allowed_char = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let first = name.bytes().next();
    let last = name.bytes().next_back();
    let is_alphanumeric = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
    let problem = match name.len() {
        0 => "it is empty".to_owned(),
        length if length > MAX_NAME_LENGTH => format!("it has {length} characters"),
        _ if !name.bytes().all(is_allowed_char) => "it contains invalid characters".to_owned(),
        _ if !is_alphanumeric(first) || !is_alphanumeric(last) => {
            "it starts or ends with a hyphen".to_owned()
        }
        _ => return None,
    };
    Some(format!(
        "cluster name {name:?} is invalid: {problem}; use 1 to {MAX_NAME_LENGTH} letters, digits and hyphens, and note \
         that a cluster cannot be renamed later"
    ))
}

/// Fails if the node has entered a cluster since its facts were gathered. A creation or a join would fail on such a node,
/// and its rollback would take the node out of that cluster.
pub(crate) fn ensure_still_standalone(node: &Node) -> anyhow::Result<()> {
    ensure!(
        !node.exists(SHARED_CONF),
        "this node has become a member of a cluster since it was checked, so nothing was changed: run this again"
    );
    Ok(())
}

operation::register!(Request);

impl Operation for Request {
    type Output = NewMember;

    const KIND: &'static str = "create";

    fn target(&self) -> String {
        format!("cluster {:?} on {}", self.cluster_name, self.node)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.node.clone()])
    }

    fn before_start(&self, node: &Node) -> anyhow::Result<()> {
        ensure_still_standalone(node)?;
        preparation::link_probe::unit::release_ports(node)
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<NewMember> {
        run.step("take a snapshot", |run| {
            let id = run.id().to_owned();
            // The snapshot is recorded before it is created, so that it is cleaned up no matter where the operation is
            // interrupted.
            run.mark("snapshot", &id)?;
            Snapshot::begin(run.node, &id)?.take(&MODIFIED_PATHS)?;
            run.mark("had_known_hosts", if run.node.exists(KNOWN_HOSTS) { "yes" } else { "no" })?;
            Ok(((), format!("{} paths", MODIFIED_PATHS.len())))
        })?;
        run.step("keep root's keys on this node", |run| Ok(((), sshd::keep_own_keys(run.node)?)))?;
        // With HA active, a node without quorum fences itself after a minute, so the rollback must happen before that.
        let is_armed = lrm::is_armed(run.node, &self.node, &lrm::ManagerStatus::read(run.node)?)?;
        run.step("pvecm create", |run| {
            run.mark("began", &self.cluster_name)?;
            let cmd = Cmd::new("pvecm", self.pvecm_args(), run.deadline.remaining(run.node));
            let (output, head_start_result) =
                head_start::with_early_corosync_start(run.node, || run.node.run(&cmd));
            let output = output?;
            // The exit code is unreliable, so check for the configuration and report the command's output if it is
            // missing.
            ensure!(
                run.node.exists(SHARED_CONF) || run.node.exists(LOCAL_CONF),
                "\"pvecm create\" did not write a configuration: {}",
                output.tail()
            );
            let head_start_note = head_start_result
                .err()
                .map(|error| format!(" | corosync could not be started before pmxcfs: {error:#}"));
            Ok(((), output.tail().replace('\n', " | ") + &head_start_note.unwrap_or_default()))
        })?;
        let deadline = if is_armed { run.deadline.within(run.node, HA_QUORUM_TIMEOUT) } else { run.deadline };
        run.step("wait for corosync", |run| {
            observe::wait_for_corosync_quorum(run.node, deadline)?;
            // If corosync did not start before pmxcfs, a restart makes pmxcfs connect to it immediately.
            if observe::is_pmxcfs_quorate(run.node)? {
                return Ok(((), "corosync and pmxcfs are quorate".to_owned()));
            }
            services::systemctl(run.node, &["restart", "pve-cluster"], deadline.remaining(run.node))?;
            Ok(((), "quorate; pve-cluster was restarted".to_owned()))
        })?;
        let view = run.step("wait for quorum", |run| {
            let view = observe::wait_until_quorate(run.node, &self.cluster_name, &[], deadline)?;
            observe::wait_until_writable(run.node, deadline)?;
            check_configuration(run.node, &self)?;
            Ok((view, "quorate, /etc/pve is writable".to_owned()))
        })?;
        complete(run, &view, &self.node)
    }

    /// Completes an interrupted creation if the cluster exists and is quorate.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<NewMember>> {
        let Some(cluster_name) = run.mark_value("began").map(str::to_owned) else { return Ok(None) };
        let quorum_deadline = run.deadline.within(run.node, RESUME_QUORUM_TIMEOUT);
        if !run.node.exists(LOCAL_CONF) {
            return Ok(None);
        }
        let Ok(view) = observe::wait_until_quorate(run.node, &cluster_name, &[], quorum_deadline) else {
            return Ok(None);
        };
        observe::wait_until_writable(run.node, run.deadline)?;
        let name = names::own_name(run.node)?;
        complete(run, &view, &name).map(Some)
    }

    /// Separates the node from the cluster that this operation created.
    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let id = run.mark_value("snapshot").unwrap_or_default().to_owned();
        // A creation also discards its snapshot when it succeeds, and may be interrupted before it records that.
        let Some(snapshot) = Snapshot::open(run.node, &id)? else { return Ok(!run.node.exists(LOCAL_CONF)) };
        // If the operation was interrupted long ago, other nodes may have joined the cluster since.
        let has_other_nodes = [SHARED_CONF, LOCAL_CONF].iter().any(|path| {
            // A partially written file cannot be parsed, and is treated as having no other nodes.
            let conf = run.node.read(path).ok().flatten().and_then(|text| CorosyncConf::parse(&text).ok());
            conf.is_some_and(|conf| conf.nodes().len() > 1)
        });
        if has_other_nodes {
            run.warn("the cluster was not rolled back, because other nodes have joined it since".to_owned());
            return Ok(false);
        }
        let has_started = run.mark_value("began").is_some();
        let is_created =
            run.node.exists(SHARED_CONF) || run.node.exists(LOCAL_CONF) || run.node.exists(AUTHKEY);
        // An interrupted separation leaves pmxcfs stopped, possibly with corosync.conf still in its database.
        let is_mounted = run.node.exists(host::pmxcfs::MEMBERS);
        if has_started && (is_created || !is_mounted) {
            let remove_known_hosts = run.mark_value("had_known_hosts") == Some("no");
            run.step("separate this node again", |run| {
                separate(run, |node| {
                    // `pvecm create` writes this file and then renames it (PVE/Corosync.pm, `atomic_write_conf`).
                    node.remove(&format!("{SHARED_CONF}.new"))?;
                    if remove_known_hosts {
                        node.remove(KNOWN_HOSTS)?;
                    }
                    Ok(())
                })?;
                Ok(((), "as described in pvecm(1)".to_owned()))
            })?;
        } else if !is_mounted {
            // Once /root/.ssh has been restored, root's keys are only in pmxcfs.
            run.step("start pve-cluster", |run| Ok((start_pmxcfs(run)?, String::new())))?;
        }
        run.step("restore files", |run| {
            let had_drop_in = run.node.exists(sshd::DROP_IN);
            let sshd_config = run.node.read("/etc/ssh/sshd_config")?;
            snapshot.restore(&MODIFIED_PATHS)?;
            let is_changed = run.node.read("/etc/ssh/sshd_config")? != sshd_config;
            if is_changed || had_drop_in != run.node.exists(sshd::DROP_IN) {
                sshd::reload(run.node)?;
            }
            Ok(((), "content, mode and owner".to_owned()))
        })?;
        snapshot::discard(run.node, &id)?;
        Ok(true)
    }
}

fn complete(run: &mut Run<'_>, view: &ClusterView, name: &str) -> anyhow::Result<NewMember> {
    let fingerprint = run.step("wait for the API", |run| {
        let address = names::own_address(run.node)?;
        let api = observe::wait_for_api(run.node, address, run.deadline)?;
        Ok((api.fingerprint, api.to_string()))
    })?;
    side_effects::sync_corosync_files(run.node)?;
    unshare_cloud_init_blocks(run)?;
    side_effects::restore_root_login_setting(run)?;
    snapshot::discard(run.node, run.id())?;
    Ok(NewMember { node: name.to_owned(), view: view.clone(), fingerprint: Some(fingerprint) })
}

/// Removes the cloud-init entries that block root login from the shared authorized_keys, if this node's own key file
/// also has them. Otherwise the same keys would be blocked on every node that joins.
fn unshare_cloud_init_blocks(run: &mut Run<'_>) -> anyhow::Result<()> {
    let local_keys = run.node.read(sshd::OWN_KEYS)?.unwrap_or_default();
    let shared_keys = run.node.read(root_keys::SHARED)?.unwrap_or_default();
    let mut blocking_lines = root_keys::effective_lines(&shared_keys);
    blocking_lines.retain(|line| {
        line.is_cloud_init_disable_root()
            && local_keys.lines().any(|local_line| local_line.trim() == line.text)
    });
    if blocking_lines.is_empty() {
        return Ok(());
    }
    let keys: Vec<String> = blocking_lines.iter().map(|line| line.key.to_owned()).collect();
    run.step("keep cloud-init's refusals of root to this node", |run| {
        authorized_keys::remove_cloud_init_blocks_in(run, &keys)?;
        Ok(((), format!("moved from {} to {}", root_keys::SHARED, sshd::OWN_KEYS)))
    })
}

const KNOWN_HOSTS: &str = "/etc/pve/priv/known_hosts";

fn check_configuration(node: &Node, request: &Request) -> anyhow::Result<()> {
    let conf = observe::shared_conf(node)?.context("/etc/pve/corosync.conf is missing")?;
    let own_entry = conf
        .node(&request.node)
        .with_context(|| format!("the new corosync.conf does not list this node {:?}", request.node))?;
    let requested = corosync_conf::by_number(&request.links);
    ensure!(
        own_entry.links == requested
            && own_entry.nodeid == request.nodeid
            && own_entry.votes == request.votes,
        "the new corosync.conf has links {:?}, node ID {} and {} votes, but links {requested:?}, node ID {} and {} \
         votes were requested",
        own_entry.links,
        own_entry.nodeid,
        own_entry.votes,
        request.nodeid,
        request.votes
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_names_follow_the_rules_of_proxmox_ve() {
        for name in ["a", "sddc-cluster", "123456789012345", "A1"] {
            assert_eq!(name_problem(name), None, "{name}");
        }
        for name in ["", "1234567890123456", "-a", "a-", "a_b", "a.b", "ä"] {
            assert!(name_problem(name).is_some(), "{name}");
        }
    }

    #[test]
    fn command_line_includes_every_link_with_its_priority() {
        let link =
            |number, address: &str, priority| LinkAddress { number, address: address.into(), priority };
        let request = Request {
            cluster_name: "oracle".into(),
            node: "pve1".into(),
            links: vec![link(0, "10.88.0.11", Some(20)), link(1, "10.89.0.11", None)],
            nodeid: 1,
            votes: 1,
            token_coefficient: Some(125),
        };
        assert_eq!(
            request.pvecm_args().join(" "),
            "create oracle --link0 10.88.0.11,priority=20 --link1 10.89.0.11 --nodeid 1 --votes 1 \
             --token-coefficient 125"
        );
    }
}
