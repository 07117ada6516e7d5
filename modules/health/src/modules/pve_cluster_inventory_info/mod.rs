//! `pve_cluster_inventory_info`: generates an inventory from a running cluster. The module is read-only.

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
use text::InventoryWriter;

const PYTHON: (&str, &str) = ("ansible_python_interpreter", "/usr/bin/python3");

/// The module's specification and entry point.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    names::ensure_root(node)?;
    let timeout = Duration::from_secs(args.timeout);
    let facts = gather(node, timeout);
    let cluster = facts.cluster.as_ref().with_context(|| {
        let cause = facts.cluster_problem.as_deref().unwrap_or("the node is not in a cluster");
        format!("cannot generate an inventory from {}: {cause}. Specify a cluster member instead", facts.node)
    })?;
    let mut text = InventoryWriter::default();
    text.comment("Generated from the running cluster. Before you run a playbook, preview its changes:");
    text.comment("  ansible-playbook -i hosts.ini sddc.pve.site --check --diff");
    describe_nodes(node, cluster, &mut text, timeout)?;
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
        describe_ceph(node, cluster, &mut text, timeout)?;
    }
    describe_ha(&ha::Config::read(node)?, &mut text);
    let msg = format!("cluster {} has {} nodes", cluster.name, cluster.nodes.len());
    Ok(text.omissions.iter().fold(Outcome::unchanged(msg).with("inventory", &text.content), Outcome::warn))
}

fn describe_nodes(node: &Node, cluster: &ClusterConfig, text: &mut InventoryWriter, timeout: Duration) -> anyhow::Result<()> {
    let links = CorosyncConf::parse(&cluster.text)?.cluster_links();
    // corosync.conf may contain host names instead of addresses.
    let resolved = |address: &String| {
        match address.parse::<IpAddr>() {
        Ok(_) => Ok(address.clone()),
        Err(_) => names::resolve(node, address, timeout)?.into_iter().next().with_context(|| {
            format!("corosync.conf contains the address {address:?}, which this node cannot resolve: add it to \
                 /etc/hosts")
        }),
    }
    };
    text.group("proxmox_nodes");
    for member in &cluster.nodes {
        let address = member.address.as_ref().or(member.links.values().next()).unwrap_or(&member.name);
        let mut variables = vec![("ansible_host".to_owned(), resolved(address)?)];
        for (number, address) in &member.links {
            let priority =
                links.get(number).and_then(|link| link.priority()).map(|value| format!(",priority={value}"));
            variables.push((format!("pve_link{number}"), resolved(address)? + &priority.unwrap_or_default()));
        }
        variables.push(("pve_nodeid".to_owned(), member.nodeid.to_string()));
        variables.extend((member.votes != 1).then(|| ("pve_votes".to_owned(), member.votes.to_string())));
        text.host(&member.name, &variables);
    }
    Ok(())
}

/// Writes the Ceph variables. Even empty lists are written, because the defaults would add daemons or a pool.
fn describe_ceph(
    node: &Node,
    cluster: &ClusterConfig,
    text: &mut InventoryWriter,
    timeout: Duration,
) -> anyhow::Result<()> {
    let facts = ceph::facts::gather(node, timeout)?;
    let (conf, status) = facts
        .conf
        .zip(facts.status)
        .context("Ceph does not respond on this node: specify a member that runs Ceph")?;
    text.comment("Ceph. Existing daemons, OSDs and pools are kept even if they are not listed here.");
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
            false => disks::osd_disk_names(node, name, timeout),
        };
        match listed {
            Ok(disks) => {
                let named = Vec::from_iter(disks.iter().flatten());
                if named.is_empty() || named.len() < disks.len() {
                    text.omissions.push(format!(
                        "pve_ceph_osds omits the OSDs on {name} whose disks have no persistent name"
                    ));
                }
                osds.insert(name.clone(), json!(named));
            }
            Err(error) => {
                text.omissions.push(format!("pve_ceph_osds omits the disks of {name}: {error:#}"))
            }
        }
    }
    text.variable("pve_ceph_osds", Value::Object(osds));
    Ok(())
}

/// Writes the HA resources and rules. Their states and comments are omitted, because they change in the cluster from
/// day to day.
fn describe_ha(config: &ha::Config, text: &mut InventoryWriter) {
    if config.resources.is_empty() {
        return;
    }
    text.comment("High availability. The existing settings of each guest are kept.");
    text.variable("pve_ha_resources", config.resources.iter().map(|resource| resource.sid()).collect());
    let mut rules = Vec::new();
    for rule in config.rules.iter().filter(|rule| rule.is_enabled()) {
        if let Some(unknown) = rule.unrecognised() {
            text.omissions.push(format!("pve_ha_rules omits the rule {} because it uses {unknown}", rule.id));
            continue;
        }
        let mut written = json!({ "name": rule.id, "resources": rule.list("resources") });
        let is_node_affinity = rule.kind == "node-affinity";
        if is_node_affinity {
            written["nodes"] = json!(rule.list("nodes"));
            written["strict"] = json!(rule.is_strict());
        }
        if !is_node_affinity || rule.is_negative() {
            written["affinity"] = json!(rule.value("affinity"));
        }
        rules.push(written);
    }
    text.variable("pve_ha_rules", rules.into());
    text.variable("pve_ha_shutdown_policy", json!(config.shutdown_policy));
}

#[cfg(test)]
mod tests;
