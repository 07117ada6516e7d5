//! What a member is trusted by at present. Reads only.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::ConfNode;
use formats::facts::{NodeFacts, Service};
use formats::inventory::{self, DesiredNode};
use formats::known_hosts::{self, Identity};
use formats::root_keys;
use formats::root_keys::keys_of_former_nodes;
use host::{Deadline, Node};
use observe::node_certificate::{self, EXPIRING};
use tools::sshd::{AUTHORIZED_KEYS, OWN_KEYS};
use tools::{api, names, packages, quorumtool, services, ssh_keys};

use super::{Api, Facts, KnownHosts, Request};
use crate::credential::authorized_keys;
use crate::revoked_keys;

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// For some seconds after a reload, workers from before it go on with the old certificate.
const API_PATIENCE: Duration = Duration::from_secs(15);
const ROOT_KEY: &str = "/root/.ssh/id_rsa.pub";

/// Looks at this node. An error where it is no quorate member of that cluster: nothing in /etc/pve could be repaired.
pub fn look(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Facts> {
    let mut facts = look_at_files(node, request)?;
    match &facts.certificate.problem {
        Some(fault) => {
            let days = if fault.id == EXPIRING { request.renew_days } else { 0 };
            facts.authority_fault = node_certificate::ca_problem(node, days, TOOL_TIMEOUT)?;
        }
        None => facts.api = served(node, deadline),
    }
    Ok(facts)
}

/// The same without the authority and the API.
pub(super) fn look_at_files(node: &Node, request: &Request) -> anyhow::Result<Facts> {
    let own = names::own_name(node)?;
    let members = members(node, &own, &request.cluster_name)?;
    let (identities, unverified) = identities(node, request, &own, &members)?;
    let (key_faults, mut key_notes) = root_keys(node, &own, &members, &identities)?;
    let (former_keys, relink_notes) = keys_in_own_file(node, &members)?;
    key_notes.extend(relink_notes);
    let certificate = node_certificate::inspect(node, &own, request.renew_days, TOOL_TIMEOUT)?;
    let files = known_hosts_files(node, &members)?;
    Ok(Facts {
        own,
        identities,
        unverified,
        files,
        key_faults,
        key_notes,
        former_keys,
        shadows: authorized_keys::shadows(node)?,
        certificate,
        authority_fault: None,
        api: Api::Right,
    })
}

fn members(node: &Node, own: &str, cluster: &str) -> anyhow::Result<Vec<ConfNode>> {
    let conf = observe::shared_conf(node)?.with_context(|| {
        format!("node {own:?} is not in a cluster: run this on the members of {cluster:?}")
    })?;
    let name = conf.cluster_name().unwrap_or_default();
    ensure!(
        name == cluster,
        "node {own:?} is in cluster {name:?}, not {cluster:?}: run this on members of that one"
    );
    let votes = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
    ensure!(
        votes.quorate && observe::is_pmxcfs_quorate(node)?,
        "cluster {cluster:?} has no quorum on {own:?} ({} of {} votes), so nothing in /etc/pve can be repaired: \
         bring its nodes up first",
        votes.total_votes,
        votes.expected_votes
    );
    Ok(conf.nodes())
}

/// The members by name, address and host keys: this one as it is, others as the caller knows them.
fn identities(
    node: &Node,
    request: &Request,
    own: &str,
    members: &[ConfNode],
) -> anyhow::Result<(Vec<Identity>, Vec<String>)> {
    let (mut known, mut unverified) = (Vec::new(), Vec::new());
    let own_facts = own_facts(node)?;
    for member in members {
        let entry = request.nodes.iter().find(|wanted| wanted.name == member.name);
        let facts = if member.name == own { Some(&own_facts) } else { entry.and_then(DesiredNode::facts) };
        let Some(facts) = facts.filter(|facts| !facts.host_keys.is_empty()) else {
            unverified.push(member.name.clone());
            continue;
        };
        ensure!(
            member.name == own || facts.node == member.name,
            "the facts given for node {:?} are those of {:?}: pass each node its own",
            member.name,
            facts.node
        );
        let mut identity = match entry {
            Some(entry) => Identity::new(entry, facts),
            None => Identity::new(&DesiredNode { name: member.name.clone(), ..DesiredNode::default() }, facts),
        };
        member.links.values().for_each(|address| identity.add_name(address));
        known.push(identity);
    }
    Ok((known, unverified))
}

fn own_facts(node: &Node) -> anyhow::Result<NodeFacts> {
    let hostname = node.read("/proc/sys/kernel/hostname")?.unwrap_or_default().trim().to_owned();
    let own = inventory::node_name(&hostname).to_owned();
    let name_addresses = names::resolve(node, &own, TOOL_TIMEOUT)?;
    Ok(NodeFacts {
        node: own,
        hostname,
        name_addresses,
        host_keys: ssh_keys::host_keys(node)?,
        ..NodeFacts::default()
    })
}

fn known_hosts_files(node: &Node, members: &[ConfNode]) -> anyhow::Result<Vec<KnownHosts>> {
    let published = members.iter().map(|member| published(&member.name));
    let mut files = Vec::new();
    for path in known_hosts::FILES.map(str::to_owned).into_iter().chain(published) {
        let link = link_target(node, &path);
        if link.as_deref() == Some(known_hosts::CLUSTER_FILE) {
            continue;
        }
        if let Some(content) = node.read_bytes(&path)? {
            files.push(KnownHosts { path, content, link });
        }
    }
    Ok(files)
}

/// Where PVE keeps a node's host key for the other nodes.
fn published(name: &str) -> String {
    format!("/etc/pve/nodes/{name}/ssh_known_hosts")
}

fn link_target(node: &Node, path: &str) -> Option<String> {
    std::fs::read_link(node.path(path)).ok().map(|target| target.to_string_lossy().into_owned())
}

/// What PVE's own set-up (PVE/Cluster/Setup.pm, `updatecerts_and_ssh`) would repair, and what nobody should repair unasked.
fn root_keys(
    node: &Node,
    own: &str,
    members: &[ConfNode],
    identities: &[Identity],
) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    let (mut faults, mut notes) = (Vec::new(), Vec::new());
    let shared = root_keys::SHARED;
    match link_target(node, AUTHORIZED_KEYS) {
        Some(target) if target == shared => {}
        Some(target) => notes.push(format!(
            "{AUTHORIZED_KEYS} is a link to {target}, not to {shared}: other nodes' keys are not accepted here; remove it and \
             run this again"
        )),
        None if node.exists(AUTHORIZED_KEYS) => {
            faults.push(format!("{AUTHORIZED_KEYS} is a file of its own, not a link to {shared}"));
        }
        None => faults.push(format!("{AUTHORIZED_KEYS} is missing, a link to {shared}")),
    }
    let authorized = node.read(shared)?.unwrap_or_default();
    let key_of =
        |line: &str| line.split_whitespace().find(|word| word.starts_with("AAAA")).map(str::to_owned);
    match node.read(ROOT_KEY)?.as_deref().and_then(key_of) {
        None => faults.push(format!("root has no key {ROOT_KEY} for the other nodes")),
        Some(key) => {
            let mut lines = authorized.lines().filter(|line| !line.starts_with('#'));
            if !lines.clone().any(|line| key_of(line).as_ref() == Some(&key)) {
                faults.push(format!("root's key of {own} is not in {shared}"));
            }
            let comment = format!("root@{own}");
            let is_own = |line: &str| line.split_whitespace().last() == Some(&comment);
            if lines.any(|line| is_own(line) && key_of(line).as_ref() != Some(&key)) {
                notes.push(format!(
                    "{shared} has another key of {comment}, probably from an earlier installation: whoever has it is root on \
                     every member; remove it"
                ));
            }
        }
    }
    let names = members.iter().map(|member| member.name.as_str()).collect();
    let ever = observe::known_node_names(node)?;
    notes.extend(keys_of_former_nodes(&authorized, &names, &ever).into_iter().map(|comment| {
        format!("{shared} has a key of {comment}, a node that the cluster does not list: remove it")
    }));
    faults.extend(unpublished(node, own, identities)?);
    Ok((faults, notes))
}

