//! The findings of all nodes as one list, the turns of Ceph, and the order of the nodes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use formats::finding::{Finding, Status, fatal_lines, warning_lines};
use module_support::comma_list;
use serde::{Deserialize, Serialize};

use super::spec::Args;
use crate::upgrade::ceph::releases::title;
use crate::upgrade::ceph::{self, DAEMONS, Part};
use crate::upgrade::{Stage, checks, releases};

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
    ceph_newest: Option<u32>,
    #[serde(default)]
    checks: Vec<Finding>,
}

/// The parts of Ceph's upgrade, as a plan names them.
const PARTS: [(Part, &str); 5] = [
    (Part::Packages, "packages"),
    (Part::Mon, "monitors, with the first of which there is no way back"),
    (Part::Mgr, "managers"),
    (Part::Osd, "OSDs"),
    (Part::Mds, "metadata servers"),
];

type Nodes<'a> = BTreeMap<&'a str, Seen>;

pub(super) fn plan(args: &Args) -> anyhow::Result<Plan> {
    let release = releases::find(args.to)?;
    let mut nodes = Nodes::new();
    for (name, result) in &args.nodes {
        let wrong =
            || format!("option \"nodes\": {name} has no result of a successful sddc.pve.pve_upgrade_info");
        nodes.insert(name, Seen::deserialize(result).with_context(wrong)?);
    }
    let only = comma_list::split(&args.only);
    if let Some(named) = &args.ceph {
        ensure!(
            only.is_empty(),
            "nothing was changed: Ceph gets its release on all nodes together. Leave pve_upgrade_nodes out"
        );
        return of_ceph(nodes, ceph::releases::named(named)?.number);
    }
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
        for (from, to) in steps(&nodes, release.ceph)? {
            plan.ceph.extend(turns(&nodes, to));
            plan.report
                .push(format!("Ceph: from release {from} to {to} on all nodes, before the first one goes"));
        }
    }
    let rest = nodes.keys().filter(|name| !order.contains(name));
    for name in order.iter().chain(rest) {
        plan.report.push(format!("{name}: {}", nodes[name].line(args.to, is_chosen(name))));
    }
    plan.order = order.into_iter().map(str::to_owned).collect();
    Ok(plan)
}

/// Ceph alone.
fn of_ceph(mut nodes: Nodes<'_>, to: u32) -> anyhow::Result<Plan> {
    if let Some((name, _)) = nodes.iter().find(|(_, seen)| seen.stage.is_some()) {
        bail!(
            "Ceph stays as it is: {name} is on its way to the next Proxmox VE. Finish that first, without pve_upgrade_ceph"
        );
    }
    // An update may reboot a node, whose daemons would then be ahead of their turn.
    if nodes.values().any(|seen| seen.ceph_newest > seen.ceph_release) {
        nodes.values_mut().for_each(|seen| seen.checks.retain(|found| found.id != "up-to-date"));
    }
    let nodes = &nodes;
    ensure!(
        nodes.values().any(|seen| seen.ceph_release.is_some()),
        "nothing was changed: no node has a daemon of Ceph, or a package source of it such as …/debian/ceph-squid"
    );
    if let Some(newest) =
        nodes.values().filter_map(|seen| seen.ceph_newest).max().filter(|newest| *newest > to)
    {
        bail!(
            "nothing was changed: Ceph has {} already, and there is no way back to {}",
            title(newest),
            title(to)
        );
    }
    let mut plan = Plan {
        refusals: together(nodes, fatal_lines).into_iter().chain(acceptable(nodes)).collect(),
        warnings: together(nodes, warning_lines),
        ..Plan::default()
    };
    for (from, to) in steps(nodes, to)? {
        let turns = turns(nodes, to);
        plan.report.push(format!("Ceph: from {} to {}, one node at a time", title(from), title(to)));
        for (part, what) in PARTS {
            let names = Vec::from_iter(turns.iter().filter(|turn| turn.part == part).map(|turn| &*turn.node));
            plan.report.extend((!names.is_empty()).then(|| format!("  {what}: {}", names.join(", "))));
        }
        plan.ceph.extend(turns);
    }
    let mut found = nodes.values().flat_map(|seen| &seen.checks);
    let modules = found.find(|found| found.id == "ceph-modules" && !found.finding.is_empty());
    plan.report.extend(modules.map(|found| format!("  {}", found.finding)));
    if plan.ceph.is_empty() {
        plan.report.push(format!("Ceph has {}", title(to)));
        // It has nothing to do, and says what is left: a run that was cut off there has not.
        plan.ceph.extend(turns(nodes, to).into_iter().filter(|turn| turn.part == Part::Require));
    }
    let without =
        Vec::from_iter(nodes.iter().filter(|(_, seen)| seen.ceph_release.is_none()).map(|(name, _)| *name));
    if !without.is_empty() {
        plan.warnings.push(format!(
            "{}: Ceph's library stays old, since there is no package source of Ceph. Add the one that the other nodes have, and run this again",
            without.join(", ")
        ));
    }
    plan.report.push("Proxmox VE keeps its release, since pve_upgrade_ceph is set".to_owned());
    Ok(plan)
}

/// From which release of Ceph to which, one after the other. An upgrade that has begun is finished first.
fn steps(nodes: &Nodes<'_>, to: u32) -> anyhow::Result<Vec<(u32, u32)>> {
    let oldest = nodes.values().filter_map(|seen| seen.ceph_release).min().unwrap_or(to);
    let begun =
        nodes.values().filter_map(|seen| seen.ceph_newest).max().unwrap_or(oldest).min(to).max(oldest);
    let way = [ceph::releases::way(oldest, begun)?, ceph::releases::way(begun, to)?].concat();
    let numbers = way.iter().map(|release| release.number);
    Ok([oldest].into_iter().chain(numbers.clone()).zip(numbers).collect())
}

