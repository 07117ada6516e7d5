//! A node's networks: bonds, VLANs, bridges, addresses and routes. Proxmox VE's API stages the file, ifupdown2 loads it, and the node
//! undoes the change by itself unless somebody still gets in.

mod calls;
pub mod files;
mod guards;
mod load;
mod plan;
pub mod trial;
mod wanted;

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::interfaces::{FILE, Interfaces, STAGED};
use host::Node;
use tools::{links, names, pvesh};

use trial::Trial;
pub use wanted::Wanted;

/// What a call of the API may take while the file is staged.
const CALL: Duration = Duration::from_secs(20);

/// What is to change.
#[derive(Debug)]
pub struct Change {
    /// The file as it is.
    pub text: String,
    /// Names of the interfaces that differ.
    pub touched: Vec<String>,
    /// The file as it will be.
    pub after: Interfaces,
    before: Interfaces,
    /// Whether it may cut the connection that asks for it.
    is_risky: bool,
}

/// Plans the change, or refuses it. With `bridge`, a node that would have no bridge gets this one over the interface of its default
/// route.
pub fn look(node: &Node, wanted: &[Wanted], bridge: Option<&str>) -> anyhow::Result<Change> {
    let links = links::links(node)?;
    let (text, mut before) = files::read(node, FILE)?;
    let after = foresee(&mut before, wanted, bridge, &links)?;
    let mut touched: Vec<String> = before.all.keys().chain(after.all.keys()).cloned().collect();
    touched.retain(|name| before.all.get(name) != after.all.get(name));
    touched.sort();
    touched.dedup();
    let mut change = Change { text, touched, after, before, is_risky: false };
    if !change.touched.is_empty() {
        guards::ensure_harmless(node, &change, &links)?;
        change.is_risky = guards::may_cut_the_way(node, &change)?;
    }
    Ok(change)
}

/// The file that `before` becomes. It gets what Proxmox VE adds to every file.
pub fn foresee(
    before: &mut Interfaces,
    wanted: &[Wanted],
    bridge: Option<&str>,
    links: &[links::Link],
) -> anyhow::Result<Interfaces> {
    plan::add_hardware(before, links);
    let after = plan::plan(before, wanted, links)?;
    // A card that is named with an address gets it first, and then gives it to the bridge.
    match bridge.and_then(|name| plan::first_bridge(&after, name)) {
        Some(first) => plan::plan(&after, &[first], links),
        None => Ok(after),
    }
}

/// What the API writes beside the file (PVE/API2/Network.pm).
pub const EFFECTS: &str = "/etc/network/interfaces.d/sdn, /etc/network/.pve-interfaces.lock: Proxmox VE writes them when it loads networks\n";

impl Change {
    /// Makes the change. Returns whether it is on trial: then it is undone in `seconds`, unless [`trial::settle`] is reached by a new
    /// connection.
    pub fn apply(&self, node: &Node, attempt: &str, seconds: u64) -> anyhow::Result<bool> {
        let path = format!("/nodes/{}/network", names::own_name(node)?);
        let calls = calls::calls(&path, &self.before, &self.after);
        // A staged file would be loaded by the next boot, so the trial begins before there is one.
        let staging = CALL.as_secs() * calls.len() as u64;
        let mut trial = Trial::begin(node, attempt, &self.text, &self.after, staging + seconds)?;
        let done = self.stage(node, &calls).and_then(|()| {
            trial.prolong(node, seconds)?;
            load::by_api(node, &path, &self.before, &self.after, &self.touched)
        });
        match done {
            Ok(()) if self.is_risky => trial.await_connection(node).map(|()| true),
            Ok(()) => trial.confirm(node).map(|()| false),
            Err(error) => Err(trial.fail(node, &error)),
        }
    }

    fn stage(&self, node: &Node, calls: &[pvesh::Change]) -> anyhow::Result<()> {
        for call in calls {
            let output = call.run(node)?;
            ensure!(output.is_success(), "Proxmox VE failed to {}: {}", call.line, pvesh::reason(&output));
        }
        let (text, staged) = files::read(node, STAGED)?;
        // The API has no field for some lines, drops a second address of any interface, and lets everybody read the file.
        let text = if staged.all == self.after.all { text } else { self.after.to_string() };
        node.write_like(STAGED, text.as_bytes(), FILE).context("cannot complete the staged file").map(drop)
    }
}

#[cfg(test)]
mod tests;
