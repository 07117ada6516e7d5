//! Verifies the rules that apply to the option tables of all modules.

use ansible_module::docs::documentation;
use ansible_module::validate::{Class, validate};
use ansible_module::{Field, Kind, ListLimit, MAX_INPUT_BYTES, MAX_INPUT_VALUES, Spec, soundness};
use module_support::limits;
use serde_json::{Map, Value};

fn all_modules() -> Vec<(&'static Spec, Vec<Field>)> {
    let product_modules = [&programs::modules(), provisioning::modules::ON_INSTALLERS].concat();
    let lab_modules = lab_modules::MODULES.iter().map(|module| (module.spec(), module.returns()));
    product_modules.iter().map(|module| (module.spec(), module.returns())).chain(lab_modules).collect()
}

fn all_specs() -> Vec<&'static Spec> {
    all_modules().into_iter().map(|(spec, _)| spec).collect()
}

#[test]
fn options_and_results_have_no_defects() {
    for (spec, returns) in all_modules() {
        assert_eq!(soundness::defects(spec, &returns), [""; 0], "{}", spec.name);
    }
}

#[test]
fn modules_used_only_by_roles_are_marked_as_internal() {
    let is_marked = |spec: &&Spec| {
        documentation(spec, "")["short_description"]
            .as_str()
            .is_some_and(|text| text.starts_with("Internal: "))
    };
    let mut internal: Vec<&str> = all_specs().into_iter().filter(is_marked).map(|spec| spec.name).collect();
    internal.sort_unstable();
    let expected = "pve_api_address pve_ceph_keys pve_ceph_leave pve_ceph_plan_info pve_cluster_findings_info \
                    pve_cluster_plan_info pve_cluster_quorum pve_cluster_recover pve_cluster_trust pve_inventory_info \
                    pve_leave_plan_info pve_link_findings_info pve_link_probe pve_link_probe_info pve_node_lock \
                    pve_node_prepare pve_protection_info pve_qdevice pve_readdress pve_reinstate pve_rename pve_reset_plan_info \
                    pve_restore pve_retire pve_site pve_update_plan_info pve_upgrade_ceph pve_upgrade_plan_info";
    assert_eq!(internal.join(" "), expected);
}

#[test]
fn every_timeout_has_a_range() {
    for spec in all_specs() {
        for option in spec.options.iter().filter(|option| option.name.ends_with("timeout")) {
            assert!(option.range.is_some(), "{}: {}", spec.name, option.name);
        }
    }
}

#[test]
fn list_options_enforce_the_documented_limits() {
    let page = include_str!("../../../docs/limits.md").replace(",0", "0");
    for ListLimit { count, remedy } in
        [limits::NODES, limits::HOSTS, limits::GUESTS, limits::INTERFACES, ListLimit::DEFAULT]
    {
        assert!(page.contains(&format!("| {count} | {remedy} |")), "{count}: {remedy}");
    }
    for maximum in [MAX_INPUT_BYTES >> 20, MAX_INPUT_VALUES as u64] {
        assert!(page.contains(&format!("| {maximum} | |")), "{maximum}");
    }
    for spec in [&programs::modules(), provisioning::modules::ON_INSTALLERS]
        .concat()
        .iter()
        .map(|module| module.spec())
    {
        for option in spec.options.iter().filter(|option| option.kind == Kind::List) {
            let is_about_hosts =
                ["pve_inventory_info", "pve_provision", "pve_provision_info"].contains(&spec.name);
            let limit = match option.name {
                "nodes" | "hosts" if is_about_hosts => limits::HOSTS.count,
                "nodes" | "hosts" | "views" => limits::NODES.count,
                "guests" | "resources" => limits::GUESTS.count,
                "interfaces" => limits::INTERFACES.count,
                _ => option.max_items.unwrap_or(ListLimit::DEFAULT).count,
            };
            let length_error_index = |count| {
                let args = Map::from_iter([(option.name.to_owned(), vec![Value::Null; count].into())]);
                let problems = validate(spec.options, &spec.relations, args).problems;
                problems.iter().position(|problem| problem.class == Class::Length)
            };
            let label = format!("{}: {}", spec.name, option.name);
            assert_eq!(length_error_index(limit + 1), Some(0), "{label}");
            // The node limit is the only one that a real cluster approaches, so valid lists are only tested up to that
            // size.
            assert_eq!(length_error_index(limit.min(limits::NODES.count)), None, "{label}");
        }
    }
}

#[test]
fn inventory_and_provisioning_accept_more_hosts_than_a_cluster_has_members() {
    let specs = all_specs();
    for (name, option) in
        [("pve_inventory_info", "hosts"), ("pve_provision", "nodes"), ("pve_provision_info", "nodes")]
    {
        let spec = specs.iter().find(|spec| spec.name == name).expect("the module should exist");
        let args =
            Map::from_iter([(option.to_owned(), Value::Array(vec![Value::Null; 2 * limits::NODES.count]))]);
        let problems = validate(spec.options, &spec.relations, args).problems;
        assert!(!problems.iter().any(|problem| problem.class == Class::Length), "{name}: {option}");
    }
}
