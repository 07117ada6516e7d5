//! Pools that can never have all their copies, since too few nodes have OSDs: those that are there, and those that Ceph makes by itself.

use std::collections::BTreeMap;

use super::Wanted;

/// `osd_pool_default_size`, of Ceph and of `pveceph init`.
const COPIES: usize = 3;
/// The managers' pool. They make it once there are as many OSDs as it has copies (mgr_module.py, `have_enough_osds`).
const OF_MANAGERS: &str = ".mgr";

/// Such pools, each with the copies that it wants. What is named with a size is the business of the check `ceph-hosts`.
pub(super) fn pools(wanted: &Wanted, hosts: usize, osds: usize) -> BTreeMap<String, usize> {
    let known = || wanted.hosts.iter().filter_map(|host| host.facts.as_ref());
    let there = known().flat_map(|facts| facts.copies.iter().chain(&facts.own_copies));
    let mut pools: BTreeMap<String, usize> = there.map(|(name, size)| (name.clone(), *size)).collect();
    let copies = known().find_map(|facts| facts.default_copies).unwrap_or(COPIES);
    if osds >= copies {
        pools.entry(OF_MANAGERS.to_owned()).or_insert(copies);
    }
    pools.extend(of_new_filesystem(wanted).into_iter().map(|name| (name, copies)));
    let gets_size = |name: &String| wanted.pools.iter().any(|pool| pool.name == *name && pool.size.is_some());
    pools.retain(|name, size| hosts > 0 && *size > hosts && !gets_size(name));
    pools
}

/// The pools that `pveceph fs create` is going to make.
pub(super) fn of_new_filesystem(wanted: &Wanted) -> Vec<String> {
    let mut known = wanted.hosts.iter().filter_map(|host| host.facts.as_ref());
    let is_new =
        !known.any(|facts| facts.status.as_ref().is_some_and(|status| !status.metadata_servers.is_empty()));
    let names = wanted.filesystem.iter().filter(|_| is_new);
    names.flat_map(|name| [format!("{name}_data"), format!("{name}_metadata")]).collect()
}

/// Whether a pool of this size serves nothing on so many nodes: Ceph's own `min_size` is the larger half.
pub(super) fn is_inactive(size: usize, hosts: usize) -> bool {
    hosts < size.div_ceil(2)
}
