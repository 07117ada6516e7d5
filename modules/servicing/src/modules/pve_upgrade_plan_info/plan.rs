//! The findings of all nodes as one list, the turns of Ceph, and the order of the nodes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use formats::finding::{Finding, Status, fatal_lines, warning_lines};
use serde::{Deserialize, Serialize};
use shell::commas;

use super::spec::Args;
use crate::upgrade::ceph::{DAEMONS, Part};
use crate::upgrade::checks::CHECKS;
use crate::upgrade::{Stage, releases};

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) refusals: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) ceph: Vec<Turn>,
    pub(super) order: Vec<String>,
    pub(super) is_last: bool,
    pub(super) report: Vec<String>,
}

/// One call of `pve_upgrade_ceph`.
#[derive(Debug, Serialize)]
pub(super) struct Turn {
    node: String,
    to: u32,
    part: Part,
}

/// A result of `pve_upgrade_info`.
#[derive(Deserialize)]
struct Seen {
    is_due: bool,
    stage: Option<Stage>,
    #[serde(default)]
    is_in_maintenance: bool,
    #[serde(default)]
    ceph_daemons: Vec<String>,
    ceph_release: Option<u32>,
    #[serde(default)]
    checks: Vec<Finding>,
}

type Nodes<'a> = BTreeMap<&'a str, Seen>;

pub(super) fn plan(args: &Args) -> anyhow::Result<Plan> {
    let release = releases::find(args.to)?;
    let mut nodes = Nodes::new();
    for (name, result) in &args.nodes {
        let wrong =
            || format!("option \"nodes\": {name} has no result of a successful sddc.pve.pve_upgrade_info");
        nodes.insert(name, Seen::deserialize(result).with_context(wrong)?);
    }
    let only = commas::split(&args.only);
    for name in &only {
        ensure!(nodes.contains_key(name.as_str()), "there is no node {name:?} to upgrade");
    }
    let is_chosen = |name: &str| only.is_empty() || only.iter().any(|one| one == name);
    let mut order: Vec<&str> =
        nodes.keys().copied().filter(|name| nodes[name].is_due && is_chosen(name)).collect();
    // Monitors first: the new release has a newer Ceph too.
    order.sort_by_key(|name| (!nodes[name].is_in_maintenance, !nodes[name].has("mon")));
    let mut plan = Plan {
        is_last: nodes.iter().all(|(name, seen)| !seen.is_due || is_chosen(name)),
        warnings: together(&nodes, warning_lines),
        ..Plan::default()
    };
    if !order.is_empty() {
        plan.refusals = refusals(args, &nodes, &order);
        let oldest = nodes.values().filter_map(|seen| seen.ceph_release).min().unwrap_or(release.ceph);
        for to in oldest + 1..=release.ceph {
            plan.ceph.extend(turns(&nodes, to));
            plan.report.push(format!(
                "Ceph: from release {} to {to} on all nodes, before the first one goes",
                to - 1
            ));
        }
    }
    let rest = nodes.keys().filter(|name| !order.contains(name));
    for name in order.iter().chain(rest) {
        plan.report.push(format!("{name}: {}", nodes[name].line(args.to, is_chosen(name))));
    }
    plan.order = order.into_iter().map(str::to_owned).collect();
    Ok(plan)
}

/// Of all nodes that lack the release, also those that wait: a cluster must not be left mixed for a reason that is known now.
fn refusals(args: &Args, nodes: &Nodes<'_>, order: &[&str]) -> Vec<String> {
    let mut lines = together(nodes, fatal_lines);
    let is_guard = |id: &str| CHECKS.iter().any(|check| check.id == id && check.is_guard);
    let found = nodes.values().flat_map(|seen| &seen.checks);
    let open = found.filter(|found| found.is_fatal() || found.status == Status::Ignored);
    let open: Vec<&Finding> = open.filter(|found| !is_guard(&found.id)).collect();
    for name in order.iter().filter(|name| args.controllers.iter().any(|one| one == *name)) {
        lines.push(format!(
            "{name}: you are running this on {name}, which must reboot. Run it from another machine"
        ));
    }
    let others = nodes.iter().filter(|(name, seen)| seen.is_in_maintenance && **name != order[0]);
    for (name, _) in others.filter(|(_, seen)| seen.stage.is_none()) {
        lines.push(format!("{name}: it is out of service. Return it with sddc.pve.maintenance first"));
    }
    if open.iter().any(|found| found.is_fatal()) {
        let ids: BTreeSet<&str> = open.iter().map(|found| found.id.as_str()).collect();
        let ids: Vec<&str> = ids.into_iter().collect();
        lines.push(format!(
            "Settle each, or accept those that you have weighed: pve_upgrade_accept={}",
            ids.join(",")
        ));
    }
    lines
}

