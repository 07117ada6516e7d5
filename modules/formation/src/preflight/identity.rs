//! Checks that the node's identity is unique and stable: its name, machine ID, addresses and host keys. Also detects
//! leftovers from a rename.

use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::inventory::{self, DesiredNode};
use formats::known_hosts::{self, Identity};
use formats::network::addresses_equal;
use host::{Cmd, SecretString};
use tools::cloud_init::{self, Setting};

use super::Context;

fn peers_with_facts<'a>(context: &'a Context<'_>) -> Vec<(&'a DesiredNode, &'a NodeFacts)> {
    context.peers().filter_map(|peer| Some((peer, peer.facts()?))).collect()
}

pub(super) fn hostname_persists(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(text) = context.node.read("/etc/hostname")? else {
        return Finding::skipped("/etc/hostname does not exist");
    };
    let after_boot = inventory::node_name(text.trim());
    let current = context.facts.node.as_str();
    if after_boot == current {
        return Finding::passed(format!("the host name is {current:?} and will be the same after a reboot"));
    }
    Finding::failed(
        format!(
            "the host name is {current:?}, but /etc/hostname will change it to {after_boot:?} at the next boot"
        ),
        format!(
            "run hostnamectl set-hostname {current}, or reboot first if {after_boot:?} is the correct name"
        ),
    )
}

pub(super) fn hosts_file_persists(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(config) = cloud_init::read(context.node)? else {
        return Finding::skipped("cloud-init does not run on this node");
    };
    let hint = |setting: &Setting, line: &str| {
        if setting.is_from_instance_data() {
            format!(
                "set \"{line}\" in the host's user data, or disable cloud-init with touch /etc/cloud/cloud-init.disabled"
            )
        } else {
            format!("add \"{line}\" to /etc/cloud/cloud.cfg.d/99-pve.cfg")
        }
    };
    if let Some(setting) = cloud_init::managed_hosts(&config) {
        let template = context.node.read("/etc/cloud/templates/hosts.debian.tmpl")?.unwrap_or_default();
        let is_in_template =
            |node: &DesiredNode| template.split_whitespace().any(|field| field == node.address);
        let nodes = &context.requirements.nodes;
        // A template that contains all nodes is a valid alternative to disabling the setting.
        let template_has_all_nodes =
            setting.value != "localhost" && !nodes.is_empty() && nodes.iter().all(is_in_template);
        if !template_has_all_nodes {
            return Finding::failed(
                format!(
                    "cloud-init rewrites /etc/hosts at boot (manage_etc_hosts: {} in {}), which maps the node's name \
                     to 127.0.1.1 and prevents pve-cluster from starting",
                    setting.value, setting.file
                ),
                hint(&setting, "manage_etc_hosts: false"),
            );
        }
    }
    match cloud_init::new_hostname(context.node, &config, &context.facts.node)? {
        None => Finding::passed("cloud-init changes neither /etc/hosts nor the host name"),
        Some(setting) => Finding::failed(
            format!("cloud-init renames the node to {:?} at boot (see {})", setting.value, setting.file),
            hint(&setting, "preserve_hostname: true"),
        ),
    }
}

/// Checks that corosync.conf, pmxcfs and the certificate use the node's current address. pmxcfs announces the address
/// that the node's name resolved to when pmxcfs started (pve-cluster, `.members`).
pub(super) fn address_current(context: &Context<'_>) -> anyhow::Result<Finding> {
    let facts = context.facts;
    let Some(entry) =
        facts.cluster.as_ref().and_then(|conf| conf.nodes.iter().find(|node| node.name == facts.node))
    else {
        return Finding::skipped("the node is not in a cluster");
    };
    let is_own_address = |address: &str| {
        facts.addresses.iter().any(|own_address| addresses_equal(&own_address.address, address))
    };
    // A ring address that is a name is resolved by corosync and is not checked here.
    let is_missing = |address: &str| address.parse::<std::net::IpAddr>().is_ok() && !is_own_address(address);
    if let Some((link, address)) = entry.links.iter().find(|(_, address)| is_missing(address)) {
        return Finding::failed(
            format!(
                "corosync.conf uses {address} for link {link} of this node, but no interface has that address"
            ),
            format!(
                "restore that address on the node, or correct ring{link}_addr in /etc/pve/corosync.conf and increase \
                 config_version"
            ),
        );
    }
    let Some(current) = facts.name_addresses.iter().find(|address| is_own_address(address)) else {
        return Finding::skipped("the node's name does not resolve to any of its addresses");
    };
    let matches_name =
        |candidate: &&String| facts.name_addresses.iter().any(|address| addresses_equal(address, candidate));
    if let Some(announced) = facts.pmxcfs.address.as_ref().filter(|address| !matches_name(address)) {
        return Finding::failed(
            format!("pmxcfs announces this node at {announced}, but its name resolves to {current}"),
            "run systemctl restart pve-cluster, then pvecm updatecerts --force and systemctl reload-or-restart \
             pveproxy",
        );
    }
    let certificate =
        context.node.read(&format!("/etc/pve/nodes/{}/pve-ssl.pem", facts.node))?.unwrap_or_default();
    let command = Cmd::new("openssl", ["x509", "-noout", "-checkip", current.as_str()], context.timeout);
    if !context.node.run(&command.stdin(SecretString::from(certificate)))?.stdout.contains("does NOT match") {
        Finding::passed(format!("the address {current} is used consistently"))
    } else {
        Finding::warned(
            format!("the node's certificate does not include its address {current}"),
            "run pvecm updatecerts --force, then systemctl reload-or-restart pveproxy",
        )
    }
}

