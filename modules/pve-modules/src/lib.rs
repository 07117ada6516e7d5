//! The modules of the collection, one folder each. Owns the list of them; what the binary does with it is `main`.

use ansible_module::Module;

pub mod audit;
#[cfg(test)]
mod calling;
mod commas;
#[cfg(test)]
mod forming;
mod needs;
pub mod operating;
pub mod pve_access;
pub mod pve_access_info;
pub mod pve_api_address;
pub mod pve_audit_info;
pub mod pve_ceph;
pub mod pve_ceph_info;
pub mod pve_ceph_leave;
pub mod pve_ceph_plan_info;
pub mod pve_cluster_create;
pub mod pve_cluster_findings_info;
pub mod pve_cluster_info;
pub mod pve_cluster_join;
pub mod pve_cluster_member;
pub mod pve_cluster_plan_info;
pub mod pve_cluster_recover;
pub mod pve_cluster_reset;
pub mod pve_cluster_trust;
pub mod pve_cluster_validate;
pub mod pve_datacenter;
pub mod pve_debian;
pub mod pve_ha;
pub mod pve_ha_disarm;
pub mod pve_inventory_info;
pub mod pve_join_credential;
pub mod pve_join_credential_info;
pub mod pve_leave_plan_info;
pub mod pve_link_findings_info;
pub mod pve_link_probe;
pub mod pve_link_probe_info;
pub mod pve_maintenance;
pub mod pve_metrics;
pub mod pve_network;
pub mod pve_node_prepare;
pub mod pve_preflight;
pub mod pve_provision;
pub mod pve_provision_info;
pub mod pve_qdevice;
pub mod pve_reset_plan_info;
pub mod pve_site;
pub mod pve_update;
pub mod pve_update_info;
pub mod pve_update_plan_info;
pub mod pve_upgrade;
pub mod pve_upgrade_ceph;
pub mod pve_upgrade_info;
pub mod pve_upgrade_plan_info;
pub mod ranges;
pub mod settings;
pub mod steps;
pub mod vocabulary;

/// Modules of the program for hosts that install others: it has a web server.
pub static PROVISION: &[&Module] = &[&pve_provision::MODULE, &pve_provision_info::MODULE];

/// Modules of the program for nodes, in the order of `--help`.
pub static MODULES: &[&Module] = &[
    &pve_cluster_create::MODULE,
    &pve_cluster_info::MODULE,
    &pve_inventory_info::MODULE,
    &pve_cluster_plan_info::MODULE,
    &pve_cluster_join::MODULE,
    &pve_cluster_member::MODULE,
    &pve_cluster_trust::MODULE,
    &pve_cluster_validate::MODULE,
    &pve_cluster_findings_info::MODULE,
    &pve_join_credential::MODULE,
    &pve_join_credential_info::MODULE,
    &pve_qdevice::MODULE,
    &pve_cluster_recover::MODULE,
    &pve_leave_plan_info::MODULE,
    &pve_reset_plan_info::MODULE,
    &pve_cluster_reset::MODULE,
    &pve_maintenance::MODULE,
    &pve_update_info::MODULE,
    &pve_update::MODULE,
    &pve_update_plan_info::MODULE,
    &pve_upgrade_info::MODULE,
    &pve_upgrade_plan_info::MODULE,
    &pve_upgrade_ceph::MODULE,
    &pve_upgrade::MODULE,
    &pve_ceph_info::MODULE,
    &pve_ceph_plan_info::MODULE,
    &pve_ceph::MODULE,
    &pve_ceph_leave::MODULE,
    &pve_ha::MODULE,
    &pve_access::MODULE,
    &pve_access_info::MODULE,
    &pve_datacenter::MODULE,
    &pve_api_address::MODULE,
    &pve_debian::MODULE,
    &pve_network::MODULE,
    &pve_ha_disarm::MODULE,
    &pve_preflight::MODULE,
    &pve_node_prepare::MODULE,
    &pve_link_probe::MODULE,
    &pve_link_probe_info::MODULE,
    &pve_link_findings_info::MODULE,
    &pve_metrics::MODULE,
    &pve_audit_info::MODULE,
    &pve_site::MODULE,
];
