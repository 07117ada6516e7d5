//! Inspects the host keys, root keys and certificate of this member. Changes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use formation::credential::authorized_keys;
use formats::corosync_conf::ConfNode;
use formats::facts::{NodeFacts, Service};
use formats::inventory::{self, DesiredNode};
use formats::known_hosts::{self, Identity};
use formats::package_version;
use formats::root_keys;
use formats::root_keys::keys_of_former_nodes;
use host::{Deadline, Node};
use observe::node_certificate::{self, EXPIRING};
use tools::sshd::{AUTHORIZED_KEYS, OWN_KEYS};
use tools::{api, names, packages, quorumtool, services, ssh_keys};

use super::{ApiCertificate, Facts, KnownHosts, Request};
use crate::trust::member_keys::{self, ROOT_KEY};
use crate::trust::revoked_keys;

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the API to serve the right certificate. After a reload, old workers keep using the previous one
/// for a few seconds.
const API_TIMEOUT: Duration = Duration::from_secs(15);

/// Inspects this node. Fails unless it is a quorate member of the requested cluster, because otherwise nothing in
/// /etc/pve could be repaired.
pub fn inspect(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Facts> {
    let mut facts = inspect_files(node, request)?;
    match &facts.certificate.problem {
        Some(problem) => {
            let days = if problem.id == EXPIRING { request.renew_days } else { 0 };
            facts.ca_problem = node_certificate::ca_problem(node, days, TOOL_TIMEOUT)?;
        }
        None => facts.api = check_api_certificate(node, deadline),
    }
    Ok(facts)
}

/// Like [`inspect`], but does not check the CA or the API.
pub(super) fn inspect_files(node: &Node, request: &Request) -> anyhow::Result<Facts> {
    let node_name = names::own_name(node)?;
    let members = quorate_members(node, &node_name, &request.cluster_name)?;
    let (identities, unverified) = identities(node, request, &node_name, &members)?;
    let (key_problems, mut key_notes) = check_root_keys(node, &node_name, &members, &identities)?;
    let (former_keys, relink_notes) = inspect_local_key_file(node, &members)?;
    key_notes.extend(relink_notes);
    let certificate = node_certificate::inspect(node, &node_name, request.renew_days, TOOL_TIMEOUT)?;
    let files = known_hosts_files(node, &members)?;
    let unrecorded_key = member_keys::unrecorded_key(node, &node_name)?;
    Ok(Facts {
        node_name,
        identities,
        unverified,
        known_hosts_files: files,
        key_problems,
        key_notes,
        former_keys,
        unrecorded_key,
        shadowing_entries: authorized_keys::shadowing_lines(node)?,
        certificate,
        ca_problem: None,
        api: ApiCertificate::Expected,
    })
}

fn quorate_members(node: &Node, own_name: &str, cluster: &str) -> anyhow::Result<Vec<ConfNode>> {
    let conf = observe::shared_conf(node)?.with_context(|| {
        format!("node {own_name:?} is not in a cluster: run this on the members of {cluster:?}")
    })?;
    let name = conf.cluster_name().unwrap_or_default();
    ensure!(
        name == cluster,
        "node {own_name:?} is in cluster {name:?}, not {cluster:?}: run this on the members of the requested cluster"
    );
    let quorum = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
    ensure!(
        quorum.quorate && observe::is_pmxcfs_quorate(node)?,
        "cluster {cluster:?} has no quorum on {own_name:?} ({} of {} votes), so nothing in /etc/pve can be repaired: \
         bring its nodes online first",
        quorum.total_votes,
        quorum.expected_votes
    );
    Ok(conf.nodes())
}

/// Returns the names, addresses and host keys of the members, and the members whose host keys are unknown. This node's
/// keys are read locally, and those of other members come from the request.
fn identities(
    node: &Node,
    request: &Request,
    own_name: &str,
    members: &[ConfNode],
) -> anyhow::Result<(Vec<Identity>, Vec<String>)> {
    let (mut verified, mut unverified) = (Vec::new(), Vec::new());
    let own_facts = own_facts(node)?;
    for member in members {
        let entry = request.nodes.iter().find(|desired| desired.name == member.name);
        let facts =
            if member.name == own_name { Some(&own_facts) } else { entry.and_then(DesiredNode::facts) };
        let Some(facts) = facts.filter(|facts| !facts.host_keys.is_empty()) else {
            unverified.push(member.name.clone());
            continue;
        };
        ensure!(
            member.name == own_name || facts.node == member.name,
            "the facts given for node {:?} belong to {:?}: pass each node its own facts",
            member.name,
            facts.node
        );
        let mut identity = match entry {
            Some(entry) => Identity::new(entry, facts),
            None => {
                Identity::new(&DesiredNode { name: member.name.clone(), ..DesiredNode::default() }, facts)
            }
        };
        member.links.values().for_each(|address| identity.add_name(address));
        verified.push(identity);
    }
    Ok((verified, unverified))
}

fn own_facts(node: &Node) -> anyhow::Result<NodeFacts> {
    let hostname = node.read("/proc/sys/kernel/hostname")?.unwrap_or_default().trim().to_owned();
    let own_name = inventory::node_name(&hostname).to_owned();
    let name_addresses = names::resolve(node, &own_name, TOOL_TIMEOUT)?;
    Ok(NodeFacts {
        node: own_name,
        hostname,
        name_addresses,
        host_keys: ssh_keys::host_keys(node)?,
        ..NodeFacts::default()
    })
}

fn known_hosts_files(node: &Node, members: &[ConfNode]) -> anyhow::Result<Vec<KnownHosts>> {
    let published_paths = members.iter().map(|member| published_key_path(&member.name));
    let mut files = Vec::new();
    for path in known_hosts::FILES.map(str::to_owned).into_iter().chain(published_paths) {
        let symlink_target = link_target(node, &path);
        if symlink_target.as_deref() == Some(known_hosts::CLUSTER_FILE) {
            continue;
        }
        if let Some(content) = node.read_bytes(&path)? {
            files.push(KnownHosts { path, content, link_target: symlink_target });
        }
    }
    Ok(files)
}

/// Returns the path at which Proxmox VE publishes a node's host key for the other nodes.
fn published_key_path(name: &str) -> String {
    format!("/etc/pve/nodes/{name}/ssh_known_hosts")
}

fn link_target(node: &Node, path: &str) -> Option<String> {
    node.files().read_link(path).ok().map(|target| target.to_string_lossy().into_owned())
}

/// Checks root's keys. Returns the problems that the Proxmox VE setup repairs (PVE/Cluster/Setup.pm,
/// `updatecerts_and_ssh`), and notes on those that must not be repaired automatically.
fn check_root_keys(
    node: &Node,
    own_name: &str,
    members: &[ConfNode],
    identities: &[Identity],
) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    let (mut problems, mut notes) = (Vec::new(), Vec::new());
    let shared = root_keys::SHARED;
    match link_target(node, AUTHORIZED_KEYS) {
        Some(target) if target == shared => {}
        Some(target) => notes.push(format!(
            "{AUTHORIZED_KEYS} is a symlink to {target} instead of {shared}, so the keys of other nodes are not \
             accepted on this node: remove the symlink and run this again"
        )),
        None if node.exists(AUTHORIZED_KEYS) => {
            problems.push(format!("{AUTHORIZED_KEYS} is a regular file instead of a symlink to {shared}"));
        }
        None => problems.push(format!("{AUTHORIZED_KEYS} is missing and should be a symlink to {shared}")),
    }
    let authorized = node.read(shared)?.unwrap_or_default();
    let key_of =
        |line: &str| line.split_whitespace().find(|field| field.starts_with("AAAA")).map(str::to_owned);
    match node.read(ROOT_KEY)?.as_deref().and_then(key_of) {
        None => problems
            .push(format!("root's key {ROOT_KEY}, which is needed to log in to the other nodes, is missing")),
        Some(key) => {
            let mut lines = authorized.lines().filter(|line| !line.starts_with('#'));
            if !lines.clone().any(|line| key_of(line).as_ref() == Some(&key)) {
                problems.push(format!("the root key of {own_name} is not in {shared}"));
            }
            let comment = format!("root@{own_name}");
            let is_own = |line: &str| line.split_whitespace().last() == Some(&comment);
            if lines.any(|line| is_own(line) && key_of(line).as_ref() != Some(&key)) {
                notes.push(format!(
                    "{shared} has a different key for {comment}, probably from an earlier installation, which grants \
                     root access on every member: remove it"
                ));
            }
        }
    }
    let names = members.iter().map(|member| member.name.as_str()).collect();
    let known_nodes = observe::known_node_names(node)?;
    notes.extend(keys_of_former_nodes(&authorized, &names, &known_nodes).into_iter().map(|comment| {
        format!("{shared} has a key for {comment}, a node that is not in the cluster: remove it")
    }));
    problems.extend(published_key_problem(node, own_name, identities)?);
    Ok((problems, notes))
}

