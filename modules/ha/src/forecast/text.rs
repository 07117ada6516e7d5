//! Puts a forecast into words. Performs no I/O.

use std::collections::BTreeSet;

use formats::dates::format_duration;

use super::{Cause, Cluster, Forecast, Obstacle, Outcome};

/// The number of names in a list above which the others are only counted.
const MAX_NAMED: usize = 6;
/// The number of obstacles above which the others are only counted.
const MAX_OBSTACLES: usize = 4;

/// Says how many nodes may fail, as in `the failure of any 1 node`.
pub fn describe_failures(count: usize) -> String {
    match count {
        0 => "no node failure".to_owned(),
        1 => "the failure of any 1 node".to_owned(),
        count => format!("the failure of any {count} nodes"),
    }
}

/// Returns the text of the line `Survives`.
pub(super) fn summary(cluster: &Cluster, forecast: &Forecast) -> String {
    let failures = if !cluster.quorum.quorate {
        "no failures, because the cluster has no quorum".to_owned()
    } else if !forecast.is_protected {
        unprotected(forecast)
    } else if cluster.guests.is_empty() && cluster.ceph.is_none() {
        describe_failures(cluster.votes.tolerated_failures().max(1))
    } else {
        // Only the votes are known for several failures at once.
        describe_failures(1)
    };
    let reservation =
        if forecast.is_protected && !forecast.unknown.is_empty() { ", as far as is known" } else { "" };
    let lacking: Vec<&str> = cluster.votes.without_device.iter().map(String::as_str).collect();
    let device = match lacking.len() {
        _ if !cluster.votes.membership.has_qdevice => String::new(),
        0 => "; the quorum device is voting".to_owned(),
        count if count == cluster.votes.online().count() => "; the quorum device is not voting".to_owned(),
        _ => format!("; the quorum device is not voting on {}", list(&lacking)),
    };
    let votes = &cluster.quorum;
    format!(
        "{failures}{reservation} ({} of {} votes, {} needed{device})",
        votes.total_votes, votes.expected_votes, votes.quorum
    )
}

fn unprotected(forecast: &Forecast) -> String {
    let fatal: Vec<&Outcome> =
        forecast.nodes.iter().filter(|outcome| outcome.survives != Some(true)).collect();
    let names: Vec<&str> = fatal.iter().map(|outcome| outcome.lost.as_str()).collect();
    let failures = match names[..] {
        _ if names.len() == forecast.nodes.len() => describe_failures(0),
        [name] => format!("not the failure of {name}"),
        _ => format!("not the failure of any of {}", list(&names)),
    };
    let obstacles = || fatal.iter().flat_map(|outcome| &outcome.obstacles);
    let guests: BTreeSet<&str> =
        obstacles().flat_map(|obstacle| &obstacle.guests).map(String::as_str).collect();
    let guests: Vec<&str> = guests.into_iter().collect();
    if !guests.is_empty() {
        format!("{failures}: {} could stay down", list(&guests))
    } else if obstacles().any(|obstacle| obstacle.cause == Cause::Ceph) {
        format!("{failures}: Ceph would stop accepting writes")
    } else {
        failures
    }
}

/// Describes a loss of quorum, either on all remaining nodes or only on those that are cut off.
pub(super) fn lost_quorum(is_total: bool, cut_off: &[&str], reset: &[&str]) -> String {
    let loss = match cut_off {
        [] => return "no other node is online".to_owned(),
        _ if is_total => "quorum is lost".to_owned(),
        _ => format!("quorum is lost on {}", list(cut_off)),
    };
    if reset.is_empty() { loss } else { format!("{loss}, and HA resets {}", list(reset)) }
}

pub(super) fn list<S: AsRef<str>>(names: &[S]) -> String {
    let named: Vec<&str> = names.iter().take(MAX_NAMED).map(S::as_ref).collect();
    match names.len() - named.len() {
        0 => named.join(", "),
        others => format!("{} and {others} more", named.join(", ")),
    }
}

