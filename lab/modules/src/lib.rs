//! The Ansible modules that start the lab and inject faults into it. They run on the container host and are independent
//! of what is tested in the lab.

mod pve_lab;
mod pve_lab_fault;
mod selection;

use ansible_module::AnyModule;

/// All modules of the `pve-lab-host` binary.
pub static MODULES: &[&dyn AnyModule<()>] = &[&pve_lab::MODULE, &pve_lab_fault::MODULE];
