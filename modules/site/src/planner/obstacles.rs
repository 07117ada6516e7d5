//! Refuses joins that are already known not to have the planned result, for reasons that depend on the run as a whole.
//! The preflight checks cover the reasons that one node can detect by itself. This module performs no I/O.

use formats::corosync_conf::CorosyncConf;
use membership::plan::Plan as ClusterPlan;

use super::hosts::Host;
use crate::check;
use crate::fields::Failure;

/// Fails with every reason why the planned joins cannot succeed.
pub(super) fn ensure_none(
    cluster_name: &str,
    hosts: &[Host],
    cluster_plan: &ClusterPlan,
) -> Result<(), Failure> {
    if !cluster_plan.has_joins() {
        return Ok(());
    }
    let reasons = [
        unwanted_votes(hosts, cluster_plan),
        conf_problems(cluster_plan),
        incomplete_members(hosts, cluster_plan),
    ]
    .concat();
    if reasons.is_empty() { Ok(()) } else { Err(check::refusal(cluster_name, &reasons)) }
}

/// Returns a reason for each node without a vote that would join through the API, which `pve_cluster_join` refuses.
fn unwanted_votes(hosts: &[Host], cluster_plan: &ClusterPlan) -> Vec<String> {
    let gets_unwanted_vote = |host: &&Host| {
        cluster_plan.joins.contains(&host.name)
            && host.inspection.facts.cluster.is_none()
            && host.variables.cluster.as_ref().is_some_and(|cluster| cluster.pve_join_method.uses_api())
            && cluster_plan.nodes.iter().any(|node| node.name == host.name && node.votes == Some(0))
    };
    let reason = |host: &Host| {
        format!(
            "{}: pve_votes is 0, but its join method uses the API of Proxmox VE, which would give the node one vote: \
             unset pve_join_method",
            host.name
        )
    };
    hosts.iter().filter(gets_unwanted_vote).map(reason).collect()
}

/// Returns a reason for each problem that corosync.conf would still have after the joins.
fn conf_problems(cluster_plan: &ClusterPlan) -> Vec<String> {
    let problems =
        CorosyncConf::parse(&cluster_plan.conf_after).map(|conf| conf.problems()).unwrap_or_default();
    let reason = |problem: &String| {
        format!(
            "corosync.conf is invalid: {problem}: correct /etc/pve/corosync.conf and increase config_version"
        )
    };
    problems.iter().map(reason).collect()
}

/// Returns a reason for each online member that has no certificate and cannot get one, because it is not in the run.
fn incomplete_members(hosts: &[Host], cluster_plan: &ClusterPlan) -> Vec<String> {
    let primary = hosts.iter().find(|host| Some(&host.name) == cluster_plan.primary.as_ref());
    let cluster = primary.and_then(|host| host.inspection.facts.cluster.as_ref());
    let mut reasons = Vec::new();
    for member in cluster.into_iter().flat_map(|cluster| &cluster.nodes) {
        let name = &member.name;
        if member.online == Some(true)
            && !member.has_certificate
            && hosts.iter().all(|host| host.name != *name)
        {
            reasons.push(format!(
                "{name}: this member has no certificate, because its join is unfinished: include it in this run, \
                 which then finishes its join"
            ));
        }
    }
    reasons
}