/// If root's `authorized_keys` is not a symlink, returns the keys of former members that the file contains, and notes
/// about which keys are dropped and which are kept.
fn inspect_local_key_file(node: &Node, members: &[ConfNode]) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    if link_target(node, AUTHORIZED_KEYS).is_some() {
        return Ok((Vec::new(), Vec::new()));
    }
    let members = members.iter().map(|member| member.name.as_str()).collect();
    let mut former_keys = revoked_keys::still_authorised(node, &members)?;
    let local_keys = node.read(AUTHORIZED_KEYS)?.unwrap_or_default();
    let has_key = |text: &str, key: &str| text.lines().any(|line| root_keys::key_of(line) == Some(key));
    former_keys.retain(|former_key| has_key(&local_keys, &former_key.entry.key));
    let dropped: Vec<_> = former_keys.iter().map(|former_key| former_key.entry.key.clone()).collect();

    let mut other_key_files = String::new();
    for path in [root_keys::SHARED, OWN_KEYS, ROOT_KEY] {
        other_key_files = format!("{other_key_files}\n{}", node.read(path)?.unwrap_or_default());
    }
    let is_moved = |key: &str| !has_key(&other_key_files, key) && !dropped.iter().any(|other| other == key);
    let moved = local_keys.lines().filter(|line| root_keys::key_of(line).is_some_and(is_moved));
    let comments = moved.filter_map(root_keys::comment_of);
    let moved: Vec<_> =
        comments.map(|comment| if comment.is_empty() { "(no comment)" } else { comment }).collect();

    let mut notes = Vec::new();
    if !moved.is_empty() {
        notes.push(format!(
            "the keys {} are moved from {AUTHORIZED_KEYS} to {OWN_KEYS}: delete any of them that should not have \
             root access",
            moved.join(", ")
        ));
    }
    if !former_keys.is_empty() {
        let names: BTreeSet<_> = former_keys.iter().map(|former_key| former_key.node.as_str()).collect();
        notes.push(format!(
            "{AUTHORIZED_KEYS} has keys of the former members {}, which are dropped",
            Vec::from_iter(names).join(", ")
        ));
    }
    Ok((dropped, notes))
}

