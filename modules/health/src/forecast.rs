//! Makes the forecast of failures from the views that the members have reported.

use formats::capacity::NodeCapacity;
use formats::facts::NodeFacts;
use ha::forecast::{Cluster, Scope, predict};
pub use ha::forecast::{Forecast, describe_failures};
use host::Node;

use crate::validate::View;

/// Predicts each single failure on the member with these facts.
pub fn from_views(node: &Node, facts: &NodeFacts, views: &[View]) -> anyhow::Result<Forecast> {
    let capacity =
        |view: &View| -> Option<(String, NodeCapacity)> { Some((view.node.clone(), view.capacity.clone()?)) };
    let mut capacities: Vec<_> = views.iter().filter_map(capacity).collect();
    // The node that compares the views has two of its own. The one with the storages counts.
    capacities.sort_by_key(|(_, capacity)| capacity.storages.is_some());
    Ok(predict(&Cluster::read(node, facts, capacities.into_iter().collect(), Scope::Cluster)?))
}

/// Completes the line `Survives`, also if there is no forecast.
pub fn summary(forecast: &anyhow::Result<Forecast>) -> String {
    match forecast {
        Ok(forecast) => forecast.summary.clone(),
        Err(error) => format!("unknown, because {error:#}"),
    }
}
