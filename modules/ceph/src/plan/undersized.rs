//! Finds the pools that can never have all their replicas because too few nodes have OSDs. This covers existing pools
//! and those that Ceph creates automatically.

use std::collections::BTreeMap;

use super::DesiredState;

/// The default of `osd_pool_default_size`, in both Ceph and `pveceph init`.
const DEFAULT_POOL_SIZE: usize = 3;
/// The managers' internal pool. They create it once the number of OSDs reaches its number of replicas
/// (mgr_module.py, `have_enough_osds`).
const MANAGER_POOL: &str = ".mgr";

/// Returns the undersized pools with the number of replicas that each needs. Pools requested with an explicit size are
/// left to the `ceph-hosts` check.
pub(super) fn pools(desired: &DesiredState, host_count: usize, osd_count: usize) -> BTreeMap<String, usize> {
    let all_facts = || desired.hosts.iter().filter_map(|host| host.facts.as_ref());
    let existing = all_facts().flat_map(|facts| facts.replicas.iter().chain(&facts.internal_replicas));
    let mut pools: BTreeMap<String, usize> = existing.map(|(name, size)| (name.clone(), *size)).collect();
    let default_size = all_facts().find_map(|facts| facts.default_replicas).unwrap_or(DEFAULT_POOL_SIZE);
    if osd_count >= default_size {
        pools.entry(MANAGER_POOL.to_owned()).or_insert(default_size);
    }
    pools.extend(new_filesystem_pools(desired).into_iter().map(|name| (name, default_size)));
    let has_requested_size =
        |name: &String| desired.pools.iter().any(|pool| pool.name == *name && pool.size.is_some());
    pools.retain(|name, size| host_count > 0 && *size > host_count && !has_requested_size(name));
    pools
}

/// Returns the undersized pools whose size comes from the request. The `ceph-hosts` check lets such a pool pass if it
/// already has that size, or if the check is ignored.
pub(super) fn requested_pools(desired: &DesiredState, host_count: usize) -> Vec<String> {
    let exists = |name: &String| {
        desired.hosts.iter().filter_map(|host| host.facts.as_ref()).any(|facts| facts.pools.contains(name))
    };
    let sized = desired.pools.iter().filter(|pool| pool.size.is_some() || !exists(&pool.name));
    let undersized = sized.filter(|pool| host_count > 0 && pool.initial_size() as usize > host_count);
    undersized.map(|pool| pool.name.clone()).collect()
}

/// Returns the names of the pools that `pveceph fs create` is going to create.
pub(super) fn new_filesystem_pools(desired: &DesiredState) -> Vec<String> {
    let mut all_facts = desired.hosts.iter().filter_map(|host| host.facts.as_ref());
    let is_new = !all_facts
        .any(|facts| facts.status.as_ref().is_some_and(|status| !status.metadata_servers.is_empty()));
    let names = desired.filesystem.iter().filter(|_| is_new);
    names.flat_map(|name| [format!("{name}_data"), format!("{name}_metadata")]).collect()
}

/// Returns whether a pool of this size cannot serve I/O on this many nodes. The default `min_size` in Ceph is half the
/// size, rounded up.
pub(super) fn is_inactive(size: usize, host_count: usize) -> bool {
    host_count < size.div_ceil(2)
}
