//! Describes the joins to a cluster with HA resources, whose protection they can lower. This module performs no I/O.

use formats::corosync_conf::{ConfNode, CorosyncConf};
use ha::forecast::{Change, JoiningNode};
use membership::plan::{DeviceOutcome, Plan as ClusterPlan};

use super::hosts::Host;

/// Returns the joins for the forecast, or `None` without joins or HA resources.
pub(super) fn change(hosts: &[Host], cluster_plan: &ClusterPlan) -> Option<Change> {
    let primary = hosts.iter().find(|host| Some(&host.name) == cluster_plan.primary.as_ref())?;
    if cluster_plan.joins.is_empty() || primary.inspection.facts.ha.resources.is_empty() {
        return None;
    }
    let is_new = |node: &ConfNode| cluster_plan.is_creating() || cluster_plan.joins.contains(&node.name);
    let joining = |ConfNode { name, nodeid, votes, links }| JoiningNode { name, nodeid, votes, links };
    Some(Change {
        joining: nodes_after(cluster_plan).into_iter().filter(is_new).map(joining).collect(),
        has_quorum_device: cluster_plan.device.map(|outcome| outcome == DeviceOutcome::Restored),
        ..Change::default()
    })
}

pub(super) fn makes_pair_without_device(cluster_plan: &ClusterPlan) -> bool {
    let votes: Vec<u32> = nodes_after(cluster_plan).iter().map(|node| node.votes).collect();
    cluster_plan.device.is_none() && votes == [1, 1]
}

fn nodes_after(cluster_plan: &ClusterPlan) -> Vec<ConfNode> {
    CorosyncConf::parse(&cluster_plan.conf_after).map(|conf| conf.nodes()).unwrap_or_default()
}