/// Each line once, after the nodes that have it.
fn together(nodes: &Nodes<'_>, lines: fn(&[Finding]) -> Vec<String>) -> Vec<String> {
    let mut found: Vec<(String, Vec<&str>)> = Vec::new();
    for (name, seen) in nodes {
        for line in lines(&seen.checks) {
            match found.iter_mut().find(|(known, _)| *known == line) {
                Some((_, names)) if names.contains(name) => {}
                Some((_, names)) => names.push(name),
                None => found.push((line, vec![name])),
            }
        }
    }
    found.into_iter().map(|(line, names)| format!("{}: {line}", names.join(", "))).collect()
}

fn turns(nodes: &Nodes<'_>, to: u32) -> Vec<Turn> {
    let with = |part: Part, kind: &'static str| {
        let names = nodes.iter().filter(move |(_, seen)| seen.has(kind));
        names.map(move |(name, _)| Turn { node: (*name).to_owned(), to, part })
    };
    let daemons = DAEMONS.into_iter().flat_map(|(part, kind)| with(part, kind));
    with(Part::Packages, "").chain(daemons).chain(with(Part::Require, "").take(1)).collect()
}

impl Seen {
    fn has(&self, kind: &str) -> bool {
        self.ceph_daemons.iter().any(|daemon| daemon.starts_with(kind))
    }

    fn line(&self, to: u32, is_chosen: bool) -> String {
        match (self.is_due, self.stage) {
            (false, None) => format!("has Proxmox VE {to}"),
            (false, Some(_)) => "its upgrade has begun, and is finished first".to_owned(),
            (true, _) if !is_chosen => "waits for a later run".to_owned(),
            (true, _) => {
                let shown = ["new-packages", "removed-packages", "card-names", "guests"];
                let passed = self.checks.iter().filter(|found| found.status == Status::Passed);
                let details =
                    passed.filter(|found| shown.contains(&found.id.as_str()) && !found.finding.is_empty());
                let parts: Vec<String> = details.map(|found| format!("; {}", found.finding)).collect();
                format!("gets Proxmox VE {to}{}", parts.concat())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn planned(nodes: &Value, only: &[&str], controllers: &[&str]) -> Plan {
        let args = json!({"to": 9, "nodes": nodes, "only": only, "controllers": controllers});
        plan(&serde_json::from_value(args).unwrap()).unwrap()
    }

    fn failed(id: &str, status: &str) -> Value {
        json!({"id": id, "severity": "error", "status": status, "finding": "bad", "hint": ""})
    }

    #[test]
    fn ceph_goes_release_by_release_and_monitors_first() {
        let nodes = json!({
            "a": {"is_due": true, "ceph_daemons": ["osd.0", "mds.a"], "ceph_release": 18},
            "b": {"is_due": true, "ceph_daemons": ["osd.1", "mgr.b", "mon.b"], "ceph_release": 17},
            "c": {"is_due": true},
        });
        let plan = planned(&nodes, &[], &[]);
        let turns = |to: u32| -> Vec<String> {
            let turns = plan.ceph.iter().filter(|turn| turn.to == to);
            turns.map(|turn| format!("{:?} {}", turn.part, turn.node)).collect()
        };
        let expected = ["Packages a", "Packages b", "Mon b", "Mgr b", "Osd a", "Osd b", "Mds a", "Require a"];
        assert_eq!(
            (turns(18), turns(19)),
            (expected.map(String::from).into(), expected.map(String::from).into())
        );
        assert!(plan.ceph.is_sorted_by_key(|turn| turn.to));
        assert_eq!(plan.order, ["b", "a", "c"]);
    }

    #[test]
    fn everything_is_refused_at_once_with_the_ids_that_can_be_accepted() {
        let nodes = json!({
            "a": {"is_due": true, "checks": [failed("space", "failed"), failed("microcode", "ignored")]},
            "b": {"is_due": true, "checks": [failed("space", "failed"), failed("space", "failed"), failed("guests", "failed")]},
            "c": {"is_due": false, "is_in_maintenance": true},
        });
        let plan = planned(&nodes, &["a"], &["a"]);
        assert_eq!(
            plan.refusals,
            [
                "a, b: [ERROR space] bad",
                "b: [ERROR guests] bad",
                "a: you are running this on a, which must reboot. Run it from another machine",
                "c: it is out of service. Return it with sddc.pve.maintenance first",
                "Settle each, or accept those that you have weighed: pve_upgrade_accept=microcode,space",
            ]
        );
        assert_eq!(plan.warnings, ["a: ignored: [ERROR microcode] bad"]);
    }

    #[test]
    fn a_node_that_is_out_of_service_goes_first_and_others_may_wait() {
        let nodes = json!({
            "a": {"is_due": true, "ceph_daemons": ["mon.a"], "ceph_release": 19},
            "b": {"is_due": true, "is_in_maintenance": true},
            "c": {"is_due": true},
            "d": {"is_due": false},
        });
        let plan = planned(&nodes, &["a,b", "d"], &["c"]);
        assert_eq!(
            plan.report,
            [
                "b: gets Proxmox VE 9",
                "a: gets Proxmox VE 9",
                "c: waits for a later run",
                "d: has Proxmox VE 9"
            ]
        );
        assert!(plan.refusals.is_empty() && plan.ceph.is_empty() && !plan.is_last);
        assert!(planned(&nodes, &[], &[]).is_last);
    }
}
