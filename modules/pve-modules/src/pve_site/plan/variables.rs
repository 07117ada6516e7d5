//! The variables of a host, by role. Their types, defaults and meanings are in each role's `meta/argument_specs.yml`, by which the
//! controller has checked and converted them. What is only handed on to a module has no type here.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Of the roles that are at work.
#[derive(Deserialize)]
pub(super) struct Variables {
    pub inventory: Inventory,
    pub cluster: Option<Cluster>,
    pub node_prepare: Option<Prepare>,
    /// Names that are nearly those of variables that the host lacks, each with that variable.
    #[serde(default)]
    pub misspelt: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(super) struct Inventory {
    pub cluster_name: String,
    pub pve_links: Option<Map<String, Value>>,
}

#[derive(Clone, Copy, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(super) enum Method {
    Brokered,
    Ticket,
    Token,
    Ssh,
    Auto,
    Api,
    Expect,
}

#[derive(Deserialize)]
pub(super) struct Cluster {
    pub pve_primary: Value,
    pub pve_join_method: Method,
    /// Whether it is given: a secret is not part of the plan.
    pub pve_join_password: bool,
    pub pve_join_fingerprint: Value,
    pub pve_join_ssh_user: String,
    pub pve_join_ssh_key: Value,
    pub pve_join_host_keys: Value,
    pub pve_join_wave: Value,
    pub pve_join_token_ttl: Value,
    pub pve_token_coefficient: Value,
    pub pve_ha_disarm: bool,
    pub pve_bridges: Value,
    pub pve_ports: Value,
    pub pve_preflight_ignore: Vec<String>,
    pub pve_preflight_skip: Vec<String>,
    pub pve_audit: Value,
    pub pve_probe: bool,
    pub pve_probe_count: Value,
    pub pve_probe_latency_limit: Value,
    pub pve_probe_loss_limit: Value,
    pub pve_probe_ignore: Value,
    pub pve_probe_lifetime: Value,
    pub pve_create_timeout: Value,
    pub pve_join_timeout: i64,
    pub pve_trust: bool,
    pub pve_trust_renew_days: Value,
    pub pve_trust_timeout: Value,
    pub pve_validate_timeout: i64,
    pub pve_validate_stable_for: i64,
}

#[derive(Deserialize)]
pub(super) struct Prepare {
    pub pve_repository: String,
    pub pve_packages: Value,
    pub pve_hosts_manage: bool,
    pub pve_time_service: String,
    pub pve_time_wait: Value,
    pub pve_firewall_manage: bool,
    pub pve_firewall_tcp_ports: Value,
    pub pve_firewall_udp_ports: Value,
    pub pve_firewall_corosync_ports: Value,
    pub pve_host_keys_manage: bool,
    pub pve_audit_rotate: Value,
    pub pve_audit_keep: Value,
}
