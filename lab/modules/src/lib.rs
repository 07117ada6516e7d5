//! The Ansible modules that start the lab and inject faults into it. They run on the container host and are independent
//! of what is tested in the lab.

mod pve_lab;
mod pve_lab_fault;
mod selection;

use ansible_module::Module;

/// All modules of the `pve-lab-host` binary.
pub static MODULES: &[&Module] = &[&pve_lab::MODULE, &pve_lab_fault::MODULE];

#[cfg(test)]
mod tests {
    #[test]
    fn the_module_specs_have_no_defects() {
        for module in super::MODULES {
            assert_eq!(ansible_module::soundness::defects(module.spec), [""; 0], "{}", module.spec.name);
        }
    }
}
