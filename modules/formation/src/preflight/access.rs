//! Checks of remote access to a node: sshd, root's authorised keys and the API.

use std::net::IpAddr;

use formats::facts::ClusterState;
use formats::finding::Finding;
use formats::root_keys;
use tools::{pveproxy, ssh_keys, sshd};

use super::{Context, Purpose};
use crate::credential::authorized_keys;

pub(super) fn sshd_allows_root_login(context: &Context<'_>) -> anyhow::Result<Finding> {
    let own_address =
        context.facts.addresses.first().map_or("127.0.0.1", |own_address| own_address.address.as_str());
    let peers: Vec<(&str, &str)> = context
        .peers()
        .filter(|peer| peer.address.parse::<IpAddr>().is_ok())
        .map(|peer| (peer.name.as_str(), peer.address.as_str()))
        .collect();
    // A node without peers checks a login from its own address instead.
    let logins = if peers.is_empty() { vec![(context.facts.node.as_str(), own_address)] } else { peers };
    let mut problems: Vec<(String, Vec<&str>)> = Vec::new();
    for (name, address) in &logins {
        let Some(settings) = sshd::settings(context.node, address, own_address)? else {
            return Finding::skipped("sshd is not installed on this node");
        };
        let Some(problem) = login_problem(&settings) else { continue };
        match problems.iter_mut().find(|(existing, _)| *existing == problem) {
            Some((_, names)) => names.push(name),
            None => problems.push((problem, vec![name])),
        }
    }
    if problems.is_empty() {
        return Finding::passed("root can log in with a key");
    }
    let describe = |(problem, names): &(String, Vec<&str>)| {
        if names.len() == logins.len() {
            problem.clone()
        } else {
            format!("{problem} for logins from {}", names.join(", "))
        }
    };
    let finding = problems.iter().map(describe).collect::<Vec<_>>().join("; ");
    let hint = "migrations log in as root, so allow root to log in with a key (PermitRootLogin prohibit-password, \
         PubkeyAuthentication yes, and root in AllowUsers if that is set), and leave AuthorizedKeysFile at its \
         default";
    match context.requirements.method.as_deref() {
        Some("ssh" | "token") => Finding::failed(finding, hint),
        _ => Finding::warned(finding, hint),
    }
}

fn login_problem(settings: &sshd::Settings) -> Option<String> {
    if let Some(setting) = settings.root_lockout() {
        return Some(format!("sshd is configured with {setting}"));
    }
    let is_default_file = |file: &String| file.ends_with(".ssh/authorized_keys");
    let uses_other_files = !settings.key_files.is_empty() && !settings.key_files.iter().any(is_default_file);
    uses_other_files.then(|| {
        format!(
            "sshd reads root's keys only from {}, not from .ssh/authorized_keys",
            settings.key_files.join(" ")
        )
    })
}

pub(super) fn root_keys_stay_valid(context: &Context<'_>) -> anyhow::Result<Finding> {
    let path = root_keys::SHARED;
    if context.purpose == Purpose::Member {
        return check_member_keys(context);
    }
    let text = sshd::root_key_lines(context.node)?;
    let own_keys = root_keys::effective_lines(&text).into_iter().filter(|line| line.command.is_none());
    let own_keys: Vec<String> = own_keys.filter_map(|line| ssh_keys::fingerprint_of(line.key)).collect();
    let mut restricted_keys = Vec::new();
    for peer in context.peers() {
        // The keys of other joining nodes are not shared with the cluster. Facts that come from a plan have no cluster
        // state, and contain keys only for the primary.
        let is_shared = |state| !matches!(state, ClusterState::Standalone | ClusterState::Leftovers);
        let Some(facts) = peer.facts().filter(|facts| is_shared(facts.state)) else { continue };
        let forced = facts.forced_keys.iter().filter(|(key, _)| own_keys.contains(key));
        restricted_keys
            .extend(forced.map(|(key, line)| format!("{key}, in {path} line {line} on {}", peer.name)));
    }
    restricted_keys.dedup();
    if restricted_keys.is_empty() {
        return Finding::passed(format!("{} authorised keys for root remain valid", own_keys.len()));
    }
    Finding::failed(
        format!(
            "keys that allow root to log in to this node would be restricted to a forced command in the cluster: {}",
            restricted_keys.join("; ")
        ),
        "remove that line, or remove the key from root's authorized_keys on this node and log in with another key",
    )
}

fn check_member_keys(context: &Context<'_>) -> anyhow::Result<Finding> {
    // Another check reports the missing mount, unless the next step recovers the operation that has caused it.
    if !context.facts.pmxcfs.mounted {
        return Finding::skipped("/etc/pve is not mounted");
    }
    let shadows = authorized_keys::shadowing_lines(context.node)?;
    let lines: Vec<String> = shadows.iter().map(|shadow| shadow.line.to_string()).collect();
    if lines.is_empty() {
        return Finding::passed(
            "the cluster's authorized_keys file does not restrict any of this node's keys",
        );
    }
    let hint = if shadows.iter().all(|shadow| shadow.is_cloud_init_block) {
        "pve_cluster_trust removes the lines that cloud-init wrote: run sddc.pve.trust"
    } else {
        "remove these lines, or remove the keys from the node's own file"
    };
    Finding::warned(
        format!(
            "keys that {} authorises are restricted to a forced command by {} line {}, which sshd reads first",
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
    let parse_address = |text: &str| text.parse::<IpAddr>().ok().filter(|address| !address.is_loopback());
    let own_addresses: Vec<IpAddr> =
        context.facts.name_addresses.iter().filter_map(|address| parse_address(address)).take(1).collect();
    if let (Some(listen), Some(address)) = (access.listen, own_addresses.first())
        && listen != *address
    {
        return Finding::failed(
            format!(
                "the API listens only on {listen}, but the nodes connect to {address} (LISTEN_IP in {file})"
            ),
            format!("remove LISTEN_IP from {file}, then run systemctl restart pveproxy"),
        );
    }
    let peers = context.peers().filter_map(|peer| parse_address(&peer.address));
    let refused: Vec<IpAddr> =
        own_addresses.into_iter().chain(peers).filter(|address| !access.allows(*address)).collect();
    if refused.is_empty() {
        return Finding::passed("pveproxy accepts all nodes");
    }
    let refused_addresses = refused.iter().map(IpAddr::to_string).collect::<Vec<_>>();
    // With the deny policy, an address must be in ALLOW_FROM and must not be in DENY_FROM.
    let is_denied = access.is_default_deny && refused.iter().any(|address| access.denies(*address));
    let allow: Vec<&str> = access.allow.iter().chain(&refused_addresses).map(String::as_str).collect();
    Finding::failed(
        format!("pveproxy rejects the node addresses {} (see {file})", refused_addresses.join(", ")),
        format!(
            "set ALLOW_FROM=\"{}\" in {file}{}, then run systemctl restart pveproxy",
            allow.join(","),
            if is_denied { " and make sure that DENY_FROM matches none of them" } else { "" }
        ),
    )
}
