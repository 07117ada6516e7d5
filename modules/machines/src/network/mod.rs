//! Configures a node's bonds, VLANs, bridges, addresses and routes. Only the lines that differ are changed in the
//! interfaces file. The file is applied through the Proxmox VE API, which runs ifupdown2, and the node rolls the change
//! back automatically if it is no longer reachable.
//!
//! The API endpoints for individual interfaces are not used. Each of them rewrites the whole file, losing information,
//! and they reject files that ifupdown2 accepts.

mod addressing;
pub mod consumers;
mod dependencies;
mod desired;
pub mod files;
mod load;
mod mtus;
mod plan;
mod safety;
pub mod snat;
pub mod trial;
mod unmanaged;

use anyhow::Context;
use formats::interfaces::{FILE, Interface, Interfaces, STAGED, edit};
use host::Node;
use ipnet::IpNet;
use operation::audit::log;
use tools::{links, names};

pub use desired::DesiredInterface;
use trial::Trial;

/// The operation name recorded in the audit log.
pub const OPERATION: &str = "network";
/// The method recorded in the audit log. Entries written by release 1.0.0 have no method.
pub const METHOD: &str = "edit";

/// A planned change to the interfaces file.
#[derive(Debug)]
pub struct Change {
    /// The current content of the file.
    pub text: String,
    /// The content of the file after the change.
    pub edited: String,
    /// The names of the interfaces that change.
    pub changed_names: Vec<String>,
    /// The interfaces before the change. Like `after`, this includes the interfaces in sourced files.
    before: Interfaces,
    after: Interfaces,
    /// Whether the change may break the connection that requested it.
    is_risky: bool,
}

/// Plans the change, or refuses it if it is invalid or unsafe. If `bridge` is given and the node would have no bridge,
/// a bridge of that name is created on the interface that has the default route.
pub fn prepare(node: &Node, desired: &[DesiredInterface], bridge: Option<&str>) -> anyhow::Result<Change> {
    let mut change = plan_change(node, desired, bridge)?;
    if !change.changed_names.is_empty() {
        safety::ensure_cluster_unaffected(node, &change)?;
        change.is_risky = safety::may_break_connection(node, &change)?;
    }
    Ok(change)
}

/// Like [`prepare`], for the removal of an address that the cluster still uses, but will have left by then. The change
/// is only for display.
pub fn preview_move(node: &Node, desired: &[DesiredInterface]) -> anyhow::Result<Change> {
    plan_change(node, desired, None)
}

fn plan_change(node: &Node, desired: &[DesiredInterface], bridge: Option<&str>) -> anyhow::Result<Change> {
    let links = links::links(node)?;
    let (text, _) = files::read(node, FILE)?;
    let mut before = files::parse_with_sourced(node, &text)?;
    mark_legacy_routes(node, &mut before);
    let after = predict(&before, desired, bridge, &links)?;
    let changed_names = before.differing(&after);
    let mut change = Change { edited: text.clone(), text, changed_names, before, after, is_risky: false };
    if !change.changed_names.is_empty() {
        safety::ensure_safe(node, &change, &links)?;
        change.edited = edit(&change.text, &change.after, &change.changed_names)
            .with_context(|| format!("cannot change {FILE}"))?;
    }
    Ok(change)
}

/// Computes the interfaces that result from applying the desired settings to `before`.
pub fn predict(
    before: &Interfaces,
    desired: &[DesiredInterface],
    bridge: Option<&str>,
    links: &[links::Link],
) -> anyhow::Result<Interfaces> {
    let after = plan::plan(before, desired, links)?;
    // An address that is requested for a NIC is assigned to the NIC first, and then moved to the bridge.
    match bridge.and_then(|name| plan::first_bridge(&after, name)) {
        Some(bridge_request) => plan::plan(&after, &[bridge_request], links),
        None => Ok(after),
    }
}

/// Marks routes written by release 1.0.0 as managed. They look like user-defined routes, so they are treated as managed
/// only if the audit log shows that 1.0.0 made the last change to their interface.
fn mark_legacy_routes(node: &Node, file: &mut Interfaces) {
    let mut marked = file.clone();
    marked.by_name.iter_mut().for_each(|(name, iface)| iface.adopt_legacy_routes(name));
    let names = file.differing(&marked);
    if names.is_empty() {
        return;
    }
    // Without an audit log the routes count as user-defined and are kept, so nothing is lost.
    let entries = log::read(node).unwrap_or_default().entries;
    for name in names {
        let last_change = entries.iter().rfind(|entry| {
            let concerns_interface = entry["subjects"]
                .as_array()
                .is_some_and(|subjects| subjects.iter().any(|subject| *subject == *name));
            concerns_interface && entry["operation"] == OPERATION && entry["result"] == "succeeded"
        });
        if last_change.is_some_and(|entry| entry["method"].is_null()) {
            file.entry(&name).adopt_legacy_routes(&name);
        }
    }
}

/// Describes the other files that are written when a change is applied (`PVE/API2/Network.pm`).
pub fn side_effects() -> String {
    format!(
        "{}: a copy of the previous file\n/etc/network/interfaces.d/sdn: written by Proxmox VE when it reloads the \
         network\nSNAT rules of SDN subnets: follow the outgoing address, and connections that used the old one end\n",
        files::BACKUP
    )
}

impl Change {
    /// Returns all addresses before and after the change.
    fn addresses(&self) -> [Vec<IpNet>; 2] {
        [&self.before, &self.after].map(|file| {
            let of_each = file
                .by_name
                .iter()
                .map(|(name, it)| [it.addresses.concat(), file.extra_addresses(name)].concat());
            of_each.flatten().collect()
        })
    }

    /// Returns the interfaces that change, except for NICs that only get an empty stanza.
    pub fn subjects(&self) -> Vec<String> {
        let is_empty = |name: &String| {
            !self.before.by_name.contains_key(name)
                && self.after.by_name.get(name) == Some(&Interface::default())
        };
        self.changed_names.iter().filter(|name| !is_empty(name)).cloned().collect()
    }

    /// Applies the change and returns whether it is on trial. A change on trial is rolled back after `seconds`, unless
    /// a new connection calls [`trial::resolve_pending`].
    pub fn apply(&self, node: &Node, attempt: &str, seconds: u64) -> anyhow::Result<bool> {
        let path = format!("/nodes/{}/network", names::own_name(node)?);
        // The next boot would load a staged file, so the trial must begin before the file is staged.
        let mut trial = Trial::begin(node, attempt, &self.text, &self.edited, seconds)?;
        let staged = node.write_like(STAGED, self.edited.as_bytes(), FILE);
        let loaded = staged.and_then(|_| load::apply_staged(node, &path, self, trial.known_mismatches()));
        match loaded.and_then(|()| snat::follow_route(node, trial.snat_rules())) {
            Ok(()) if self.is_risky => trial.await_connection(node, seconds).map(|()| true),
            Ok(()) => trial.confirm(node).map(|()| false),
            Err(error) => Err(trial.fail(node, &error)),
        }
    }
}

#[cfg(test)]
mod tests;