/// Returns a problem if this node's host key is not published for the other nodes. Before Proxmox VE 9, a missing file
/// is accepted, because the node may not use it.
fn published_key_problem(
    node: &Node,
    own_name: &str,
    identities: &[Identity],
) -> anyhow::Result<Option<String>> {
    let path = published_key_path(own_name);
    let Some(identity) = identities.iter().find(|identity| identity.node == own_name) else {
        return Ok(None);
    };
    let Some(content) = node.read(&path)? else {
        let version =
            packages::pve_version(node)?.and_then(|version| version.pve_cluster).unwrap_or_default();
        return Ok((package_version::major(&version) >= Some(9)).then(|| format!("{path} is missing")));
    };
    // A wrong key is not reported here, because it is replaced in place like any other `known_hosts` entry.
    let is_published = content.split_whitespace().next() == Some(own_name)
        && identity.keys.iter().any(|key| content.split_whitespace().nth(1) == Some(&key.algorithm));
    Ok((!is_published).then(|| format!("{path} has no host key for this node")))
}

/// Checks which certificate the API serves, allowing time for a recent reload to take effect.
///
/// Does not wait for a reload that is still in progress: another reload would achieve nothing, and validation verifies
/// the result later.
fn check_api_certificate(node: &Node, deadline: Deadline) -> ApiCertificate {
    let check = || -> anyhow::Result<ApiCertificate> {
        let address = names::own_address(node)?;
        let serves_expected =
            |timeout| observe::wait_for_api(node, address, deadline.within(node, timeout)).is_ok();
        let is_reloading = || -> anyhow::Result<bool> {
            Ok(services::query(node, &["pveproxy"], TOOL_TIMEOUT)?.values().any(Service::is_reloading))
        };
        if serves_expected(Duration::ZERO) || is_reloading()? || serves_expected(API_TIMEOUT) {
            return Ok(ApiCertificate::Expected);
        }
        let expected = observe::own_certificate(node)?.context("this node has no certificate in /etc/pve")?;
        let served = api::served_certificate(node, address, TOOL_TIMEOUT)?;
        Ok(if served == expected {
            ApiCertificate::Expected
        } else {
            ApiCertificate::Different(served.to_string())
        })
    };
    check().unwrap_or_else(|error| {
        ApiCertificate::Unknown(format!("the API certificate cannot be checked: {error:#}"))
    })
}
