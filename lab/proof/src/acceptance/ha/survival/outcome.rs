//! What the forecast predicts for the loss of a node, and what the tools of corosync and Proxmox VE show.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::acceptance::recovery::used_cluster::cluster::Cluster;

/// Creates a file that a reset removes.
pub const MARK_BOOT: &str = "touch /run/same-boot";
const OBSERVE: &str = r#"
    corosync-quorumtool -s | grep -q '^Quorate: *Yes' && echo quorate
    test -e /run/same-boot || echo reset
    guests=$(pct list) && echo "$guests" | awk '$2 == "running" { print "ct:" $1 }'"#;

type Names = BTreeSet<String>;

/// The state of some nodes.
#[derive(Clone, Default)]
pub struct Observation {
    pub quorate: Names,
    reset: Names,
    /// The nodes on which each guest runs. A guest that is down has no entry.
    pub guests: BTreeMap<String, Names>,
}

impl Observation {
    pub fn read(cluster: &Cluster<'_>, indices: &[usize]) -> Result<Self> {
        let mut observed = Self::default();
        for index in indices {
            for line in cluster.sh(*index, OBSERVE)?.lines() {
                let nodes = match line {
                    "quorate" => &mut observed.quorate,
                    "reset" => &mut observed.reset,
                    guest => observed.guests.entry(guest.to_owned()).or_default(),
                };
                nodes.insert(cluster.members[*index].name.clone());
            }
        }
        Ok(observed)
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &Names, separator: &str| {
            if names.is_empty() {
                "none".to_owned()
            } else {
                names.iter().cloned().collect::<Vec<_>>().join(separator)
            }
        };
        let guests =
            self.guests.iter().map(|(guest, nodes)| format!("{guest} on {}", list(nodes, "/"))).collect();
        let [quorate, reset, guests] = [&self.quorate, &self.reset, &guests].map(|names| list(names, ", "));
        write!(formatter, "quorum: {quorate}; reset: {reset}; running: {guests}")
    }
}

/// The state of the other nodes after the loss. Each guest has the nodes among which HA chooses.
pub struct Prediction(Observation);

impl Prediction {
    pub fn new(forecast: &Value, lost: &str, before: &Observation) -> Result<Self> {
        let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let names = |list: &Value| -> Names {
            items(list).iter().filter_map(Value::as_str).map(str::to_owned).collect()
        };
        let outcome = items(&forecast["nodes"]).into_iter().find(|outcome| outcome["lost"] == lost);
        let outcome = outcome.with_context(|| format!("the forecast has no outcome for {lost}"))?;
        let mut after = Observation { reset: names(&outcome["reset_nodes"]), ..before.clone() };
        after.quorate.retain(|name| name != lost && outcome["keeps_quorum"] == true);
        after.guests.retain(|_, nodes| !nodes.contains(lost) && nodes.is_disjoint(&after.reset));
        for restart in items(&outcome["restarts"]) {
            after
                .guests
                .extend(names(&restart["guests"]).into_iter().map(|guest| (guest, names(&restart["nodes"]))));
        }
        Ok(Self(after))
    }

    pub fn matches(&self, observed: &Observation) -> bool {
        let Observation { quorate, reset, guests } = &self.0;
        let is_placed =
            |(guest, nodes): (&String, &Names)| nodes.len() == 1 && nodes.is_subset(&guests[guest]);
        (quorate, reset) == (&observed.quorate, &observed.reset)
            && guests.keys().eq(observed.guests.keys())
            && observed.guests.iter().all(is_placed)
    }
}

impl fmt::Display for Prediction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