/// Where root's file is not a link: the keys of former members in it, and notes on which keys are dropped and which are kept.
fn keys_in_own_file(node: &Node, members: &[ConfNode]) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    if link_target(node, AUTHORIZED_KEYS).is_some() {
        return Ok((Vec::new(), Vec::new()));
    }
    let members = members.iter().map(|member| member.name.as_str()).collect();
    let mut former = revoked_keys::still_authorised(node, &members)?;
    let own = node.read(AUTHORIZED_KEYS)?.unwrap_or_default();
    let has_key = |text: &str, key: &str| text.lines().any(|line| root_keys::key_of(line) == Some(key));
    former.retain(|found| has_key(&own, &found.entry.key));
    let dropped = Vec::from_iter(former.iter().map(|found| found.entry.key.clone()));

    let mut elsewhere = String::new();
    for path in [root_keys::SHARED, OWN_KEYS, ROOT_KEY] {
        elsewhere = format!("{elsewhere}\n{}", node.read(path)?.unwrap_or_default());
    }
    let is_moved = |key: &str| !has_key(&elsewhere, key) && !dropped.iter().any(|other| other == key);
    let moved = own.lines().filter(|line| root_keys::key_of(line).is_some_and(is_moved));
    let comments = moved.filter_map(root_keys::comment_of);
    let moved =
        Vec::from_iter(comments.map(|comment| if comment.is_empty() { "(no comment)" } else { comment }));

    let mut notes = Vec::new();
    if !moved.is_empty() {
        notes.push(format!(
            "the keys {} move from {AUTHORIZED_KEYS} to {OWN_KEYS}: delete any there that should not have root access",
            moved.join(", ")
        ));
    }
    if !former.is_empty() {
        let names = BTreeSet::from_iter(former.iter().map(|found| found.node.as_str()));
        notes.push(format!(
            "{AUTHORIZED_KEYS} has keys of the former members {}, which are not kept",
            Vec::from_iter(names).join(", ")
        ));
    }
    Ok((dropped, notes))
}

