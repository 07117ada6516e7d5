//! Manages high availability (HA): reads the configuration, plans the changes needed to reach the desired state, and
//! checks whether HA would work. A node with active resources fences itself when it loses quorum, so the checks run
//! before anything is enabled.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod apply;
pub mod awaiting_disks;
pub mod checks;
pub mod disarm;
pub mod eligibility;
pub mod first_run;
pub mod forecast;
pub mod modules;
mod partial;
mod plan;
mod rearm_unit;
mod recoverable;
mod replication;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use formats::ha_config::{self, DesiredResource, DesiredRule, Section};
use formats::pmxcfs::{DATACENTER, datacenter_property};
use host::Node;

pub use apply::apply;
pub use plan::{Plan, Step, plan};
pub use replication::replacement;

/// The file that defines the HA resources.
pub const RESOURCES_FILE: &str = "/etc/pve/ha/resources.cfg";
/// The file that defines the HA rules, which control where resources may run.
pub const RULES_FILE: &str = "/etc/pve/ha/rules.cfg";
/// The file that defines the HA groups, which Proxmox VE 9 replaces with rules.
pub const GROUPS_FILE: &str = "/etc/pve/ha/groups.cfg";

/// Timeout for `ha-manager`, which waits up to 14 s for a lock before giving up.
const HA_MANAGER_TIMEOUT: Duration = Duration::from_secs(60);
/// The requests that wait for the HA manager.
const COMMAND_QUEUE_FILE: &str = "/etc/pve/ha/crm_commands";

/// The HA configuration of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The guests that HA manages.
    pub resources: Vec<Section>,
    /// The rules that control where the resources may run.
    pub rules: Vec<Section>,
    /// The node groups, which control placement before Proxmox VE 9.
    pub groups: Vec<Section>,
    /// What happens to resources when their node is shut down, or `None` for the Proxmox VE default.
    pub shutdown_policy: Option<String>,
}

impl Config {
    /// Reads the configuration from `/etc/pve`.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        let read = |path| anyhow::Ok(node.pmxcfs().read_bytes(path)?.unwrap_or_default());
        let options = node.pmxcfs().read(DATACENTER)?.unwrap_or_default();
        Ok(Self {
            resources: ha_config::resources(&read(RESOURCES_FILE)?),
            rules: ha_config::rules(&read(RULES_FILE)?),
            groups: ha_config::rules(&read(GROUPS_FILE)?),
            shutdown_policy: datacenter_property(&options, "ha", "shutdown_policy").map(str::to_owned),
        })
    }

    /// Returns all placement constraints: the rules, followed by the groups converted to rules.
    pub fn placement(&self) -> Vec<Section> {
        let group_rules = ha_config::groups_to_rules(&self.groups, &self.resources);
        self.rules.iter().cloned().chain(group_rules).collect()
    }
}

/// The desired HA configuration. Resources and rules that are not listed are left unchanged.
#[derive(Clone, Debug, Default)]
pub struct DesiredConfig {
    /// The resources to add, change or remove.
    pub resources: Vec<DesiredResource>,
    /// The rules to add, change or remove.
    pub rules: Vec<DesiredRule>,
    /// What happens to resources when their node is shut down.
    pub shutdown_policy: Option<String>,
}

impl DesiredConfig {
    /// Validates the resources and rules without consulting the cluster.
    pub fn validate(&self) -> anyhow::Result<()> {
        let (mut seen, mut rule_of) = (BTreeSet::new(), BTreeMap::new());
        for rule in &self.rules {
            rule.validate()?;
            ensure!(seen.insert(rule.name.as_str()), "rule {} is specified more than once", rule.name);
            for name in rule.resources.iter().filter(|_| !rule.is_absent()) {
                rule_of.entry(name).or_insert(&rule.name);
            }
        }
        for resource in &self.resources {
            let name = &resource.name;
            ensure!(seen.insert(name.as_str()), "resource {name} is specified more than once");
            if let Some(rule) = rule_of.get(name).filter(|_| resource.is_absent()) {
                anyhow::bail!("{name} has state=absent, but rule {rule} refers to it");
            }
        }
        Ok(())
    }
}
