//! Checks that this node is nobody else: names, machine id, addresses, host keys, and what a renaming leaves.

use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::inventory::{self, WantedNode};
use formats::known_hosts::{self, Identity};
use formats::network::is_same;
use host::{Cmd, SecretString};
use tools::cloud_init::{self, Setting};

use super::Context;

fn known_peers<'a>(context: &'a Context<'_>) -> Vec<(&'a WantedNode, &'a NodeFacts)> {
    context.peers().filter_map(|peer| Some((peer, peer.facts()?))).collect()
}

pub(super) fn hostname_kept(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(text) = context.node.read("/etc/hostname")? else {
        return Finding::skipped("there is no /etc/hostname");
    };
    let (kept, now) = (inventory::node_name(text.trim()), context.facts.node.as_str());
    if kept == now {
        return Finding::passed(format!("{now:?} now and after a boot"));
    }
    Finding::failed(
        format!("the host name is {now:?} now and will be {kept:?} after a boot: /etc/hostname"),
        format!("hostnamectl set-hostname {now}, or reboot first if {kept:?} is right"),
    )
}

pub(super) fn hosts_kept(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(config) = cloud_init::read(context.node)? else {
        return Finding::skipped("cloud-init does not run on this node");
    };
    let hint = |setting: &Setting, line: &str| match setting.is_of_instance() {
        true => format!(
            "\"{line}\" in the machine's user data, or switch cloud-init off: touch /etc/cloud/cloud-init.disabled"
        ),
        false => format!("put \"{line}\" into /etc/cloud/cloud.cfg.d/99-pve.cfg"),
    };
    if let Some(setting) = cloud_init::managed_hosts(&config) {
        let template = context.node.read("/etc/cloud/templates/hosts.debian.tmpl")?.unwrap_or_default();
        let is_in_it = |node: &WantedNode| template.split_whitespace().any(|word| word == node.address);
        let nodes = &context.wanted.nodes;
        // Who has put all nodes into the template has found the other way.
        let has_all = setting.value != "localhost" && !nodes.is_empty() && nodes.iter().all(is_in_it);
        if !has_all {
            return Finding::failed(
                format!(
                    "cloud-init writes /etc/hosts when the node boots (manage_etc_hosts: {} in {}): its name is then on \
                     127.0.1.1, and pve-cluster does not start",
                    setting.value, setting.file
                ),
                hint(&setting, "manage_etc_hosts: false"),
            );
        }
    }
    match cloud_init::new_hostname(context.node, &config, &context.facts.node)? {
        None => Finding::passed("cloud-init leaves /etc/hosts and the host name alone"),
        Some(setting) => Finding::failed(
            format!("cloud-init calls the node {:?} when it boots: {}", setting.value, setting.file),
            hint(&setting, "preserve_hostname: true"),
        ),
    }
}

/// pmxcfs gives the others the address that the name had when it started (pve-cluster, `.members`).
pub(super) fn address_current(context: &Context<'_>) -> anyhow::Result<Finding> {
    let facts = context.facts;
    let Some(listed) =
        facts.cluster.as_ref().and_then(|conf| conf.nodes.iter().find(|node| node.name == facts.node))
    else {
        return Finding::skipped("the node is not in a cluster");
    };
    let is_own = |address: &str| facts.addresses.iter().any(|own| is_same(&own.address, address));
    // A name as ring address is corosync's to resolve.
    let is_gone = |address: &str| address.parse::<std::net::IpAddr>().is_ok() && !is_own(address);
    if let Some((link, address)) = listed.links.iter().find(|(_, address)| is_gone(address)) {
        return Finding::failed(
            format!(
                "corosync.conf has {address} as link {link} of this node, which is on none of its interfaces"
            ),
            format!(
                "give the node that address again, or correct ring{link}_addr in /etc/pve/corosync.conf and raise config_version"
            ),
        );
    }
    let Some(now) = facts.name_addresses.iter().find(|address| is_own(address)) else {
        return Finding::skipped("the node's name resolves to none of its addresses");
    };
    let is_known =
        |candidate: &&String| facts.name_addresses.iter().any(|address| is_same(address, candidate));
    if let Some(candidate) = facts.pmxcfs.address.as_ref().filter(|candidate| !is_known(candidate)) {
        return Finding::failed(
            format!("pmxcfs announces this node at {candidate}, but its name resolves to {now}"),
            "systemctl restart pve-cluster, then pvecm updatecerts --force and systemctl reload-or-restart pveproxy",
        );
    }
    let certificate =
        context.node.read(&format!("/etc/pve/nodes/{}/pve-ssl.pem", facts.node))?.unwrap_or_default();
    let look = Cmd::new("openssl", ["x509", "-noout", "-checkip", now.as_str()], context.timeout);
    match context.node.run(&look.stdin(SecretString::from(certificate)))?.stdout.contains("does NOT match") {
        false => Finding::passed(format!("{now} everywhere")),
        true => Finding::warned(
            format!("the node's certificate does not have its address {now}"),
            "pvecm updatecerts --force, then systemctl reload-or-restart pveproxy",
        ),
    }
}

