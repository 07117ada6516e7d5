//! Checks of the ways into a node: sshd, root's keys, the API.

use std::net::IpAddr;

use formats::facts::ClusterState;
use formats::finding::Finding;
use formats::root_keys;
use tools::{pveproxy, ssh_keys, sshd};

use super::{Context, Purpose};
use crate::credential::authorized_keys;

pub(super) fn sshd_lets_root_in(context: &Context<'_>) -> anyhow::Result<Finding> {
    let own = context.facts.addresses.first().map_or("127.0.0.1", |own| own.address.as_str());
    let peers: Vec<(&str, &str)> = context
        .peers()
        .filter(|peer| peer.address.parse::<IpAddr>().is_ok())
        .map(|peer| (peer.name.as_str(), peer.address.as_str()))
        .collect();
    // What is so for each peer is so for itself, where it is alone.
    let logins = if peers.is_empty() { vec![(context.facts.node.as_str(), own)] } else { peers };
    let mut faults: Vec<(String, Vec<&str>)> = Vec::new();
    for (name, address) in &logins {
        let Some(settings) = sshd::settings(context.node, address, own)? else {
            return Finding::skipped("there is no sshd on this node");
        };
        let Some(fault) = login_fault(&settings) else { continue };
        match faults.iter_mut().find(|(known, _)| *known == fault) {
            Some((_, names)) => names.push(name),
            None => faults.push((fault, vec![name])),
        }
    }
    if faults.is_empty() {
        return Finding::passed("root can log in with a key");
    }
    let describe = |(fault, names): &(String, Vec<&str>)| match names.len() == logins.len() {
        true => fault.clone(),
        false => format!("{fault} for a login from {}", names.join(", ")),
    };
    let finding = faults.iter().map(describe).collect::<Vec<_>>().join("; ");
    let hint = "allow root to log in with keys (PermitRootLogin prohibit-password, PubkeyAuthentication yes, root among \
                AllowUsers if there are any) and leave AuthorizedKeysFile at its default: migrations log in as root";
    match context.wanted.method.as_deref() {
        Some("ssh" | "token") => Finding::failed(finding, hint),
        _ => Finding::warned(finding, hint),
    }
}

fn login_fault(settings: &sshd::Settings) -> Option<String> {
    if let Some(setting) = settings.locks_root_out() {
        return Some(format!("sshd has {setting}"));
    }
    let is_first = |file: &String| file.ends_with(".ssh/authorized_keys");
    let is_elsewhere = !settings.key_files.is_empty() && !settings.key_files.iter().any(is_first);
    is_elsewhere.then(|| {
        format!(
            "sshd reads root's keys from {} only, not from .ssh/authorized_keys",
            settings.key_files.join(" ")
        )
    })
}

pub(super) fn root_keys_kept(context: &Context<'_>) -> anyhow::Result<Finding> {
    let path = root_keys::SHARED;
    if context.purpose == Purpose::Member {
        return member_keys(context);
    }
    let text = sshd::root_key_lines(context.node)?;
    let own = root_keys::lines(&text).into_iter().filter(|line| line.command.is_none());
    let own: Vec<String> = own.filter_map(|line| ssh_keys::fingerprint_of(line.key)).collect();
    let mut lost = Vec::new();
    for peer in context.peers() {
        // Keys of others that join are not shared. What a plan hands on of a node has no state, and keys of the first only.
        let is_shared = |state| !matches!(state, ClusterState::Standalone | ClusterState::Remnants);
        let Some(facts) = peer.facts().filter(|facts| is_shared(facts.state)) else { continue };
        let forced = facts.forced_keys.iter().filter(|(key, _)| own.contains(key));
        lost.extend(forced.map(|(key, line)| format!("{key}, by {path} line {line} of {}", peer.name)));
    }
    lost.dedup();
    if lost.is_empty() {
        return Finding::passed(format!("{} keys of root stay valid", own.len()));
    }
    Finding::failed(
        format!("keys that let root in here would only run a command in the cluster: {}", lost.join("; ")),
        "remove the line there, or that key from root's authorized_keys on this node and log in with another one",
    )
}

fn member_keys(context: &Context<'_>) -> anyhow::Result<Finding> {
    let shadows = authorized_keys::shadows(context.node)?;
    let lines: Vec<String> = shadows.iter().map(|shadow| shadow.line.to_string()).collect();
    if lines.is_empty() {
        return Finding::passed("no key of this node is restricted by the cluster's");
    }
    let hint = match shadows.iter().all(|shadow| shadow.is_refusal) {
        true => "pve_cluster_trust takes out what cloud-init wrote: run sddc.pve.trust",
        false => "remove these lines, or the keys from the node's own file",
    };
    Finding::warned(
        format!(
            "keys that {} lets in only run a command: {} line {}, read first",
            sshd::OWN_KEYS,
            root_keys::SHARED,
            lines.join(", ")
        ),
        hint,
    )
}

pub(super) fn api_open_to_nodes(context: &Context<'_>) -> anyhow::Result<Finding> {
    let access = pveproxy::access(context.node)?;
    let file = pveproxy::FILE;
    let ip = |text: &str| text.parse::<IpAddr>().ok().filter(|address| !address.is_loopback());
    let own: Vec<IpAddr> =
        context.facts.name_addresses.iter().filter_map(|address| ip(address)).take(1).collect();
    if let (Some(listen), Some(address)) = (access.listen, own.first())
        && listen != *address
    {
        return Finding::failed(
            format!(
                "the API is on {listen} only, and the nodes ask for it on {address}: LISTEN_IP in {file}"
            ),
            format!("take LISTEN_IP out of {file}, then systemctl restart pveproxy"),
        );
    }
    let peers = context.peers().filter_map(|peer| ip(&peer.address));
    let refused: Vec<IpAddr> =
        own.into_iter().chain(peers).filter(|address| !access.lets_in(*address)).collect();
    if refused.is_empty() {
        return Finding::passed("pveproxy accepts all nodes");
    }
    let names = refused.iter().map(IpAddr::to_string).collect::<Vec<_>>();
    // Where the policy is deny, an address must be in the one list and not in the other.
    let is_denied = access.is_closed && refused.iter().any(|address| access.denies(*address));
    let allow: Vec<&str> = access.allow.iter().chain(&names).map(String::as_str).collect();
    Finding::failed(
        format!("pveproxy refuses {}, which are nodes: {file}", names.join(", ")),
        format!(
            "ALLOW_FROM=\"{}\" in {file}{}, then systemctl restart pveproxy",
            allow.join(","),
            if is_denied { " and none of them in DENY_FROM" } else { "" }
        ),
    )
}
