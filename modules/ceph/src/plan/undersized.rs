//! Finds the pools that can never have all their copies because too few nodes have OSDs. This covers existing pools and
//! those that Ceph creates automatically.

use std::collections::BTreeMap;

use super::DesiredState;

/// The default of `osd_pool_default_size`, in both Ceph and `pveceph init`.
const DEFAULT_COPIES: usize = 3;
/// The internal pool of the managers. They create it once there are as many OSDs as it has copies (mgr_module.py,
/// `have_enough_osds`).
const MANAGER_POOL: &str = ".mgr";

/// Returns the undersized pools with the number of copies that each needs. Pools requested with an explicit size are
/// left to the `ceph-hosts` check.
pub(super) fn pools(desired: &DesiredState, hosts: usize, osds: usize) -> BTreeMap<String, usize> {
    let known = || desired.hosts.iter().filter_map(|host| host.facts.as_ref());
    let existing = known().flat_map(|facts| facts.copies.iter().chain(&facts.own_copies));
    let mut pools: BTreeMap<String, usize> = existing.map(|(name, size)| (name.clone(), *size)).collect();
    let copies = known().find_map(|facts| facts.default_copies).unwrap_or(DEFAULT_COPIES);
    if osds >= copies {
        pools.entry(MANAGER_POOL.to_owned()).or_insert(copies);
    }
    pools.extend(new_filesystem_pools(desired).into_iter().map(|name| (name, copies)));
    let has_requested_size = |name: &String| desired.pools.iter().any(|pool| pool.name == *name && pool.size.is_some());
    pools.retain(|name, size| hosts > 0 && *size > hosts && !has_requested_size(name));
    pools
}

/// Returns the names of the pools that `pveceph fs create` is going to create.
pub(super) fn new_filesystem_pools(desired: &DesiredState) -> Vec<String> {
    let mut known = desired.hosts.iter().filter_map(|host| host.facts.as_ref());
    let is_new =
        !known.any(|facts| facts.status.as_ref().is_some_and(|status| !status.metadata_servers.is_empty()));
    let names = desired.filesystem.iter().filter(|_| is_new);
    names.flat_map(|name| [format!("{name}_data"), format!("{name}_metadata")]).collect()
}

/// Returns whether a pool of this size cannot serve I/O on this many nodes. The default `min_size` in Ceph is half the
/// size, rounded up.
pub(super) fn is_inactive(size: usize, hosts: usize) -> bool {
    hosts < size.div_ceil(2)
}