pub(super) fn local_directory_own(context: &Context<'_>) -> anyhow::Result<Finding> {
    if !context.facts.pmxcfs.mounted {
        return Finding::skipped("/etc/pve is not mounted");
    }
    let own = &context.facts.node;
    let hint = "systemctl restart pve-cluster, then pvecm updatecerts --force, and move what is left of the old name";
    let local = context.node.path("/etc/pve/local");
    let link = std::fs::read_link(local)?;
    let points_to = link.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    if points_to != *own {
        return Finding::failed(
            format!("/etc/pve/local belongs to {points_to:?} and the node is {own:?}"),
            hint,
        );
    }
    match context.node.exists(&format!("/etc/pve/nodes/{own}")) {
        true => Finding::passed(format!("/etc/pve/local is that of {own:?}")),
        false => Finding::failed(format!("there is no /etc/pve/nodes/{own}"), hint),
    }
}

pub(super) fn machine_id_unique(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own) = context.facts.machine_id.as_deref().filter(|id| !id.is_empty()) else {
        return Finding::failed("the node has no /etc/machine-id", "systemd-machine-id-setup");
    };
    let known = known_peers(context);
    if known.is_empty() {
        return Finding::skipped("the other nodes' facts are not known");
    }
    let same: Vec<&str> = known
        .iter()
        .filter(|(_, facts)| facts.machine_id.as_deref() == Some(own))
        .map(|(peer, _)| peer.name.as_str())
        .collect();
    if same.is_empty() {
        return Finding::passed(format!("differs from those of {} other nodes", known.len()));
    }
    Finding::failed(
        format!("{} has the same /etc/machine-id: one is a copy of the other", same.join(", ")),
        "rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup on the copy, and new ssh host keys, \
         then reboot it",
    )
}

pub(super) fn addresses_unique(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own) = context.own() else {
        return Finding::skipped("this node is not among the wanted nodes");
    };
    let known = known_peers(context);
    if known.is_empty() {
        return Finding::skipped("the other nodes' facts are not known");
    }
    let mut mine: Vec<String> = own.addresses().into_values().chain([own.address.clone()]).collect();
    mine.sort();
    mine.dedup();
    let mut taken = Vec::new();
    for (peer, facts) in &known {
        if facts.node == context.facts.node {
            taken.push(format!("{} calls itself {:?} as well", peer.name, facts.node));
        }
        for address in &mine {
            if let Some(theirs) = facts.addresses.iter().find(|theirs| is_same(&theirs.address, address)) {
                taken.push(format!("{address} is on {} of {} too", theirs.interface, peer.name));
            }
        }
    }
    if taken.is_empty() {
        return Finding::passed(format!("name and {} addresses are unique", mine.len()));
    }
    Finding::failed(taken.join("; "), "give each node a name and addresses of its own")
}

pub(super) fn known_hosts_agree(context: &Context<'_>) -> anyhow::Result<Finding> {
    let known = known_peers(context);
    if known.is_empty() {
        return Finding::skipped("the other nodes' host keys are not known");
    }
    let identities: Vec<Identity> = known.iter().map(|(peer, facts)| Identity::of(peer, facts)).collect();
    let mut wrong = Vec::new();
    for path in known_hosts::FILES {
        let content = context.node.read_bytes(path)?.unwrap_or_default();
        let Some(found) = known_hosts::repair(&content, &identities) else { continue };
        for conflict in found.conflicts {
            wrong.push(format!("{path} has another {} key of {}", conflict.algorithm, conflict.node));
        }
    }
    wrong.dedup();
    if wrong.is_empty() {
        return Finding::passed(format!("no other key of {} nodes is known", known.len()));
    }
    Finding::failed(
        wrong.join("; "),
        "once you know why the key changed, run sddc.pve.trust; on a node in no cluster: ssh-keygen -R NAME -f FILE",
    )
}
