//! The Ceph that is wanted, from the arguments as people write them.

use std::collections::{BTreeMap, BTreeSet};

use ansible_module::Failure;
use formats::ceph::DesiredPool;
use formats::network::Network;
use module_support::comma_list;
use serde_json::Value;

use super::spec::{self, PlannedNode};
use crate::plan::{Host, Wanted};

impl TryFrom<spec::Args> for Wanted {
    type Error = Failure;

    fn try_from(args: spec::Args) -> Result<Self, Failure> {
        let network = |name: &str, text: Option<String>| {
            let parsed = Network::parse_list(&text.unwrap_or_default());
            parsed.map_err(|error: anyhow::Error| Failure::new(format!("option {name:?}: {error:#}")))
        };
        let mut hosts = Vec::new();
        let written = args.disks.unwrap_or_default();
        ensure_named(&written, &args.nodes)?;
        for node in args.nodes {
            let osds = spec::disks(&disks_of(&node, &written), &node.name)?;
            let facts = node.ceph.map(serde_json::from_value).transpose();
            let facts =
                facts.map_err(|error| Failure::new(format!("the facts of {}: {error}", node.name)))?;
            hosts.push(Host { name: node.name, address: node.address, facts, osds });
        }
        let aliases = args.aliases.unwrap_or_default();
        let own = |names: Vec<String>| {
            comma_list::split_with(&names, |name| aliases.get(name).map_or(name, String::as_str))
        };
        let (monitors, managers) = (args.monitors.map(own), args.managers.map(own));
        let metadata_servers = args.metadata_servers.map(own);
        for (option, names) in
            [("monitors", &monitors), ("managers", &managers), ("metadata_servers", &metadata_servers)]
        {
            if let Some(unknown) =
                names.iter().flatten().find(|name| !hosts.iter().any(|host| host.name == **name))
            {
                return Err(Failure::new(format!(
                    "option {option:?} names {unknown:?}, which is not in the inventory"
                )));
            }
        }
        let mut pools = args.pools;
        pools.extend(args.default_pool.and_then(|name| default_pool(name, &hosts)));
        if let Some(fault) = pools.iter().find_map(DesiredPool::problem) {
            return Err(Failure::new(fault));
        }
        Ok(Self {
            hosts,
            network: network("network", args.network)?,
            cluster_network: network("cluster_network", args.cluster_network)?,
            monitors,
            managers,
            metadata_servers,
            pools,
            filesystem: args.filesystem,
            release: args.version,
            drain: own(args.drain),
            replace: comma_list::split(&args.replace),
            ignore: args.ignore,
        })
    }
}

/// The disks of a node: its own, and those that the inventory has for its host.
fn disks_of(node: &PlannedNode, written: &BTreeMap<String, Value>) -> Vec<Value> {
    let host = node.host.as_ref().unwrap_or(&node.name);
    let more = match written.get(host) {
        Some(Value::Object(of)) => of.get(&node.name).or_else(|| of.get(host)),
        list => list,
    };
    let more = match more {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(disks)) => disks.clone(),
        Some(Value::String(text)) => {
            comma_list::split(std::slice::from_ref(text)).into_iter().map(Value::from).collect()
        }
        Some(one) => vec![one.clone()],
    };
    [node.osds.clone(), more].concat()
}

/// Disks under a misspelt name would be left out without a word.
fn ensure_named(written: &BTreeMap<String, Value>, nodes: &[PlannedNode]) -> Result<(), Failure> {
    let is_known =
        |name: &str| nodes.iter().any(|node| node.name == name || node.host.as_deref() == Some(name));
    let named = written.values().filter_map(Value::as_object).flat_map(|of| of.keys()).map(String::as_str);
    let strangers: BTreeSet<&str> = named.filter(|name| !is_known(name)).collect();
    if strangers.is_empty() {
        return Ok(());
    }
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    Err(Failure::new(format!(
        "pve_ceph_osds names {}, but there is no such node: the nodes are {}",
        Vec::from_iter(strangers).join(", "),
        names.join(", ")
    )))
}

/// A Ceph that somebody else has set up has the pools that it should have.
fn default_pool(name: String, hosts: &[Host]) -> Option<DesiredPool> {
    let there: Vec<&String> =
        hosts.iter().flat_map(|host| &host.facts).flat_map(|facts| &facts.pools).collect();
    (there.is_empty() || there.contains(&&name)).then(|| DesiredPool {
        name,
        storage: true,
        ..DesiredPool::default()
    })
}