impl Obstacle {
    /// Describes the obstacle as a consequence of a failure.
    pub fn describe(&self, lost: &str) -> String {
        if self.guests.is_empty() {
            format!("if {lost} fails, {}", self.reason)
        } else {
            format!("if {lost} fails, {} could stay down: {}", list(&self.guests), self.reason)
        }
    }
}

impl Forecast {
    /// Returns the sentences that follow the summary: what goes wrong and its remedy, what can be lost, and what is unknown.
    /// A cluster without guests has none.
    pub fn details(&self) -> Vec<String> {
        let has_guests = |outcome: &Outcome| {
            !outcome.restarts.is_empty()
                || !outcome.unmanaged_guests.is_empty()
                || outcome.obstacles.iter().any(|obstacle| !obstacle.guests.is_empty())
        };
        if !self.nodes.iter().any(has_guests) {
            return Vec::new();
        }
        let mut lines = self.obstacles_with_remedies();
        lines.extend(self.describe_awaiting_disks());
        let networks = |survives: Option<bool>| -> Vec<&str> {
            let outcomes = self.networks.iter().filter(|outcome| outcome.survives == survives);
            outcomes.map(|outcome| outcome.lost.as_str()).collect()
        };
        if let fatal @ [_, ..] = &networks(Some(false))[..] {
            lines.push(format!("It does not survive the loss of the network {}.", fatal.join(" or ")));
        }
        if let Some(seconds @ 1..) = self.nodes.iter().filter_map(|outcome| outcome.data_loss).max() {
            lines.push(format!(
                "A guest that restarts from a replica can lose {} of data.",
                format_duration(seconds)
            ));
        }
        let unmanaged: BTreeSet<&String> =
            self.nodes.iter().flat_map(|outcome| &outcome.unmanaged_guests).collect();
        if !unmanaged.is_empty() {
            let unmanaged: Vec<&String> = unmanaged.into_iter().collect();
            lines.push(format!("Without HA, and so down while their node is: {}.", list(&unmanaged)));
        }
        let losses = networks(None).into_iter().map(|name| format!("the loss of the network {name}"));
        let unknown: Vec<String> = self.unknown.iter().cloned().chain(losses).collect();
        if !unknown.is_empty() {
            lines.push(format!("Unknown: {}.", unknown.join("; ")));
        }
        lines
    }

    /// Lists the obstacles. A remedy follows the last of those that share it.
    fn obstacles_with_remedies(&self) -> Vec<String> {
        let mut obstacles: Vec<(&str, &Obstacle)> = self
            .nodes
            .iter()
            .flat_map(|outcome| outcome.obstacles.iter().map(|obstacle| (outcome.lost.as_str(), obstacle)))
            .collect();
        obstacles.sort_by_key(|(_, obstacle)| (obstacle.cause, &obstacle.remedy));
        let shown = &obstacles[..obstacles.len().min(MAX_OBSTACLES)];
        let mut lines = Vec::new();
        for same in shown.chunk_by(|(_, one), (_, other)| one.remedy == other.remedy) {
            lines.extend(same.iter().map(|(lost, obstacle)| format!("I{}.", &obstacle.describe(lost)[1..])));
            lines.push(format!("Remedy: {}", same[0].1.remedy));
        }
        if obstacles.len() > shown.len() {
            lines.push(format!("sddc.pve.report shows {} more obstacles.", obstacles.len() - shown.len()));
        }
        lines
    }

    /// Returns the remedy for the most fundamental obstacle to the loss of a node, if that would leave HA guests down
    /// although the rules allow them to move.
    pub fn remedy(&self) -> Option<&str> {
        let obstacles = self.nodes.iter().flat_map(|outcome| &outcome.obstacles);
        let unintended =
            obstacles.filter(|obstacle| !obstacle.guests.is_empty() && obstacle.cause != Cause::Pinned);
        unintended.min_by_key(|obstacle| obstacle.cause).map(|obstacle| obstacle.remedy.as_str())
    }
}
