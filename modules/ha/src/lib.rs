//! High availability of a cluster: what is configured, what is missing for what is wanted, and whether it would work at all. A node with
//! active resources resets itself when it loses quorum, so that is looked at before anything is switched on.

mod apply;
pub mod checks;
pub mod disarm;
pub mod modules;
pub mod places;
mod plan;
mod rules;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use formats::ha_config::{self, Section, DesiredResource, DesiredRule};
use host::Node;

pub use apply::apply;
pub use plan::{Plan, Step, plan};

/// Where it is configured.
pub const RESOURCES: &str = "/etc/pve/ha/resources.cfg";
/// Where its resources may run.
pub const RULES: &str = "/etc/pve/ha/rules.cfg";
/// Groups of nodes, which Proxmox VE 9 has turned into rules.
pub const GROUPS: &str = "/etc/pve/ha/groups.cfg";

/// What `ha-manager` may take: it waits up to 14 s for a lock that it does not get.
const TOOL: Duration = Duration::from_secs(60);

/// What is configured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// Guests that it looks after.
    pub resources: Vec<Section>,
    /// Where they may run.
    pub rules: Vec<Section>,
    /// Groups of nodes that say so too, before Proxmox VE 9.
    pub groups: Vec<Section>,
    /// What becomes of them when a node is shut down; `None` where Proxmox VE decides.
    pub shutdown_policy: Option<String>,
}

impl Config {
    /// Reads it.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        let sections =
            |path| anyhow::Ok(ha_config::parse(&node.pmxcfs().read_bytes(path)?.unwrap_or_default()));
        let options = node.pmxcfs().read(formats::pmxcfs::DATACENTER)?.unwrap_or_default();
        let policy = options.lines().find_map(|line| line.strip_prefix("ha:")).and_then(|line| {
            line.split(',').find_map(|part| part.trim().strip_prefix("shutdown_policy=").map(str::to_owned))
        });
        Ok(Self {
            resources: sections(RESOURCES)?,
            rules: sections(RULES)?,
            groups: sections(GROUPS)?,
            shutdown_policy: policy,
        })
    }

    /// All that says where resources may run, as rules.
    pub fn placement(&self) -> Vec<Section> {
        let of_groups = ha_config::groups_to_rules(&self.groups, &self.resources);
        self.rules.iter().cloned().chain(of_groups).collect()
    }
}

/// What is wanted. Nothing else is touched.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// Resources.
    pub resources: Vec<DesiredResource>,
    /// Rules.
    pub rules: Vec<DesiredRule>,
    /// What becomes of resources when their node is shut down.
    pub shutdown_policy: Option<String>,
}

impl Wanted {
    /// What is wrong with it as it is written.
    pub fn check(&self) -> anyhow::Result<()> {
        let mut seen = BTreeSet::new();
        for rule in &self.rules {
            rule.validate()?;
            ensure!(seen.insert(rule.name.as_str()), "rule {} is named twice", rule.name);
        }
        for resource in &self.resources {
            let name = &resource.name;
            ensure!(seen.insert(name.as_str()), "{name} is named twice");
            let mut rules = self.rules.iter().filter(|rule| !rule.is_absent() && resource.is_absent());
            if let Some(rule) = rules.find(|rule| rule.resources.contains(name)) {
                anyhow::bail!("{name} has state absent, but rule {} names it", rule.name);
            }
        }
        Ok(())
    }
}
