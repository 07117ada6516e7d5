//! Finds the members whose address changes, for the preview. This module performs no I/O.

use formats::inventory::DesiredNode;
use preparation::prepare::AddressChange;

use super::hosts::Host;
use crate::fields::Failure;

/// Returns one line for each member that is about to announce a new address. Fails if a member cannot do so safely.
pub(super) fn assess(hosts: &[Host], nodes: &[DesiredNode]) -> Result<Vec<String>, Failure> {
    let mut lines = Vec::new();
    for host in hosts {
        let manages_hosts =
            host.variables.node_prepare.as_ref().is_some_and(|role_vars| role_vars.pve_hosts_manage);
        let Some(node) = nodes.iter().find(|node| manages_hosts && node.name == host.name) else { continue };
        let change = AddressChange::plan(node, &host.inspection.facts)
            .map_err(|error| Failure::new(format!("nothing was changed: {error:#}")))?;
        // A restart that is postponed is reported when the node is prepared.
        let Some(AddressChange { from, to, obstacle: None }) = change else { continue };
        let certificate = if host.variables.cluster.as_ref().is_some_and(|role_vars| role_vars.pve_trust) {
            "Its certificate is renewed, unless it has a custom one."
        } else {
            "Afterwards, run sddc.pve.trust to renew its certificate."
        };
        lines.push(format!(
            "{} moves from {from} to {to}: pve-cluster is restarted on it. {certificate}",
            host.name
        ));
    }
    Ok(lines)
}
