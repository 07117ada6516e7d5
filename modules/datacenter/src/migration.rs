//! Manages the migration network in datacenter.cfg. Replication also uses this network, unless it has a network of its
//! own.

use formats::network::Network;
use formats::pmxcfs::DATACENTER;
use formats::{boolean, options_file, property_string};
use host::Node;
use tools::pvesh::Change;

use super::Setting;

/// Returns the migration network, if one is configured.
pub fn network(node: &Node) -> anyhow::Result<Option<Network>> {
    Config::read(node)?.network.map(|network| network.parse()).transpose()
}

/// The `migration` line of datacenter.cfg (PVE/DataCenterConfig.pm).
#[derive(Clone, Debug)]
pub(super) struct Config {
    /// The migration type, `secure` or `insecure`. The API replaces the whole line, so the type must be written back
    /// unchanged.
    kind: String,
    network: Option<String>,
}

impl Config {
    pub(super) fn read(node: &Node) -> anyhow::Result<Self> {
        let text = node.pmxcfs().read(DATACENTER)?.unwrap_or_default();
        let migration = options_file::value(&text, "migration").unwrap_or_default();
        let is_insecure =
            options_file::value(&text, "migration_unsecure").and_then(boolean::parse) == Some(true);
        let default_kind = if is_insecure { "insecure" } else { "secure" };
        Ok(Self {
            kind: property_string::get_default(migration, "type").unwrap_or(default_kind).to_owned(),
            network: property_string::get(migration, "network").map(str::to_owned),
        })
    }

    pub(super) fn plan(&self, desired: &Setting<Network>) -> Option<Change> {
        let (description, value) = match desired {
            Setting::Present(network)
                if self.network.as_ref().and_then(|current| current.parse().ok()) != Some(*network) =>
            {
                (format!("migrate guests over {network}"), format!("type={},network={network}", self.kind))
            }
            Setting::Absent if self.network.is_some() => {
                ("remove the migration network".to_owned(), format!("type={}", self.kind))
            }
            _ => return None,
        };
        Some(Change::new(description, "set", "/cluster/options").with("migration", value))
    }

    pub(super) fn diff(&self, desired: &Setting<Network>) -> (String, String) {
        let render = |network: Option<String>| {
            network.map(|value| format!("migration network: {value}\n")).unwrap_or_default()
        };
        let after = if self.plan(desired).is_some() {
            desired.value().map(Network::to_string)
        } else {
            self.network.clone()
        };
        (render(self.network.clone()), render(after))
    }
}
