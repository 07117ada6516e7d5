//! Imports the addresses that SDN's IPAM has assigned to guests. Without its lease, a guest would get the next free
//! address the next time it starts (PVE/Network/SDN/Vnets.pm, `add_dhcp_mapping`).

use std::collections::BTreeSet;

use host::Node;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ClusterResources, GuestImport, read};

pub(super) const IPAM: &str = "/etc/pve/sdn/pve-ipam-state.json";
pub(super) const MAC_CACHE: &str = "/etc/pve/sdn/mac-cache.json";

/// An entry of the built-in IPAM (PVE/Network/SDN/Ipams/PVEPlugin.pm).
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Lease {
    zone: String,
    subnet: String,
    pub(super) address: String,
    /// The IPAM record, with the fields `mac`, `vmid` and `hostname`.
    entry: Value,
}

/// Adds to the import the leases for `macs` (in lower case) in the zones that the node's guests use.
pub(super) fn collect(node: &Node, import: &mut GuestImport, macs: &BTreeSet<String>) -> anyhow::Result<()> {
    let state: Value = serde_json::from_str(&read(node, IPAM)?).unwrap_or_default();
    for (zone, subnets) in entries(&state["zones"]) {
        if !import.dependencies.contains_key(&format!("the SDN zone {zone}")) {
            continue;
        }
        for (subnet, leases) in entries(&subnets["subnets"]) {
            let own_entries = entries(&leases["ips"]).filter(|(_, record)| macs.contains(&mac_of(record)));
            import.leases.extend(own_entries.map(|(address, entry)| Lease {
                zone: zone.clone(),
                subnet: subnet.clone(),
                address: address.clone(),
                entry: entry.clone(),
            }));
        }
    }
    // With an external IPAM, this cache is the only state stored in /etc/pve.
    let cache: Value = serde_json::from_str(&read(node, MAC_CACHE)?).unwrap_or_default();
    let own_entries = entries(&cache["macs"]).filter(|(mac, _)| macs.contains(&mac.to_lowercase()));
    import.cached_macs = own_entries.map(|(mac, addresses)| (mac.clone(), addresses.clone())).collect();
    Ok(())
}

/// Adds the node's leases to the cluster, and returns the conflicts.
pub(super) fn add(cluster: &mut ClusterResources, import: &GuestImport) -> Vec<String> {
    let mut conflicts = Vec::new();
    let mut conflicting_macs = BTreeSet::new();
    for Lease { zone, subnet, address, entry } in &import.leases {
        match insert(&mut cluster.ipam, &["zones", zone, "subnets", subnet, "ips", address], entry) {
            Some(existing) if mac_of(&existing) == mac_of(entry) => continue,
            Some(_) => conflicts.push(format!(
                "the address {address} of its guest with MAC address {} is already assigned in the cluster's SDN \
                 zone {zone}: change one of the two addresses under Datacenter, SDN, IPAM",
                mac_of(entry)
            )),
            None => conflicts.push(format!("the cluster's {IPAM} is damaged: repair it")),
        }
        conflicting_macs.insert(mac_of(entry));
    }
    for (mac, addresses) in
        import.cached_macs.iter().filter(|(mac, _)| !conflicting_macs.contains(&mac.to_lowercase()))
    {
        match insert(&mut cluster.mac_cache, &["macs", mac], addresses) {
            Some(existing) if existing == *addresses => {}
            Some(_) => conflicts.push(format!(
                "the cluster's SDN has another lease for the MAC address {mac}: remove it under Datacenter, SDN, IPAM, or give \
                 the guest a new MAC address"
            )),
            None => conflicts.push(format!("the cluster's {MAC_CACHE} is damaged: repair it")),
        }
    }
    conflicts
}

/// Inserts a value at `path` in a JSON document, unless a value is already present. Returns the resulting value, or
/// `None` if the document is damaged.
fn insert(file: &mut String, path: &[&str], value: &Value) -> Option<Value> {
    let mut root: Value = if file.trim().is_empty() { json!({}) } else { serde_json::from_str(file).ok()? };
    let (last, parents) = path.split_last()?;
    let mut parent = root.as_object_mut()?;
    for key in parents {
        parent = parent.entry(*key).or_insert(json!({})).as_object_mut()?;
    }
    if let Some(existing) = parent.get(*last) {
        return Some(existing.clone());
    }
    parent.insert((*last).to_owned(), value.clone());
    *file = root.to_string();
    Some(value.clone())
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn mac_of(entry: &Value) -> String {
    entry["mac"].as_str().unwrap_or_default().to_lowercase()
}
