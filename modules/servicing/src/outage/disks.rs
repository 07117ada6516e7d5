//! Whether the guests of this node find their disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use formats::guest_config::{Volume, volume_name};
use formats::storages;
use host::Node;
use serde::Deserialize;
use tools::{guests, pvesh, pvesm};

use crate::maintenance::Stopped;

/// Each storage whose server is gone takes some seconds.
pub(super) const STORAGES: Duration = Duration::from_secs(120);

#[derive(Deserialize)]
struct Listed {
    volid: String,
}

/// Guests that lack a disk, each with the reason. Only storages of the node itself are searched: an installation wipes no other.
pub(super) fn lost(node: &Node, own: &str, all: &[Stopped]) -> anyhow::Result<Vec<(Stopped, String)>> {
    if all.is_empty() {
        return Ok(Vec::new());
    }
    let (active, shared) =
        (pvesm::active(node, STORAGES)?, storages::shared(&observe::storage_list(node)?, own));
    let mut content: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut fault = |Volume { storage, name, .. }: &Volume| -> anyhow::Result<Option<String>> {
        if !active.contains_key(storage) {
            return Ok(Some(format!("storage {storage} is not active")));
        }
        if shared.contains(storage) {
            return Ok(None);
        }
        if !content.contains_key(storage) {
            let listed: Vec<Listed> =
                pvesh::get(node, &format!("/nodes/{own}/storage/{storage}/content"), &[])?;
            let names = listed.iter().map(|one| volume_name(&one.volid).to_owned());
            content.insert(storage.clone(), names.collect());
        }
        Ok((!content[storage].contains(name)).then(|| format!("{name} is not on storage {storage}")))
    };
    let mut lost = Vec::new();
    for guest in all {
        let config = guests::config(node, own, guest.kind, guest.vmid)?;
        let needed = config.volumes.iter().filter(|volume| !volume.is_regenerated);
        let faults =
            needed.filter_map(|volume| fault(volume).transpose()).collect::<anyhow::Result<BTreeSet<_>>>()?;
        if !faults.is_empty() {
            lost.push((guest.clone(), Vec::from_iter(faults).join(", ")));
        }
    }
    Ok(lost)
}
