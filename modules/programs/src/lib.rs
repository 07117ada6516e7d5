//! The programs that are shipped. Owns the list of the areas; what a program does with their modules is its `main`.

pub mod checks;

use ansible_module::Module;

/// The modules of the program for nodes, in the order of `--help`.
pub fn modules() -> Vec<&'static Module> {
    [
        membership::modules::ON_NODES,
        preparation::modules::ON_NODES,
        health::modules::ON_NODES,
        ceph::modules::ON_NODES,
        ha::modules::ON_NODES,
        servicing::modules::ON_NODES,
        backup::modules::ON_NODES,
        datacenter::modules::ON_NODES,
        machines::modules::ON_NODES,
        &[&site::MODULE],
    ]
    .concat()
}
