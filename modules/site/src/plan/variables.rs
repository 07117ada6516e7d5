//! The variables of a host, by role. Their defaults and meanings are defined in each role's `meta/argument_specs.yml`,
//! which the controller has already used to validate and convert them.

use std::collections::BTreeMap;

use formation::credential::Kind;
use formats::inventory;
use module_support::audit::AuditPolicy;
use module_support::comma_list;
use preparation::modules::pve_node_prepare::spec::TimeService;
use preparation::prepare::Repository;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::fields::Fields;

/// The variables of the roles that are running.
#[derive(Deserialize)]
pub(crate) struct Variables {
    pub inventory: Inventory,
    pub cluster: Option<Cluster>,
    pub node_prepare: Option<Prepare>,
    /// Probable misspellings. Each entry maps a name that the host defines to a similarly named variable that the host
    /// does not define.
    #[serde(default)]
    pub misspelt: BTreeMap<String, String>,
    /// Whether `cluster_name` is only the default, because the user has not set it.
    #[serde(default)]
    pub is_name_unset: bool,
}

impl Variables {
    /// Parses the variables that the controller sent, or returns all errors in them.
    pub fn read(raw: &Fields) -> Result<Self, Vec<String>> {
        if let Some(invalid) = raw.get("invalid").and_then(Value::as_array) {
            let with_hint = |text: &str| match inventory::inline_comment_hint(text) {
                Some(cause) => format!("{text}: {cause}"),
                None => text.to_owned(),
            };
            return Err(invalid.iter().filter_map(Value::as_str).map(with_hint).collect());
        }
        // The controller does not check numeric ranges, so parsing can still fail.
        serde_path_to_error::deserialize(raw).map_err(|error| {
            let path = error.path().to_string();
            vec![format!("{}: {}", path.split_once('.').map_or(&*path, |(_, name)| name), error.inner())]
        })
    }
}

#[derive(Deserialize)]
pub(crate) struct Inventory {
    pub cluster_name: String,
    pub pve_links: Option<Fields>,
}

#[derive(Clone, Copy, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Method {
    #[default]
    Brokered,
    Ticket,
    Token,
    Ssh,
    Auto,
    Api,
    Expect,
}

impl Method {
    pub fn uses_api(self) -> bool {
        matches!(self, Self::Api | Self::Expect | Self::Ticket | Self::Auto)
    }

    pub fn needs_password(self) -> bool {
        matches!(self, Self::Api | Self::Expect)
    }

    pub fn name(self) -> String {
        json!(self).as_str().unwrap_or_default().to_owned()
    }
}

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Cluster {
    pub pve_primary: Option<String>,
    pub pve_join_method: Method,
    /// Whether the password is set. The secret itself is never part of the plan.
    pub pve_join_password: bool,
    pub pve_join_fingerprint: Option<String>,
    pub pve_join_ssh_user: String,
    pub pve_join_ssh_key: String,
    pub pve_join_host_keys: Option<Vec<String>>,
    #[serde(default)]
    pve_join_with_guests: Vec<String>,
    pub pve_join_wave: Option<usize>,
    pub pve_join_token_ttl: u64,
    pub pve_token_coefficient: Option<u32>,
    pub pve_ha_disarm: bool,
    pub pve_bridges: Vec<String>,
    pub pve_ports: Vec<u16>,
    pve_preflight_ignore: Vec<String>,
    pve_preflight_skip: Vec<String>,
    pub pve_audit: AuditPolicy,
    pub pve_probe: bool,
    pub pve_probe_count: u32,
    pub pve_probe_latency_limit: u32,
    pub pve_probe_loss_limit: u32,
    pub pve_probe_ignore: Vec<String>,
    pub pve_probe_lifetime: u64,
    pub pve_create_timeout: u64,
    pub pve_join_timeout: u64,
    pub pve_trust: bool,
    pub pve_trust_renew_days: u32,
    pub pve_trust_timeout: u64,
    pub pve_validate_timeout: u64,
    pub pve_validate_stable_for: u64,
    /// The entries of `pve_ignore_checks` that apply to the validation. The controller has added those for the preflight
    /// checks and the link probe to the variables above.
    #[serde(default)]
    pub ignored_in_validation: Vec<String>,
}

impl Cluster {
    pub fn with_guests(&self) -> Vec<String> {
        comma_list::split(&self.pve_join_with_guests)
    }

    pub fn ignored_checks(&self) -> Vec<String> {
        comma_list::split(&self.pve_preflight_ignore)
    }

    pub fn skipped_checks(&self) -> Vec<String> {
        comma_list::split(&self.pve_preflight_skip)
    }

    /// Returns the method whose requirements `pve_preflight` checks. A join through the dedicated SSH user does not
    /// require root login.
    pub fn checked_method(&self) -> Method {
        if self.uses_dedicated_user() { Method::Brokered } else { self.pve_join_method }
    }

    /// Returns the kind of credential that the member issues for a join, if any.
    pub fn credential(&self) -> Option<Kind> {
        match self.pve_join_method {
            Method::Ticket => Some(Kind::Ticket),
            Method::Token => Some(Kind::Token),
            Method::Auto => Some(Kind::TemporaryPassword),
            Method::Ssh if !self.uses_dedicated_user() => Some(Kind::SshKey),
            Method::Ssh | Method::Brokered | Method::Api | Method::Expect => None,
        }
    }

    /// Whether the join uses SSH with the dedicated user, which has its own key.
    fn uses_dedicated_user(&self) -> bool {
        self.pve_join_method == Method::Ssh && self.pve_join_ssh_user != "root"
    }
}

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Prepare {
    pub pve_repository: Repository,
    pub pve_packages: Vec<String>,
    pub pve_hosts_manage: bool,
    pub pve_time_service: TimeService,
    pub pve_time_wait: u64,
    pub pve_firewall_manage: bool,
    pub pve_firewall_tcp_ports: Vec<String>,
    pub pve_firewall_udp_ports: Vec<String>,
    pub pve_firewall_corosync_ports: Vec<String>,
    pub pve_host_keys_manage: bool,
    pub pve_audit_rotate: bool,
    pub pve_audit_keep: u32,
}

impl Prepare {
    pub fn changes_sources(&self) -> bool {
        self.pve_repository != Repository::Keep
    }
}
