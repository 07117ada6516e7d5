//! `pve_cluster_inventory_info`: generates an inventory from a running cluster. The module is read-only.

pub mod spec;
mod writer;

use std::net::IpAddr;
use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::Context;
use formats::corosync_conf::CorosyncConf;
use formats::facts::ClusterConfig;
use formats::plural;
use host::Node;
use observe::gather::gather;
use serde_json::{Map, Value, json};
use tools::{disks, names};

use spec::{Args, Output};
use writer::InventoryWriter;

const PYTHON: (&str, &str) = ("ansible_python_interpreter", "/usr/bin/python3");

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let timeout = Duration::from_secs(args.timeout);
    let facts = gather(node, timeout);
    let cluster = facts.cluster.as_ref().with_context(|| {
        let cause = facts.cluster_problem.as_deref().unwrap_or("the node is not in a cluster");
        format!("cannot generate an inventory from {}: {cause}. Specify a cluster member instead", facts.node)
    })?;
    let mut writer = InventoryWriter::default();
    writer.comment("Generated from the running cluster. Before you run a playbook, preview its changes:");
    writer.comment("  ansible-playbook -i hosts.ini sddc.pve.site --check --diff");
    describe_nodes(node, cluster, &mut writer, timeout)?;
    if let Some(host) = cluster.qdevice_host.as_ref().or(cluster.qdevice_paused.as_ref()) {
        writer.group("qnetd");
        let variables = [("ansible_host", host.as_str()), ("ansible_user", "root"), PYTHON];
        writer.host("qnetd1", &variables.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    writer.group("proxmox_nodes:vars");
    writer.variable("cluster_name", json!(cluster.name));
    writer.variable("ansible_user", json!(args.user));
    writer.variable("ansible_port", json!(args.port));
    if args.user != "root" {
        writer.variable("ansible_become", json!(true));
    }
    writer.variable(PYTHON.0, json!(PYTHON.1));
    if tools::ceph::is_used(node)? {
        describe_ceph(node, cluster, &mut writer, timeout)?;
    }
    describe_ha(&ha::Config::read(node)?, &mut writer);
    let msg = format!("cluster {} has {}", cluster.name, plural::count(cluster.nodes.len(), "node"));
    let outcome = Outcome::unchanged(msg).returning(Output { inventory: writer.content });
    Ok(Outcome { warnings: writer.omissions, ..outcome })
}

fn describe_nodes(
    node: &Node,
    cluster: &ClusterConfig,
    writer: &mut InventoryWriter,
    timeout: Duration,
) -> anyhow::Result<()> {
    let links = CorosyncConf::parse(&cluster.text)?.cluster_links();
    // corosync.conf may contain host names instead of addresses.
    let resolve_address = |address: &String| match address.parse::<IpAddr>() {
        Ok(_) => Ok(address.clone()),
        Err(_) => names::resolve(node, address, timeout)?.into_iter().next().with_context(|| {
            format!(
                "corosync.conf contains the address {address:?}, which this node cannot resolve: add it to \
                 /etc/hosts"
            )
        }),
    };
    writer.group("proxmox_nodes");
    for member in &cluster.nodes {
        let address = member.address.as_ref().or(member.links.values().next()).unwrap_or(&member.name);
        let mut variables = vec![("ansible_host".to_owned(), resolve_address(address)?)];
        for (number, address) in &member.links {
            let priority =
                links.get(number).and_then(|link| link.priority()).map(|value| format!(",priority={value}"));
            variables.push((
                format!("pve_link{number}"),
                resolve_address(address)? + &priority.unwrap_or_default(),
            ));
        }
        variables.push(("pve_nodeid".to_owned(), member.nodeid.to_string()));
        variables.extend((member.votes != 1).then(|| ("pve_votes".to_owned(), member.votes.to_string())));
        writer.host(&member.name, &variables);
    }
    Ok(())
}

/// Writes the Ceph variables. Even empty lists are written, because the defaults would add daemons or a pool.
fn describe_ceph(
    node: &Node,
    cluster: &ClusterConfig,
    writer: &mut InventoryWriter,
    timeout: Duration,
) -> anyhow::Result<()> {
    let facts = ceph::facts::gather(node, timeout)?;
    let (conf, status) = facts
        .conf
        .zip(facts.status)
        .context("Ceph does not respond on this node: specify a member that runs Ceph")?;
    writer.comment("Ceph. Existing daemons, OSDs and pools are kept even if they are not listed here.");
    writer.variable("pve_ceph_network", json!(conf.public_network));
    writer.variable("pve_ceph_cluster_network", json!(conf.cluster_network));
    let is_member = |name: &&String| cluster.nodes.iter().any(|node| node.name == **name);
    let daemons = [
        ("monitors", &status.monitors),
        ("managers", &status.managers),
        ("metadata_servers", &status.metadata_servers),
    ];
    for (kind, hosts) in daemons {
        writer
            .variable(&format!("pve_ceph_{kind}"), json!(hosts.iter().filter(is_member).collect::<Vec<_>>()));
    }
    let storages = observe::storage_list(node)?;
    let local_ceph = formats::storages::LocalCeph { monitors: &conf.monitors };
    writer.variable(
        "pve_ceph_pools",
        json!(facts.pools.iter().filter(|pool| local_ceph.has_pool(&storages, pool)).collect::<Vec<_>>()),
    );
    let mut osds = Map::new();
    for name in status.osds.keys().filter(is_member) {
        let disk_names = if *name == facts.node {
            let osd_disks = facts.disks.iter().filter(|disk| !disk.osds.is_empty());
            Ok(osd_disks.map(|disk| disk.names.first().cloned()).collect())
        } else {
            disks::osd_disk_names(node, name, timeout)
        };
        match disk_names {
            Ok(disks) => {
                let named_disks: Vec<_> = disks.iter().flatten().collect();
                if named_disks.is_empty() || named_disks.len() < disks.len() {
                    writer.omissions.push(format!(
                        "pve_ceph_osds omits the OSDs on {name} whose disks have no persistent name"
                    ));
                }
                osds.insert(name.clone(), json!(named_disks));
            }
            Err(error) => {
                writer.omissions.push(format!("pve_ceph_osds omits the disks of {name}: {error:#}"))
            }
        }
    }
    writer.variable("pve_ceph_osds", Value::Object(osds));
    Ok(())
}

/// Writes the HA resources and rules. Their states and comments are omitted, because they change in the cluster from
/// day to day.
fn describe_ha(config: &ha::Config, writer: &mut InventoryWriter) {
    if config.resources.is_empty() {
        return;
    }
    writer.comment("High availability. The existing settings of each guest are kept.");
    writer.variable("pve_ha_resources", config.resources.iter().map(|resource| resource.sid()).collect());
    let mut rules = Vec::new();
    for rule in config.rules.iter().filter(|rule| rule.is_enabled()) {
        if let Some(unknown) = rule.unrecognised() {
            writer
                .omissions
                .push(format!("pve_ha_rules omits the rule {} because it uses {unknown}", rule.id));
            continue;
        }
        let mut rule_json = json!({ "name": rule.id, "resources": rule.list("resources") });
        let is_node_affinity = rule.kind == "node-affinity";
        if is_node_affinity {
            rule_json["nodes"] = json!(rule.list("nodes"));
            rule_json["strict"] = json!(rule.is_strict());
        }
        if !is_node_affinity || rule.is_negative() {
            rule_json["affinity"] = json!(rule.value("affinity"));
        }
        rules.push(rule_json);
    }
    writer.variable("pve_ha_rules", rules.into());
    writer.variable("pve_ha_shutdown_policy", json!(config.shutdown_policy));
}

#[cfg(test)]
mod tests;
