//! The shipped binaries. This file lists the modules of all areas, and each binary's `main` dispatches to them.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod checks;
pub mod commands;

use ansible_module::AnyModule;

/// Returns the modules of the `pve` binary, in the order in which `--help` lists them.
pub fn modules() -> Vec<&'static dyn AnyModule<host::Node>> {
    [
        formation::modules::ON_NODES,
        membership::modules::ON_NODES,
        repair::modules::ON_NODES,
        preparation::modules::ON_NODES,
        health::modules::ON_NODES,
        ceph::modules::ON_NODES,
        zfs::modules::ON_NODES,
        ha::modules::ON_NODES,
        servicing::modules::ON_NODES,
        backup::modules::ON_NODES,
        datacenter::modules::ON_NODES,
        machines::modules::ON_NODES,
        identity::modules::ON_NODES,
        &[&site::MODULE],
    ]
    .concat()
}
