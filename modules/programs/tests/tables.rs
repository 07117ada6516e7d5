//! What holds for the tables of all modules.

use ansible_module::docs::documentation;
use ansible_module::{Module, soundness};

fn all() -> Vec<&'static Module> {
    [&programs::modules(), machines::modules::ON_INSTALLERS, lab_modules::MODULES].concat()
}

#[test]
fn the_tables_are_sound() {
    for module in all() {
        assert_eq!(soundness::defects(module.spec), [""; 0], "{}", module.spec.name);
    }
}

#[test]
fn the_steps_of_the_roles_are_listed_as_internal() {
    let is_marked = |module: &&Module| {
        documentation(module.spec)["short_description"]
            .as_str()
            .is_some_and(|text| text.starts_with("Internal: "))
    };
    let mut internal: Vec<&str> =
        all().into_iter().filter(is_marked).map(|module| module.spec.name).collect();
    internal.sort_unstable();
    let expected = "pve_ceph_plan_info pve_cluster_findings_info pve_cluster_plan_info pve_inventory_info \
                    pve_leave_plan_info pve_link_findings_info pve_link_probe pve_link_probe_info pve_reset_plan_info \
                    pve_site pve_update_plan_info pve_upgrade_ceph pve_upgrade_plan_info";
    assert_eq!(internal.join(" "), expected);
}

#[test]
fn every_timeout_has_a_range() {
    for module in all() {
        for option in module.spec.options.iter().filter(|option| option.name.ends_with("timeout")) {
            assert!(option.range.is_some(), "{}: {}", module.spec.name, option.name);
        }
    }
}
