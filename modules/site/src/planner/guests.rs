//! Checks whether the guests of the joining nodes conflict with the cluster or with each other. This module performs no
//! I/O.

use ansible_module::Diff;
use membership::plan::Plan as ClusterPlan;

use super::hosts::Host;
use crate::check;
use crate::fields::Failure;
use crate::plan::Method;

/// Returns the changes to the cluster's files and the warnings for the preview. The error lists every conflict.
pub(super) fn assess(
    cluster_name: &str,
    hosts: &[Host],
    cluster_plan: &ClusterPlan,
) -> Result<(Vec<Diff>, Vec<String>), Failure> {
    let host = |name: &String| hosts.iter().find(|host| host.name == *name);
    let joiners: Vec<_> = cluster_plan.with_guests.iter().filter_map(host).collect();
    let before = cluster_plan
        .primary
        .as_ref()
        .and_then(host)
        .and_then(|primary| primary.inspection.resources.as_ref());
    // A node reports its resources only if `pve_join_with_guests` is set for it.
    let lacks_resources =
        |host: &&Host| host.inspection.facts.pmxcfs.mounted && host.inspection.resources.is_none();
    if joiners.iter().any(|host| before.is_none() || lacks_resources(host)) {
        let reason =
            "pve_join_with_guests is only set for some nodes: set it for the whole group, or with -e";
        return Err(check::refusal(cluster_name, &[reason.to_owned()]));
    }
    let Some(before) = before else { return Ok((Vec::new(), Vec::new())) };
    let (mut after, mut reasons, mut warnings) = (before.clone(), Vec::new(), Vec::new());
    for host in joiners {
        let Some(import) = &host.inspection.import else { continue };
        let assessment = after.add(import);
        warnings.extend(assessment.warnings.iter().map(|warning| format!("{}: {warning}.", host.name)));
        let mut problems = assessment.conflicts;
        if host.variables.cluster.as_ref().is_some_and(|cluster| cluster.pve_join_method != Method::Brokered)
        {
            problems.push("only the default join method can import guests: unset pve_join_method".to_owned());
        }
        reasons.extend(problems.into_iter().map(|problem| format!("{}: {problem}", host.name)));
    }
    if !reasons.is_empty() {
        return Err(check::refusal(cluster_name, &reasons));
    }
    let diffs =
        before.changes(&after).into_iter().map(|(path, before, after)| Diff::text(path, before, after));
    Ok((diffs.collect(), warnings))
}
