//! Finds the datasets that would hide something of the running system. ZFS mounts over a directory that is not empty, and
//! Proxmox VE runs `zfs mount -a` when it activates a storage (PVE/Storage/ZFSPoolPlugin.pm, `activate_storage`).

use host::Node;
use tools::zpool::import::PoolDataset;

/// The directories in the root directory that belong to the operating system.
const SYSTEM_DIRS: [&str; 14] =
    ["bin", "boot", "dev", "etc", "lib", "lib64", "opt", "proc", "root", "run", "sbin", "sys", "usr", "var"];

/// Returns the datasets that would cover a directory of the operating system, each with that directory.
pub(crate) fn covering_system(
    node: &Node,
    datasets: &[PoolDataset],
) -> anyhow::Result<Vec<(String, String)>> {
    let mut covering = Vec::new();
    for (dataset, directory) in pending_mounts(node, datasets).filter(|(_, directory)| is_system(directory)) {
        if !node.list(&directory)?.is_empty() {
            covering.push((dataset.to_owned(), directory));
        }
    }
    Ok(covering)
}

/// Returns a dataset that would hide any other file, with that file. Empty directories do not count, because ZFS and
/// Proxmox VE leave them behind.
pub(crate) fn hidden_file<'d>(
    node: &Node,
    datasets: &'d [PoolDataset],
) -> anyhow::Result<Option<(&'d str, String)>> {
    for (dataset, directory) in pending_mounts(node, datasets).filter(|(_, directory)| !is_system(directory))
    {
        if let Some(file) = first_file(node, &directory)? {
            return Ok(Some((dataset, file)));
        }
    }
    Ok(None)
}

/// Returns the datasets whose mount point exists, each with its real path.
fn pending_mounts<'d>(node: &Node, datasets: &'d [PoolDataset]) -> impl Iterator<Item = (&'d str, String)> {
    datasets.iter().filter_map(|dataset| {
        Some((dataset.name.as_str(), node.canonicalize(dataset.pending_mount.as_ref()?)?))
    })
}

fn is_system(directory: &str) -> bool {
    directory.split('/').find(|part| !part.is_empty()).is_none_or(|first| SYSTEM_DIRS.contains(&first))
}

fn first_file(node: &Node, path: &str) -> anyhow::Result<Option<String>> {
    if node.files().is_symlink(path) || !node.files().is_dir(path) {
        return Ok(Some(path.to_owned()));
    }
    node.list(path)?
        .iter()
        .find_map(|name| first_file(node, &format!("{path}/{name}")).transpose())
        .transpose()
}
