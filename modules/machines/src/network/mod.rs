//! A node's networks: bonds, VLANs, bridges, addresses and routes. Only the lines that differ change in the file. Proxmox VE's API has
//! ifupdown2 load it, and the node undoes the change by itself unless somebody still gets in.
//!
//! The API's calls for single interfaces are not used: each rewrites the whole file, with losses, and refuses files that ifupdown2 takes.

pub mod files;
mod foreign;
mod guards;
mod load;
mod mtus;
mod needs;
mod numbers;
mod plan;
pub mod trial;
mod wanted;

use anyhow::Context;
use formats::interfaces::{FILE, Interface, Interfaces, STAGED, edit};
use host::Node;
use operation::audit::log;
use tools::{links, names};

use trial::Trial;
pub use wanted::Wanted;

/// The operation in the audit trail.
pub const OPERATION: &str = "network";
/// Its method there. 1.0.0 noted none.
pub const METHOD: &str = "edit";

/// What is to change.
#[derive(Debug)]
pub struct Change {
    /// The file as it is.
    pub text: String,
    /// The file as it will be.
    pub edited: String,
    /// Names of the interfaces that differ.
    pub touched: Vec<String>,
    /// With the interfaces of sourced files, as `after` is.
    before: Interfaces,
    after: Interfaces,
    /// Whether it may cut the connection that asks for it.
    is_risky: bool,
}

/// Plans the change, or refuses it. With `bridge`, a node that would have no bridge gets this one over the interface of its default
/// route.
pub fn look(node: &Node, wanted: &[Wanted], bridge: Option<&str>) -> anyhow::Result<Change> {
    let links = links::links(node)?;
    let (text, _) = files::read(node, FILE)?;
    let mut before = files::whole(node, &text)?;
    claim_routes(node, &mut before);
    let after = foresee(&before, wanted, bridge, &links)?;
    let touched = before.differing(&after);
    let mut change = Change { edited: text.clone(), text, touched, before, after, is_risky: false };
    if !change.touched.is_empty() {
        guards::ensure_harmless(node, &change, &links)?;
        change.edited = edit(&change.text, &change.after, &change.touched)
            .with_context(|| format!("cannot change {FILE}"))?;
        change.is_risky = guards::may_cut_the_way(node, &change)?;
    }
    Ok(change)
}

/// The interfaces that `before` becomes.
pub fn foresee(
    before: &Interfaces,
    wanted: &[Wanted],
    bridge: Option<&str>,
    links: &[links::Link],
) -> anyhow::Result<Interfaces> {
    let after = plan::plan(before, wanted, links)?;
    // A card that is named with an address gets it first, and then gives it to the bridge.
    match bridge.and_then(|name| plan::first_bridge(&after, name)) {
        Some(first) => plan::plan(&after, &[first], links),
        None => Ok(after),
    }
}

/// The routes of 1.0.0 look like people's own. They count as such, unless that release was the last to change their interface.
fn claim_routes(node: &Node, file: &mut Interfaces) {
    let mut claimed = file.clone();
    claimed.all.iter_mut().for_each(|(name, one)| one.adopt_legacy_routes(name));
    let names = file.differing(&claimed);
    if names.is_empty() {
        return;
    }
    // Without a trail they stay, and nothing is lost.
    let entries = log::read(node).unwrap_or_default().entries;
    for name in names {
        let last = entries.iter().rfind(|entry| {
            let is_about =
                entry["subjects"].as_array().is_some_and(|all| all.iter().any(|one| *one == *name));
            is_about && entry["operation"] == OPERATION && entry["result"] == "succeeded"
        });
        if last.is_some_and(|entry| entry["method"].is_null()) {
            file.entry(&name).adopt_legacy_routes(&name);
        }
    }
}

/// What is written beside the file (PVE/API2/Network.pm).
pub fn effects() -> String {
    format!(
        "{}: a copy of the former file\n/etc/network/interfaces.d/sdn: Proxmox VE writes it when it loads networks\n",
        files::FORMER
    )
}

impl Change {
    /// The interfaces that differ, but for cards that only get an empty stanza.
    pub fn subjects(&self) -> Vec<String> {
        let is_empty = |name: &String| {
            !self.before.all.contains_key(name) && self.after.all.get(name) == Some(&Interface::default())
        };
        self.touched.iter().filter(|name| !is_empty(name)).cloned().collect()
    }

    /// Makes the change. Returns whether it is on trial: then it is undone in `seconds`, unless [`trial::settle`] is reached by a new
    /// connection.
    pub fn apply(&self, node: &Node, attempt: &str, seconds: u64) -> anyhow::Result<bool> {
        let path = format!("/nodes/{}/network", names::own_name(node)?);
        // A staged file would be loaded by the next boot, so the trial begins before there is one.
        let mut trial = Trial::begin(node, attempt, &self.text, &self.edited, seconds)?;
        let staged = node.write_like(STAGED, self.edited.as_bytes(), FILE);
        match staged.and_then(|_| load::by_api(node, &path, self, trial.faults())) {
            Ok(()) if self.is_risky => trial.await_connection(node).map(|()| true),
            Ok(()) => trial.confirm(node).map(|()| false),
            Err(error) => Err(trial.fail(node, &error)),
        }
    }
}

#[cfg(test)]
mod tests;
