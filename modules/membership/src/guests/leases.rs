//! The addresses that SDN's IPAM has assigned to guests. Without its lease, a guest gets the next free address at its next start
//! (PVE/Network/SDN/Vnets.pm, `add_dhcp_mapping`).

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
    /// With `mac`, `vmid` and `hostname`.
    entry: Value,
}

/// Puts into the import the leases of these MAC addresses, given in lower case, in the zones that its guests use.
pub(super) fn collect(node: &Node, import: &mut GuestImport, macs: &BTreeSet<String>) -> anyhow::Result<()> {
    let state: Value = serde_json::from_str(&read(node, IPAM)?).unwrap_or_default();
    for (zone, subnets) in members(&state["zones"]) {
        if !import.dependencies.contains_key(&format!("the SDN zone {zone}")) {
            continue;
        }
        for (subnet, leases) in members(&subnets["subnets"]) {
            let own = members(&leases["ips"]).filter(|(_, entry)| macs.contains(&mac_of(entry)));
            import.leases.extend(own.map(|(address, entry)| Lease {
                zone: zone.clone(),
                subnet: subnet.clone(),
                address: address.clone(),
                entry: entry.clone(),
            }));
        }
    }
    // An external IPAM has only this cache in /etc/pve.
    let cache: Value = serde_json::from_str(&read(node, MAC_CACHE)?).unwrap_or_default();
    let own = members(&cache["macs"]).filter(|(mac, _)| macs.contains(&mac.to_lowercase()));
    import.cached_macs = own.map(|(mac, addresses)| (mac.clone(), addresses.clone())).collect();
    Ok(())
}

/// Adds the leases to the cluster's, and returns the conflicts.
pub(super) fn add(cluster: &mut ClusterResources, import: &GuestImport) -> Vec<String> {
    let (mut conflicts, mut refused) = (Vec::new(), BTreeSet::new());
    for Lease { zone, subnet, address, entry } in &import.leases {
        match insert(&mut cluster.ipam, &["zones", zone, "subnets", subnet, "ips", address], entry) {
            Some(present) if mac_of(&present) == mac_of(entry) => continue,
            Some(_) => conflicts.push(format!(
                "the address {address} of its guest with the MAC address {} is taken in the cluster's SDN zone {zone}: change \
                 one of the two under Datacenter, SDN, IPAM",
                mac_of(entry)
            )),
            None => conflicts.push(format!("the cluster's {IPAM} is damaged: repair it")),
        }
        refused.insert(mac_of(entry));
    }
    for (mac, addresses) in
        import.cached_macs.iter().filter(|(mac, _)| !refused.contains(&mac.to_lowercase()))
    {
        match insert(&mut cluster.mac_cache, &["macs", mac], addresses) {
            Some(present) if present == *addresses => {}
            Some(_) => conflicts.push(format!(
                "the cluster's SDN has another lease for the MAC address {mac}: remove it under Datacenter, SDN, IPAM, or give \
                 the guest a new MAC address"
            )),
            None => conflicts.push(format!("the cluster's {MAC_CACHE} is damaged: repair it")),
        }
    }
    conflicts
}

/// Sets a value in a JSON file unless it has one there. Returns the value that it has afterwards, or `None` if the file is damaged.
fn insert(file: &mut String, path: &[&str], value: &Value) -> Option<Value> {
    let mut root: Value = if file.trim().is_empty() { json!({}) } else { serde_json::from_str(file).ok()? };
    let (last, parents) = path.split_last()?;
    let mut parent = root.as_object_mut()?;
    for key in parents {
        parent = parent.entry(*key).or_insert(json!({})).as_object_mut()?;
    }
    if let Some(present) = parent.get(*last) {
        return Some(present.clone());
    }
    parent.insert((*last).to_owned(), value.clone());
    *file = root.to_string();
    Some(value.clone())
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn mac_of(entry: &Value) -> String {
    entry["mac"].as_str().unwrap_or_default().to_lowercase()
}
