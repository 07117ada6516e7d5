//! Finds the entries of corosync.conf that have an address which their node does not have, and corrects only those.

use std::fmt;
use std::net::IpAddr;

use formation::conf_change::conf_guard;
use formation::preflight::link_networks;
use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterNode, NodeFacts};
use formats::inventory::is_node_name;
use formats::network::addresses_equal;

use super::Problem;
use super::cluster::Cluster;

/// The corrections for the cluster's corosync.conf.
pub(super) struct AddressEdits<'a> {
    text: &'a str,
    /// The node name, the link number and the right address of each correction.
    edits: Vec<(&'a str, u8, String)>,
}

impl<'a> AddressEdits<'a> {
    pub(super) fn find(cluster: &Cluster<'a>) -> Self {
        let mut edits = Vec::new();
        for entry in cluster.conf.nodes.iter().filter(|entry| is_node_name(&entry.name)) {
            for number in entry.links.keys() {
                let address = right_address(cluster, entry, *number);
                edits.extend(address.map(|address| (entry.name.as_str(), *number, address)));
            }
        }
        Self { text: &cluster.conf.text, edits }
    }

    /// Returns the next version of the file, if there are corrections and the file is valid with them.
    pub(super) fn corrected_conf(&self) -> Option<CorosyncConf> {
        let mut conf = CorosyncConf::parse(self.text).ok().filter(|_| !self.edits.is_empty())?;
        for (name, number, address) in &self.edits {
            let mut entry = conf.node(name)?;
            entry.links.insert(*number, address.clone());
            conf.upsert_node(&entry);
        }
        conf.increment_version();
        conf_guard::defects(&conf).is_empty().then_some(conf)
    }

    /// Makes the next step a command on `member` that applies all corrections at once, because pmxcfs distributes every
    /// version of the file. Each substitution matches only within the block that has the node's name.
    pub(super) fn advise(&self, problem: &mut Problem, member: &str) {
        let substitutions: String = self
            .edits
            .iter()
            .map(|(name, number, address)| {
                format!(
                    r"s/\{{(?=[^}}]*^\s*name:\s*{name}\s)[^}}]*^\s*ring{number}_addr:\s*\K\S+/{address}/m; "
                )
            })
            .collect();
        problem.hint = format!("revert the edit, so that {self}");
        problem.run_on(
            member,
            format!(
                "perl -0pe '{substitutions}s/^\\s*config_version:\\s*\\K\\d+/$&+1/me' /etc/pve/corosync.conf \
                 >/etc/pve/corosync.conf.new && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf"
            ),
        );
    }
}

impl fmt::Display for AddressEdits<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let edits =
            self.edits.iter().map(|(name, number, address)| format!("{name} has {address} on link {number}"));
        f.write_str(&edits.collect::<Vec<_>>().join(", and "))
    }
}

/// Returns the address that an entry should have on a link, if its present one is wrong. That is the address with
/// which a corosync is still running, or else the node's only address in the link's network.
fn right_address(cluster: &Cluster<'_>, entry: &ClusterNode, number: u8) -> Option<String> {
    let is_ip = |address: &&String| address.parse::<IpAddr>().is_ok();
    let configured = entry.links.get(&number).filter(is_ip)?;
    let views = cluster.members.iter().filter(|(_, conf)| conf.digest == cluster.conf.digest);
    let mut running =
        views.filter_map(|(_, conf)| conf.node(&entry.name)?.stale_links.get(&number)).filter(is_ip);
    let Some(owner) = cluster.facts(&entry.name) else {
        // The address of a node that does not respond is only known to be wrong if another node has it.
        let is_taken = cluster.all_facts.iter().any(|facts| facts.has_address(configured));
        return running.next().filter(|_| is_taken).cloned();
    };
    if owner.has_address(configured) || cluster.defects.is_empty() && running.clone().next().is_none() {
        return None;
    }
    running
        .find(|address| owner.has_address(address))
        .cloned()
        .or_else(|| only_address_near(owner, entry, configured))
}

fn only_address_near(owner: &NodeFacts, entry: &ClusterNode, configured: &String) -> Option<String> {
    let mut candidates = link_networks::addresses_near(owner, &[configured]);
    candidates.retain(|candidate| !entry.links.values().any(|used| addresses_equal(used, candidate)));
    let [address] = candidates[..] else { return None };
    Some(address.to_owned())
}
