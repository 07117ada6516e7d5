//! `pve_cluster_inventory_info`: a running cluster as an inventory. Reads; never changes.

pub mod spec;
mod text;

use std::net::IpAddr;
use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use anyhow::Context;
use formats::corosync_conf::CorosyncConf;
use formats::facts::ClusterConfig;
use host::Node;
use observe::gather::gather;
use serde_json::{Map, Value, json};
use tools::{disks, names};

use spec::Args;
use text::Text;

const PYTHON: (&str, &str) = ("ansible_python_interpreter", "/usr/bin/python3");

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    names::ensure_root(node)?;
    let limit = Duration::from_secs(args.timeout);
    let facts = gather(node, limit);
    let cluster = facts.cluster.as_ref().with_context(|| {
        let cause = facts.cluster_problem.as_deref().unwrap_or("it is in no cluster");
        format!("{} has no cluster to write down: {cause}. Name a member of one", facts.node)
    })?;
    let mut text = Text::default();
    text.comment("Written from the running cluster. See what a playbook would change before you run it:");
    text.comment("  ansible-playbook -i hosts.ini sddc.pve.site --check --diff");
    nodes(node, cluster, &mut text, limit)?;
    if let Some(host) = cluster.qdevice_host.as_ref().or(cluster.qdevice_paused.as_ref()) {
        text.group("qnetd");
        let variables = [("ansible_host", host.as_str()), ("ansible_user", "root"), PYTHON];
        text.host("qnetd1", &variables.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    text.group("proxmox_nodes:vars");
    text.variable("cluster_name", json!(cluster.name));
    text.variable("ansible_user", json!(args.user));
    if args.user != "root" {
        text.variable("ansible_become", json!(true));
    }
    text.variable(PYTHON.0, json!(PYTHON.1));
    if tools::ceph::is_used(node)? {
        describe_ceph(node, cluster, &mut text, limit)?;
    }
    describe_ha(&ha::Config::read(node)?, &mut text);
    let msg = format!("the cluster {} has {} nodes", cluster.name, cluster.nodes.len());
    Ok(text.left_out.iter().fold(Outcome::unchanged(msg).with("inventory", &text.written), Outcome::warn))
}

fn nodes(node: &Node, cluster: &ClusterConfig, text: &mut Text, limit: Duration) -> anyhow::Result<()> {
    let links = CorosyncConf::parse(&cluster.text)?.cluster_links();
    // corosync.conf may have names.
    let resolved = |address: &String| {
        match address.parse::<IpAddr>() {
        Ok(_) => Ok(address.clone()),
        Err(_) => names::resolve(node, address, limit)?.into_iter().next().with_context(|| {
            format!("corosync.conf has the address {address:?}, which this node does not resolve: add it to /etc/hosts")
        }),
    }
    };
    text.group("proxmox_nodes");
    for member in &cluster.nodes {
        let address = member.address.as_ref().or(member.links.values().next()).unwrap_or(&member.name);
        let mut variables = vec![("ansible_host".to_owned(), resolved(address)?)];
        for (number, address) in &member.links {
            let priority =
                links.get(number).and_then(|link| link.priority()).map(|of| format!(",priority={of}"));
            variables.push((format!("pve_link{number}"), resolved(address)? + &priority.unwrap_or_default()));
        }
        variables.push(("pve_nodeid".to_owned(), member.nodeid.to_string()));
        variables.extend((member.votes != 1).then(|| ("pve_votes".to_owned(), member.votes.to_string())));
        text.host(&member.name, &variables);
    }
    Ok(())
}

/// Every list is written, also an empty one: a default would add daemons or a pool.
fn describe_ceph(
    node: &Node,
    cluster: &ClusterConfig,
    text: &mut Text,
    limit: Duration,
) -> anyhow::Result<()> {
    let facts = ceph::facts::gather(node, limit)?;
    let (conf, status) = facts
        .conf
        .zip(facts.status)
        .context("Ceph does not answer on this node: name a member that runs it")?;
    text.comment("Ceph. Its daemons, OSDs and pools are kept, also those that are not named here.");
    text.variable("pve_ceph_network", json!(conf.public_network));
    text.variable("pve_ceph_cluster_network", json!(conf.cluster_network));
    let member = |name: &&String| cluster.nodes.iter().any(|node| node.name == **name);
    let daemons = [
        ("monitors", &status.monitors),
        ("managers", &status.managers),
        ("metadata_servers", &status.metadata_servers),
    ];
    for (kind, hosts) in daemons {
        text.variable(&format!("pve_ceph_{kind}"), json!(Vec::from_iter(hosts.iter().filter(member))));
    }
    let storages = observe::storage_list(node)?;
    let own = formats::storages::LocalCeph { monitors: &conf.monitors };
    text.variable(
        "pve_ceph_pools",
        json!(Vec::from_iter(facts.pools.iter().filter(|pool| own.has_pool(&storages, pool)))),
    );
    let mut osds = Map::new();
    for name in status.osds.keys().filter(member) {
        let listed = match *name == facts.node {
            true => {
                let used = facts.disks.iter().filter(|disk| !disk.osds.is_empty());
                Ok(used.map(|disk| disk.names.first().cloned()).collect())
            }
            false => disks::osd_disk_names(node, name, limit),
        };
        match listed {
            Ok(disks) => {
                let named = Vec::from_iter(disks.iter().flatten());
                if named.is_empty() || named.len() < disks.len() {
                    text.left_out.push(format!(
                        "OSDs of {name} whose disks have no lasting name are not in pve_ceph_osds"
                    ));
                }
                osds.insert(name.clone(), json!(named));
            }
            Err(error) => {
                text.left_out.push(format!("the disks of {name} are not in pve_ceph_osds: {error:#}"))
            }
        }
    }
    text.variable("pve_ceph_osds", Value::Object(osds));
    Ok(())
}

/// Names and rules. States and comments are left to the cluster, where they change from day to day.
fn describe_ha(config: &ha::Config, text: &mut Text) {
    if config.resources.is_empty() {
        return;
    }
    text.comment("High availability. The settings of each guest stay as they are.");
    text.variable("pve_ha_resources", config.resources.iter().map(|resource| resource.sid()).collect());
    let mut rules = Vec::new();
    for rule in config.rules.iter().filter(|rule| rule.is_enabled()) {
        if let Some(unknown) = rule.unrecognised() {
            text.left_out.push(format!("the rule {} is not in pve_ha_rules: it has {unknown}", rule.id));
            continue;
        }
        let mut written = json!({ "name": rule.id, "resources": rule.list("resources") });
        let is_about_nodes = rule.kind == "node-affinity";
        if is_about_nodes {
            written["nodes"] = json!(rule.list("nodes"));
            written["strict"] = json!(rule.is_strict());
        }
        if !is_about_nodes || rule.is_negative() {
            written["affinity"] = json!(rule.value("affinity"));
        }
        rules.push(written);
    }
    text.variable("pve_ha_rules", rules.into());
    text.variable("pve_ha_shutdown_policy", json!(config.shutdown_policy));
}

#[cfg(test)]
mod tests;