pub(super) fn local_directory_matches_name(context: &Context<'_>) -> anyhow::Result<Finding> {
    if !context.facts.pmxcfs.mounted {
        return Finding::skipped("/etc/pve is not mounted");
    }
    let own_name = &context.facts.node;
    let hint = "run systemctl restart pve-cluster, then pvecm updatecerts --force, and move any files that remain under the \
         old name";
    let link = context.node.files().read_link("/etc/pve/local")?;
    let target_name = link.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    if target_name != *own_name {
        return Finding::failed(
            format!(
                "/etc/pve/local points to the directory of {target_name:?}, but the node is named {own_name:?}"
            ),
            hint,
        );
    }
    match context.node.exists(&format!("/etc/pve/nodes/{own_name}")) {
        true => Finding::passed(format!("/etc/pve/local points to the directory of {own_name:?}")),
        false if context.has_unfinished_join() => {
            Finding::skipped("the node gets its directory when its join is finished")
        }
        false => Finding::failed(format!("/etc/pve/nodes/{own_name} does not exist"), hint),
    }
}

pub(super) fn machine_id_unique(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own_id) = context.facts.machine_id.as_deref().filter(|id| !id.is_empty()) else {
        return Finding::failed("the node has no /etc/machine-id", "run systemd-machine-id-setup");
    };
    let peers = peers_with_facts(context);
    if peers.is_empty() {
        return Finding::skipped("no facts are available from the other nodes");
    }
    let clones: Vec<&str> = peers
        .iter()
        .filter(|(_, facts)| facts.machine_id.as_deref() == Some(own_id))
        .map(|(peer, _)| peer.name.as_str())
        .collect();
    if clones.is_empty() {
        return Finding::passed(format!("the machine ID differs from those of {} other nodes", peers.len()));
    }
    Finding::failed(
        format!("{} has the same /etc/machine-id, so one node is a clone of the other", clones.join(", ")),
        "on the clone, run rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup, generate new \
         SSH host keys, and reboot",
    )
}

pub(super) fn addresses_unique(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own_node) = context.own_node() else {
        return Finding::skipped("this node is not one of the requested nodes");
    };
    let peers = peers_with_facts(context);
    if peers.is_empty() {
        return Finding::skipped("no facts are available from the other nodes");
    }
    let mut own_addresses: Vec<String> =
        own_node.addresses().into_values().chain([own_node.address.clone()]).collect();
    own_addresses.sort();
    own_addresses.dedup();
    let mut conflicts = Vec::new();
    for (peer, facts) in &peers {
        if facts.node == context.facts.node {
            conflicts.push(format!("{} also has the host name {:?}", peer.name, facts.node));
        }
        for address in &own_addresses {
            if let Some(peer_address) =
                facts.addresses.iter().find(|peer_address| addresses_equal(&peer_address.address, address))
            {
                conflicts.push(format!(
                    "{address} is also configured on {} of {}",
                    peer_address.interface, peer.name
                ));
            }
        }
    }
    if conflicts.is_empty() {
        return Finding::passed(format!("the node's name and {} addresses are unique", own_addresses.len()));
    }
    Finding::failed(conflicts.join("; "), "give each node a unique name and unique addresses")
}

pub(super) fn known_hosts_match(context: &Context<'_>) -> anyhow::Result<Finding> {
    let peers = peers_with_facts(context);
    if peers.is_empty() {
        return Finding::skipped("the other nodes' host keys are not known");
    }
    let identities: Vec<Identity> = peers.iter().map(|(peer, facts)| Identity::new(peer, facts)).collect();
    let mut problems = Vec::new();
    for path in known_hosts::FILES {
        let content = context.node.read_bytes(path)?.unwrap_or_default();
        let Some(repair) = known_hosts::repair(&content, &identities) else { continue };
        for conflict in repair.conflicts {
            problems.push(format!(
                "{path} contains a different {} key for {}",
                conflict.algorithm, conflict.node
            ));
        }
    }
    problems.dedup();
    if problems.is_empty() {
        return Finding::passed(format!("no conflicting host keys are stored for {} nodes", peers.len()));
    }
    Finding::failed(
        problems.join("; "),
        "find out why the key changed, then run sddc.pve.trust. On a standalone node, run ssh-keygen -R NAME -f FILE",
    )
}