/// Of all nodes that lack the release, also those that wait: a cluster must not be left mixed for a reason that is known now.
fn refusals(args: &Args, nodes: &Nodes<'_>, order: &[&str]) -> Vec<String> {
    let mut lines = together(nodes, fatal_lines);
    for name in order.iter().filter(|name| args.controllers.iter().any(|one| one == *name)) {
        lines.push(format!(
            "{name}: you are running this on {name}, which must reboot. Run it from another machine"
        ));
    }
    let others = nodes.iter().filter(|(name, seen)| seen.is_in_maintenance && **name != order[0]);
    for (name, _) in others.filter(|(_, seen)| seen.stage.is_none()) {
        lines.push(format!("{name}: it is out of service. Return it with sddc.pve.maintenance first"));
    }
    lines.extend(acceptable(nodes));
    lines
}

/// How to accept what is no guard, where any of that is in the way.
fn acceptable(nodes: &Nodes<'_>) -> Option<String> {
    let all = checks::all();
    let is_guard = |id: &str| all.iter().any(|check| check.id == id && check.is_mandatory);
    let found = nodes.values().flat_map(|seen| &seen.checks);
    let open = found.filter(|found| found.is_fatal() || found.status == Status::Ignored);
    let open: Vec<&Finding> = open.filter(|found| !is_guard(&found.id)).collect();
    let ids: BTreeSet<&str> = open.iter().map(|found| found.id.as_str()).collect();
    open.iter().any(|found| found.is_fatal()).then(|| {
        let ids = Vec::from_iter(ids).join(",");
        format!("Settle each, or accept those that you have weighed: pve_upgrade_accept={ids}")
    })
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
    let has_packages = nodes.iter().filter(|(_, seen)| seen.has("") || seen.ceph_release.is_some());
    let packages = has_packages.map(|(name, _)| Turn { node: (*name).to_owned(), to, part: Part::Packages });
    packages.chain(daemons).chain(with(Part::Require, "").take(1)).collect()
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

    fn ceph_alone(nodes: &Value, release: &str, only: &[&str]) -> anyhow::Result<Plan> {
        plan(
            &serde_json::from_value(
                json!({"to": 9, "ceph": release, "nodes": nodes, "only": only, "controllers": []}),
            )
            .unwrap(),
        )
    }

    fn with_ceph(oldest: u32, newest: u32) -> Value {
        json!({
            "a": {"is_due": true, "ceph_daemons": ["osd.0", "mon.a"], "ceph_release": oldest, "ceph_newest": newest},
            "client": {"is_due": true, "ceph_release": oldest},
            "none": {"is_due": false},
        })
    }

    #[test]
    fn ceph_alone_leaves_the_nodes_in_service_and_gives_clients_the_packages() {
        let plan = ceph_alone(&with_ceph(18, 18), "Tentacle", &[]).unwrap();
        assert_eq!(
            plan.report,
            [
                "Ceph: from reef (18) to tentacle (20), one node at a time",
                "  packages: a, client",
                "  monitors, with the first of which there is no way back: a",
                "  OSDs: a",
                "Proxmox VE keeps its release, since pve_upgrade_ceph is set",
            ]
        );
        assert!(plan.order.is_empty() && !plan.is_last && plan.refusals.is_empty());
        assert_eq!(ceph_alone(&with_ceph(20, 20), "20", &[]).unwrap().report[0], "Ceph has tentacle (20)");
        assert!(plan.warnings[0].starts_with("none: Ceph's library stays old"), "{plan:?}");
    }

    #[test]
    fn an_upgrade_of_ceph_that_has_begun_is_finished_before_the_next() {
        for (newest, expected) in [(19, &[19, 20][..]), (20, &[20])] {
            let turns = ceph_alone(&with_ceph(18, newest), "tentacle", &[]).unwrap().ceph;
            let ends = turns.iter().filter(|turn| turn.part == Part::Require);
            assert_eq!(Vec::from_iter(ends.map(|turn| turn.to)), expected);
        }
    }

    #[test]
    fn ceph_goes_neither_back_nor_on_some_nodes() {
        let refusal =
            |nodes: &Value, release, only| ceph_alone(nodes, release, only).unwrap_err().to_string();
        assert!(refusal(&with_ceph(18, 20), "squid", &[]).contains("no way back to squid (19)"));
        assert!(refusal(&with_ceph(19, 19), "tentacle", &["a"]).contains("Leave pve_upgrade_nodes out"));
        assert!(refusal(&json!({"a": {"is_due": false}}), "tentacle", &[]).contains("no node has a daemon"));
        let halfway = json!({"a": {"is_due": false, "stage": "installed", "ceph_release": 19}});
        assert!(refusal(&halfway, "squid", &[]).contains("a is on its way to the next Proxmox VE"));
    }

    #[test]
    fn nobody_is_sent_to_an_update_in_the_middle_of_ceph() {
        for (newest, is_refused) in [(19, true), (20, false)] {
            let mut nodes = with_ceph(19, newest);
            nodes["client"]["checks"] = json!([failed("up-to-date", "failed")]);
            assert_eq!(ceph_alone(&nodes, "tentacle", &[]).unwrap().refusals.is_empty(), !is_refused);
        }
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
