//! The Ansible modules of this crate, one per directory.

use ansible_module::AnyModule;

pub mod pve_provision;
pub mod pve_provision_info;

/// The modules in the `pve-provision` binary, which runs on the host that installs other hosts and includes a web
/// server.
pub static ON_INSTALLERS: &[&dyn AnyModule<host::Node>] =
    &[&pve_provision::MODULE, &pve_provision_info::MODULE];
