//! Whether the guests of the nodes that join fit into the cluster, and beside each other. Pure.

use ansible_module::{Diff, Failure};
use membership::plan::Plan as Decided;

use super::hosts::Host;
use crate::check;
use crate::plan::Method;

/// The changes to the cluster's files and the warnings for the preview. The error lists every conflict.
pub(super) fn assess(
    cluster_name: &str,
    hosts: &[Host],
    decided: &Decided,
) -> Result<(Vec<Diff>, Vec<String>), Failure> {
    let host = |name: &String| hosts.iter().find(|host| host.name == *name);
    let joiners = Vec::from_iter(decided.with_guests.iter().filter_map(host));
    let before = decided.primary.as_ref().and_then(host).and_then(|primary| primary.look.resources.as_ref());
    // A node reports them only where it has the variable.
    let is_unasked = |host: &&Host| host.look.facts.pmxcfs.mounted && host.look.resources.is_none();
    if joiners.iter().any(|host| before.is_none() || is_unasked(host)) {
        let reason = "only some nodes have pve_join_with_guests: set it for the whole group, or with -e";
        return Err(check::refusal(cluster_name, &[reason.to_owned()]));
    }
    let Some(before) = before else { return Ok((Vec::new(), Vec::new())) };
    let (mut after, mut reasons, mut warnings) = (before.clone(), Vec::new(), Vec::new());
    for host in joiners {
        let Some(import) = &host.look.import else { continue };
        let assessment = after.add(import);
        warnings.extend(assessment.warnings.iter().map(|warning| format!("{}: {warning}.", host.name)));
        let mut faults = assessment.conflicts;
        if host.variables.cluster.as_ref().is_some_and(|of| of.pve_join_method != Method::Brokered) {
            faults.push("guests come along by the default method only: leave pve_join_method out".to_owned());
        }
        reasons.extend(faults.into_iter().map(|fault| format!("{}: {fault}", host.name)));
    }
    if !reasons.is_empty() {
        return Err(check::refusal(cluster_name, &reasons));
    }
    let diffs =
        before.changes(&after).into_iter().map(|(path, before, after)| Diff::text(path, before, after));
    Ok((diffs.collect(), warnings))
}
