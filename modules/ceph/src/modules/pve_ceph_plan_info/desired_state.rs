//! Builds the desired Ceph configuration from the module arguments, accepting the various forms in which users can
//! write them.

use anyhow::{Context, bail};
use formats::ceph::DesiredPool;
use formats::network::Network;
use module_support::{comma_list, disk_lists};

use super::spec;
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
        let names: Vec<_> = args.nodes.iter().map(|node| (&*node.name, node.host.as_deref())).collect();
        disk_lists::ensure_known_nodes("pve_ceph_osds", &inventory_disks, &names)?;
        for node in args.nodes {
            let listed = disk_lists::of_node(&inventory_disks, &node.name, node.host.as_deref());
            let osds = spec::disks(&[node.osds, listed].concat(), &node.name)?;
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
