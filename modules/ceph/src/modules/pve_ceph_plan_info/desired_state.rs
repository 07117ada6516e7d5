//! Builds the desired Ceph configuration from the module arguments, accepting the various forms in which users can
//! write them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, anyhow, bail};
use formats::ceph::DesiredPool;
use formats::network::Network;
use module_support::comma_list;
use serde_json::Value;

use super::spec::{self, PlannedNode};
use crate::plan::{DesiredState, Host};

impl TryFrom<spec::Args> for DesiredState {
    type Error = anyhow::Error;

    fn try_from(args: spec::Args) -> anyhow::Result<Self> {
        let parse_networks = |name: &str, text: Option<String>| {
            let parsed = Network::parse_list(&text.unwrap_or_default());
            parsed.with_context(|| format!("option {name:?}"))
        };
        let mut hosts = Vec::new();
        let inventory_disks = args.disks.unwrap_or_default();
        ensure_known_nodes(&inventory_disks, &args.nodes)?;
        for node in args.nodes {
            let osds = spec::disks(&disks_of(&node, &inventory_disks), &node.name)?;
            let facts = node.ceph.map(serde_json::from_value).transpose();
            let facts = facts.with_context(|| format!("invalid Ceph facts for {}", node.name))?;
            hosts.push(Host { name: node.name, address: node.address, facts, osds });
        }
        let aliases = args.aliases.unwrap_or_default();
        let resolve = |names: Vec<String>| {
            comma_list::split_with(&names, |name| aliases.get(name).map_or(name, String::as_str))
        };
        let (monitors, managers) = (args.monitors.map(resolve), args.managers.map(resolve));
        let metadata_servers = args.metadata_servers.map(resolve);
        for (option, names) in
            [("monitors", &monitors), ("managers", &managers), ("metadata_servers", &metadata_servers)]
        {
            if let Some(unknown) =
                names.iter().flatten().find(|name| !hosts.iter().any(|host| host.name == **name))
            {
                bail!("option {option:?} lists {unknown:?}, which is not in the inventory");
            }
        }
        let mut pools = args.pools;
        pools.extend(args.default_pool.and_then(|name| default_pool(name, &hosts)));
        if let Some(problem) = pools.iter().find_map(DesiredPool::problem) {
            bail!(problem);
        }
        Ok(Self {
            hosts,
            network: parse_networks("network", args.network)?,
            cluster_network: parse_networks("cluster_network", args.cluster_network)?,
            monitors,
            managers,
            metadata_servers,
            pools,
            filesystem: args.filesystem,
            release: args.version,
            drain: resolve(args.drain),
            replace: comma_list::split(&args.replace),
            ignore: [args.ignore, args.ignore_on_nodes].concat(),
        })
    }
}

/// Returns the disks specified for a node directly, followed by those in the inventory for its host.
fn disks_of(node: &PlannedNode, inventory_disks: &BTreeMap<String, Value>) -> Vec<Value> {
    let host = node.host.as_ref().unwrap_or(&node.name);
    let from_inventory = match inventory_disks.get(host) {
        Some(Value::Object(by_name)) => by_name.get(&node.name).or_else(|| by_name.get(host)),
        list => list,
    };
    let from_inventory = match from_inventory {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(disks)) => disks.clone(),
        Some(Value::String(text)) => {
            comma_list::split(std::slice::from_ref(text)).into_iter().map(Value::from).collect()
        }
        Some(single_disk) => vec![single_disk.clone()],
    };
    [node.osds.clone(), from_inventory].concat()
}

/// Fails if disks are listed under an unknown node name. Otherwise, disks under a misspelt name would be silently
/// ignored.
fn ensure_known_nodes(
    inventory_disks: &BTreeMap<String, Value>,
    nodes: &[PlannedNode],
) -> anyhow::Result<()> {
    let is_known =
        |name: &str| nodes.iter().any(|node| node.name == name || node.host.as_deref() == Some(name));
    let listed_names = inventory_disks
        .values()
        .filter_map(Value::as_object)
        .flat_map(|by_name| by_name.keys())
        .map(String::as_str);
    let unknown: BTreeSet<&str> = listed_names.filter(|name| !is_known(name)).collect();
    if unknown.is_empty() {
        return Ok(());
    }
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    Err(anyhow!(
        "pve_ceph_osds lists {}, but there is no such node: the nodes are {}",
        Vec::from_iter(unknown).join(", "),
        names.join(", ")
    ))
}

/// Returns the default pool, unless Ceph has only other pools. Such a cluster was set up by other means and is assumed
/// to have the pools that it needs.
fn default_pool(name: String, hosts: &[Host]) -> Option<DesiredPool> {
    let existing: Vec<&String> =
        hosts.iter().flat_map(|host| &host.facts).flat_map(|facts| &facts.pools).collect();
    (existing.is_empty() || existing.contains(&&name)).then(|| DesiredPool {
        name,
        storage: true,
        ..DesiredPool::default()
    })
}
