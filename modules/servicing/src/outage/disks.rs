//! Checks that the disks of this node's guests exist.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use formats::guest_config::{Volume, volume_name};
use host::Node;
use serde::Deserialize;
use tools::{guests, pvesh, pvesm};

use crate::maintenance::StoppedGuest;

/// Timeout for querying the storage status. Each storage whose server is unreachable adds several seconds.
pub(super) const STORAGE_STATUS_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Deserialize)]
struct ContentEntry {
    volid: String,
}

/// Returns the guests with a missing disk, each with the reason. Only the content of local storages is checked, because
/// a reinstallation does not wipe shared ones.
pub(super) fn guests_with_missing_disks(
    node: &Node,
    own_name: &str,
    candidates: &[StoppedGuest],
) -> anyhow::Result<Vec<(StoppedGuest, String)>> {
    if candidates.is_empty() {
        return Ok(Vec::new());
    }
    let (active, shared) =
        (pvesm::active(node, STORAGE_STATUS_TIMEOUT)?, observe::storage_list(node)?.shared(own_name));
    let mut content: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut problem_with = |Volume { storage, name, .. }: &Volume| -> anyhow::Result<Option<String>> {
        if !active.contains_key(storage) {
            return Ok(Some(format!("storage {storage} is not active")));
        }
        if shared.contains(storage) {
            return Ok(None);
        }
        if !content.contains_key(storage) {
            let entries: Vec<ContentEntry> =
                pvesh::get(node, &format!("/nodes/{own_name}/storage/{storage}/content"), &[])?;
            let names = entries.iter().map(|entry| volume_name(&entry.volid).to_owned());
            content.insert(storage.clone(), names.collect());
        }
        Ok((!content[storage].contains(name)).then(|| format!("{name} is not on storage {storage}")))
    };
    let mut affected = Vec::new();
    for guest in candidates {
        let config = guests::config(node, own_name, guest.kind, guest.vmid)?;
        let volumes = config.volumes.iter().filter(|volume| !volume.is_regenerated);
        let problems = volumes
            .filter_map(|volume| problem_with(volume).transpose())
            .collect::<anyhow::Result<BTreeSet<_>>>()?;
        if !problems.is_empty() {
            affected.push((guest.clone(), Vec::from_iter(problems).join(", ")));
        }
    }
    Ok(affected)
}