/// The own host key is not where the other nodes look for it. Before PVE 9 the file may be unknown to the node.
fn unpublished(node: &Node, own: &str, identities: &[Identity]) -> anyhow::Result<Option<String>> {
    let path = published(own);
    let Some(identity) = identities.iter().find(|identity| identity.node == own) else { return Ok(None) };
    let Some(content) = node.read(&path)? else {
        let version =
            packages::pve_version(node)?.and_then(|version| version.pve_cluster).unwrap_or_default();
        let major = version.split('.').next().and_then(|number| number.parse::<u32>().ok());
        return Ok((major >= Some(9)).then(|| format!("{path} is missing")));
    };
    // A wrong key is replaced where it stands.
    let is_there = content.split_whitespace().next() == Some(own)
        && identity.keys.iter().any(|key| content.split_whitespace().nth(1) == Some(&key.algorithm));
    Ok((!is_there).then(|| format!("{path} has no host key of this node")))
}

/// What the API shows, once a reload shortly before is over. While one goes on it is not waited for: another reload would do nothing
/// more, and validation proves what comes of this one.
fn served(node: &Node, deadline: Deadline) -> Api {
    let shown = || -> anyhow::Result<Api> {
        let address = names::own_address(node)?;
        let is_right =
            |patience| observe::wait_for_api(node, address, deadline.within(node, patience)).is_ok();
        let is_reloading = || -> anyhow::Result<bool> {
            Ok(services::query(node, &["pveproxy"], TOOL_TIMEOUT)?.values().any(Service::is_reloading))
        };
        if is_right(Duration::ZERO) || is_reloading()? || is_right(API_PATIENCE) {
            return Ok(Api::Right);
        }
        let expected = observe::own_certificate(node)?.context("this node has no certificate in /etc/pve")?;
        let shown = api::served_certificate(node, address, TOOL_TIMEOUT)?;
        Ok(if shown == expected { Api::Right } else { Api::Other(shown.to_string()) })
    };
    shown().unwrap_or_else(|error| Api::Silent(format!("the API's certificate can't be checked: {error:#}")))
}
