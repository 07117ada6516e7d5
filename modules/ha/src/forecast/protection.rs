//! Compares two forecasts, and says what a playbook leaves unprotected. Performs no I/O.

use std::collections::BTreeSet;

use result_docs::Documented;
use serde::{Deserialize, Serialize};

use super::waiting_nodes;
use super::{Cause, Forecast, Obstacle, Outcome, text};

/// The risk that the failure of a node makes HA reset others.
const RESET: &str = "reset";
const QUORUM: &str = "quorum";
const CEPH: &str = "ceph";
const NETWORK: &str = "network";

/// What a single failure can take down: `quorum`, `ceph`, `reset`, `network`, and the IDs of HA guests. They do not say which
/// node's failure that is, so they can be compared although nodes join, leave or change their names.
pub type Risks = BTreeSet<String>;

/// What the summary of a playbook says about failures.
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq, Eq)]
pub struct Protection {
    /// The failures that the cluster survives.
    #[result(sample = "the failure of any 1 node (3 of 3 votes, 2 needed)")]
    pub survives: String,
    /// What the change has put at risk, and any HA guests that could stay down, beginning with the most serious.
    #[result(sample = ["if pve1 fails, quorum is lost"])]
    pub unprotected: Vec<String>,
    /// Whether the cluster survives less than before the change.
    pub is_lowered: bool,
    /// The next step, in full sentences. Empty if there is none.
    pub advice: String,
}

impl Forecast {
    /// Returns what is at risk. A network whose loss cannot be predicted counts as a risk, and so does the first network
    /// of a single node.
    pub fn risks(&self) -> Risks {
        let mut risks: Risks = self.obstacles().flat_map(|found| found.risks()).map(str::to_owned).collect();
        if self.networks.is_empty() || self.networks.iter().any(|outcome| outcome.keeps_quorum.is_none()) {
            risks.insert(NETWORK.to_owned());
        }
        risks
    }

    /// Compares the forecast with the risks `before` a change, if these are known.
    pub fn protection(&self, before: Option<&Risks>) -> Protection {
        let is_new = |found: &Found<'_>| {
            before.is_some_and(|before| found.risks().iter().any(|risk| !before.contains(*risk)))
        };
        let mut reported: Vec<Found<'_>> =
            self.obstacles().filter(|found| is_new(found) || found.strands_guests()).collect();
        reported.sort_by_key(|found| (!is_new(found), found.is_network, found.obstacle.cause));
        let remedy = reported.first().map(|found| found.obstacle.remedy.as_str());
        let mut advice: Vec<String> =
            remedy.iter().map(|remedy| format!("For protection, {remedy}.")).collect();
        if remedy != Some(waiting_nodes::REMEDY) {
            advice.extend(self.describe_awaiting_disks());
        }
        Protection {
            survives: self.summary.clone(),
            unprotected: reported.iter().map(Found::describe).collect(),
            is_lowered: reported.iter().any(is_new),
            advice: advice.join(" "),
        }
    }

    /// Returns the description and the remedy of a node's failure that would make HA reset the remaining nodes, unless
    /// there was such a failure `before`.
    pub fn new_reset(&self, before: &Risks) -> Option<(String, &str)> {
        let found = self.obstacles().find(|found| found.risks().contains(&RESET))?;
        (!before.contains(RESET)).then(|| (found.describe(), found.obstacle.remedy.as_str()))
    }

    /// Names the new nodes that HA may not use yet, with the next step.
    pub(super) fn describe_awaiting_disks(&self) -> Option<String> {
        let names = text::list(&self.awaiting_disks);
        (!self.awaiting_disks.is_empty())
            .then(|| format!("{}: {}.", waiting_nodes::describe(&names), waiting_nodes::REMEDY))
    }

    /// Lists the obstacles that matter for a comparison. Resources are frozen for a moment after many changes. Of a
    /// network's loss, only the effect on corosync is known well enough.
    fn obstacles(&self) -> impl Iterator<Item = Found<'_>> {
        let outcomes = self.nodes.iter().map(|outcome| (outcome, false));
        let outcomes = outcomes.chain(self.networks.iter().map(|outcome| (outcome, true)));
        let all = outcomes.flat_map(|(outcome, is_network)| {
            outcome.obstacles.iter().map(move |obstacle| Found { outcome, obstacle, is_network })
        });
        all.filter(|found| {
            let cause = found.obstacle.cause;
            if found.is_network { cause == Cause::Quorum } else { cause != Cause::Frozen }
        })
    }
}

/// An obstacle, with the failure that it belongs to.
struct Found<'a> {
    outcome: &'a Outcome,
    obstacle: &'a Obstacle,
    is_network: bool,
}

impl<'a> Found<'a> {
    fn risks(&self) -> Vec<&'a str> {
        if self.is_network {
            return vec![NETWORK];
        }
        let general: &[&str] = match self.obstacle.cause {
            Cause::Quorum if self.outcome.reset_nodes.is_empty() => &[QUORUM],
            Cause::Quorum => &[QUORUM, RESET],
            Cause::Ceph => &[CEPH],
            _ => &[],
        };
        general.iter().copied().chain(self.obstacle.guests.iter().map(String::as_str)).collect()
    }

    /// Whether HA guests would stay down although the rules allow them to move.
    fn strands_guests(&self) -> bool {
        !self.is_network && !self.obstacle.guests.is_empty() && self.obstacle.cause != Cause::Pinned
    }

    fn describe(&self) -> String {
        let kind = if self.is_network { "the network " } else { "" };
        self.obstacle.describe(&format!("{kind}{}", self.outcome.lost))
    }
}
