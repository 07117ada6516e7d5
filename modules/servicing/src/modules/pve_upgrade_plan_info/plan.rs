//! Combines the findings of all nodes, and computes the steps of the Ceph upgrade and the order of the nodes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use formats::finding::{Finding, Status, fatal_lines, warning_lines};
use module_support::comma_list;
use result_docs::Documented;
use serde::{Deserialize, Serialize};

use super::spec::Args;
use crate::upgrade::ceph::releases::display_name;
use crate::upgrade::ceph::{self, DAEMONS, Part};
use crate::upgrade::{Stage, checks, releases};

#[derive(Debug, Default, Serialize, Documented)]
pub struct Plan {
    #[serde(skip)]
    pub(super) refusals: Vec<String>,
    #[serde(skip)]
    pub(super) warnings: Vec<String>,
    /// The calls of M(sddc.pve.pve_upgrade_ceph) to make, in order.
    #[result(sample = r#"[{"node": "node1", "to": 19, "part": "packages"}]"#)]
    pub(super) ceph: Vec<CephStep>,
    /// The nodes to upgrade, in order.
    #[result(sample = ["node2", "node1"])]
    pub(super) order: Vec<String>,
    /// Whether all nodes will have the release after this run.
    pub(super) is_last: bool,
    /// A description of the plan, with a line for Ceph and for each node.
    pub(super) report: Vec<String>,
}

/// One call of `pve_upgrade_ceph`.
#[derive(Debug, Serialize, Documented)]
pub(super) struct CephStep {
    /// The node to run it on.
    node: String,
    /// The major number of the Ceph release.
    to: u32,
    /// The value of O(sddc.pve.pve_upgrade_ceph#module:part).
    #[result(kind = Str)]
    part: Part,
}

/// The result of `pve_upgrade_info` for one node.
#[derive(Deserialize)]
struct NodeInfo {
    is_due: bool,
    stage: Option<Stage>,
    #[serde(default)]
    is_in_maintenance: bool,
    #[serde(default)]
    is_interrupted: bool,
    #[serde(default)]
    stays_in_maintenance: bool,
    #[serde(default)]
    ceph_daemons: Vec<String>,
    ceph_release: Option<u32>,
    ceph_newest: Option<u32>,
    #[serde(default)]
    checks: Vec<Finding>,
}

/// The parts of the Ceph upgrade, with their labels in the report.
const PARTS: [(Part, &str); 5] = [
    (Part::Packages, "packages"),
    (Part::Mon, "monitors (no rollback after the first one)"),
    (Part::Mgr, "managers"),
    (Part::Osd, "OSDs"),
    (Part::Mds, "metadata servers"),
];

/// What the parts of the Ceph upgrade change, apart from installing packages and restarting daemons.
const SIDE_EFFECTS: [(Part, &str); 4] = [
    (Part::Packages, "pvedaemon, pveproxy and pvestatd are reloaded on each node that gets new packages"),
    (Part::Osd, "noout is set for each node while its OSDs restart"),
    (
        Part::Mds,
        "each CephFS runs with max_mds 1 and without standby-replay until all metadata servers have restarted",
    ),
    (Part::Require, "afterwards, Ceph rejects OSDs of older releases"),
];

type Nodes<'a> = BTreeMap<&'a str, NodeInfo>;

pub(super) fn plan(args: &Args) -> anyhow::Result<Plan> {
    let release = releases::find(args.to)?;
    let mut nodes = Nodes::new();
    for (name, result) in &args.nodes {
        let invalid = || {
            format!(
                "option \"nodes\": the value for {name} is not a successful result of sddc.pve.pve_upgrade_info"
            )
        };
        nodes.insert(name, NodeInfo::deserialize(result).with_context(invalid)?);
    }
    let only = comma_list::split(&args.only);
    if let Some(ceph_name) = &args.ceph {
        ensure!(
            only.is_empty(),
            "nothing was changed: Ceph must be upgraded on all nodes together, so do not set pve_upgrade_nodes"
        );
        return plan_ceph_only(nodes, ceph::releases::find_by_name(ceph_name)?.number);
    }
    for name in &only {
        ensure!(nodes.contains_key(name.as_str()), "there is no node {name:?} to upgrade");
    }
    let is_selected = |name: &str| only.is_empty() || only.iter().any(|entry| entry == name);
    let mut order: Vec<&str> =
        nodes.keys().copied().filter(|name| nodes[name].is_due && is_selected(name)).collect();
    // Nodes with a monitor are upgraded before the others, because the new release also includes a newer Ceph.
    order.sort_by_key(|name| {
        (!nodes[name].is_interrupted, !nodes[name].is_in_maintenance, !nodes[name].has_daemon("mon"))
    });
    let mut plan = Plan {
        is_last: nodes.iter().all(|(name, info)| !info.is_due || is_selected(name)),
        warnings: merge_lines(&nodes, warning_lines),
        ..Plan::default()
    };
    if !order.is_empty() {
        plan.refusals = refusals(args, &nodes, &order);
        for (from, to) in release_hops(&nodes, release.ceph)? {
            plan.ceph.extend(ceph_steps(&nodes, to));
            plan.report.push(format!(
                "Ceph: from release {from} to {to} on all nodes, before the first node is upgraded"
            ));
        }
        plan.report.extend(ceph_side_effects(&nodes, &plan.ceph));
    }
    let other_nodes = nodes.keys().filter(|name| !order.contains(name));
    for name in order.iter().chain(other_nodes) {
        plan.report.push(format!("{name}: {}", nodes[name].report_line(args.to, is_selected(name))));
    }
    plan.order = order.into_iter().map(str::to_owned).collect();
    Ok(plan)
}

/// Plans a Ceph-only upgrade.
fn plan_ceph_only(mut nodes: Nodes<'_>, to: u32) -> anyhow::Result<Plan> {
    if let Some((name, _)) = nodes.iter().find(|(_, info)| info.stage.is_some()) {
        bail!(
            "Ceph was not changed: {name} is being upgraded to the next Proxmox VE release. Finish that upgrade \
             first, without pve_upgrade_ceph"
        );
    }
    // Once the Ceph upgrade has begun, pending updates are ignored. An update may reboot a node, whose daemons would
    // then run the new release too early.
    if nodes.values().any(|info| info.ceph_newest > info.ceph_release) {
        nodes.values_mut().for_each(|info| info.checks.retain(|finding| finding.id != "up-to-date"));
    }
    let nodes = &nodes;
    ensure!(
        nodes.values().any(|info| info.ceph_release.is_some()),
        "nothing was changed: no node has a Ceph daemon or a Ceph package source such as …/debian/ceph-squid"
    );
    if let Some(newest) =
        nodes.values().filter_map(|info| info.ceph_newest).max().filter(|newest| *newest > to)
    {
        bail!(
            "nothing was changed: Ceph is already at {} and cannot be downgraded to {}",
            display_name(newest),
            display_name(to)
        );
    }
    let mut plan = Plan {
        refusals: merge_lines(nodes, fatal_lines).into_iter().chain(acceptance_hint(nodes)).collect(),
        warnings: merge_lines(nodes, warning_lines),
        ..Plan::default()
    };
    for (from, to) in release_hops(nodes, to)? {
        let hop_steps = ceph_steps(nodes, to);
        plan.report.push(format!(
            "Ceph: from {} to {}, one node at a time",
            display_name(from),
            display_name(to)
        ));
        for (part, label) in PARTS {
            let names: Vec<_> =
                hop_steps.iter().filter(|step| step.part == part).map(|step| &*step.node).collect();
            plan.report.extend((!names.is_empty()).then(|| format!("  {label}: {}", names.join(", "))));
        }
        plan.ceph.extend(hop_steps);
    }
    plan.report.extend(ceph_side_effects(nodes, &plan.ceph));
    if plan.ceph.is_empty() {
        plan.report.push(format!("Ceph is already at {}", display_name(to)));
        // This step changes nothing, but it reports the manual steps, which an interrupted run may not have shown.
        plan.ceph.extend(ceph_steps(nodes, to).into_iter().filter(|step| step.part == Part::Require));
    }
    let without_source: Vec<_> =
        nodes.iter().filter(|(_, info)| info.ceph_release.is_none()).map(|(name, _)| *name).collect();
    if !without_source.is_empty() {
        plan.warnings.push(format!(
            "{}: the Ceph library will not be upgraded, because there is no Ceph package source. Add the source that \
             the other nodes use, and run the playbook again",
            without_source.join(", ")
        ));
    }
    plan.report.push("Proxmox VE will not be upgraded, because pve_upgrade_ceph is set".to_owned());
    Ok(plan)
}

/// Returns the lines of the report that describe everything else that these steps change.
fn ceph_side_effects(nodes: &Nodes<'_>, steps: &[CephStep]) -> Vec<String> {
    let mut lines = merge_lines(nodes, |findings| {
        let is_shown = |finding: &&Finding| {
            ["ceph-packages", "ceph-modules"].contains(&finding.id.as_str())
                && [Status::Passed, Status::Ignored].contains(&finding.status)
                && !finding.finding.is_empty()
        };
        findings.iter().filter(is_shown).map(|finding| finding.finding.clone()).collect()
    });
    let effects = SIDE_EFFECTS.iter().filter(|(part, _)| steps.iter().any(|step| step.part == *part));
    lines.extend(effects.map(|(_, effect)| (*effect).to_owned()));
    if steps.iter().any(|step| ceph::releases::find(step.to).is_ok_and(|release| release.pauses_autoscaler)) {
        lines.push(
            "noautoscale is set during the upgrade; afterwards, pools may get more placement groups"
                .to_owned(),
        );
    }
    lines.iter().map(|line| format!("  {line}")).collect()
}

/// Returns the consecutive Ceph upgrades as pairs of the old and the new release. An upgrade that has already begun is
/// finished first.
fn release_hops(nodes: &Nodes<'_>, to: u32) -> anyhow::Result<Vec<(u32, u32)>> {
    let oldest = nodes.values().filter_map(|info| info.ceph_release).min().unwrap_or(to);
    let in_progress =
        nodes.values().filter_map(|info| info.ceph_newest).max().unwrap_or(oldest).min(to).max(oldest);
    let path =
        [ceph::releases::upgrade_path(oldest, in_progress)?, ceph::releases::upgrade_path(in_progress, to)?]
            .concat();
    let numbers = path.iter().map(|release| release.number);
    Ok([oldest].into_iter().chain(numbers.clone()).zip(numbers).collect())
}

/// Returns the refusals of all nodes that need the release, including those left for a later run. A problem that is
/// already known must not leave the cluster on mixed releases.
fn refusals(args: &Args, nodes: &Nodes<'_>, order: &[&str]) -> Vec<String> {
    let mut lines = merge_lines(nodes, fatal_lines);
    for name in order.iter().filter(|name| args.controllers.iter().any(|entry| entry == *name)) {
        lines.push(format!(
            "{name}: the playbook is running on {name}, which must be rebooted. Run it from another host"
        ));
    }
    let out_of_service = nodes.iter().filter(|(name, info)| info.is_interrupted && **name != order[0]);
    for (name, _) in out_of_service.filter(|(_, info)| info.stage.is_none()) {
        lines.push(format!(
            "{name}: an earlier run left the node out of service. Return it to service with sddc.pve.maintenance first"
        ));
    }
    lines.extend(acceptance_hint(nodes));
    lines
}

/// Returns a hint on how to accept findings, if any blocking finding comes from a check that is not mandatory.
fn acceptance_hint(nodes: &Nodes<'_>) -> Option<String> {
    let all_checks = checks::all();
    let is_mandatory = |id: &str| all_checks.iter().any(|check| check.id == id && check.is_mandatory);
    let findings = nodes.values().flat_map(|info| &info.checks);
    let acceptable = findings.filter(|finding| finding.is_fatal() || finding.status == Status::Ignored);
    let acceptable: Vec<&Finding> = acceptable.filter(|finding| !is_mandatory(&finding.id)).collect();
    let ids: BTreeSet<&str> = acceptable.iter().map(|finding| finding.id.as_str()).collect();
    acceptable.iter().any(|finding| finding.is_fatal()).then(|| {
        let ids = Vec::from_iter(ids).join(",");
        format!("Resolve each finding, or accept those that you have reviewed: pve_ignore_checks={ids}")
    })
}

/// Returns each distinct line once, prefixed with the nodes that reported it.
fn merge_lines(nodes: &Nodes<'_>, lines: fn(&[Finding]) -> Vec<String>) -> Vec<String> {
    let mut merged: Vec<(String, Vec<&str>)> = Vec::new();
    for (name, info) in nodes {
        for line in lines(&info.checks) {
            match merged.iter_mut().find(|(existing, _)| *existing == line) {
                Some((_, names)) if names.contains(name) => {}
                Some((_, names)) => names.push(name),
                None => merged.push((line, vec![name])),
            }
        }
    }
    merged.into_iter().map(|(line, names)| format!("{}: {line}", names.join(", "))).collect()
}

fn ceph_steps(nodes: &Nodes<'_>, to: u32) -> Vec<CephStep> {
    let steps_for = |part: Part, kind: &'static str| {
        let names = nodes.iter().filter(move |(_, info)| info.has_daemon(kind));
        names.map(move |(name, _)| CephStep { node: (*name).to_owned(), to, part })
    };
    let daemons = DAEMONS.into_iter().flat_map(|(part, kind)| steps_for(part, kind));
    let nodes_with_packages =
        nodes.iter().filter(|(_, info)| info.has_daemon("") || info.ceph_release.is_some());
    let packages =
        nodes_with_packages.map(|(name, _)| CephStep { node: (*name).to_owned(), to, part: Part::Packages });
    packages.chain(daemons).chain(steps_for(Part::Require, "").take(1)).collect()
}

impl NodeInfo {
    fn has_daemon(&self, kind: &str) -> bool {
        self.ceph_daemons.iter().any(|daemon| daemon.starts_with(kind))
    }

    fn report_line(&self, to: u32, is_selected: bool) -> String {
        match (self.is_due, self.stage) {
            (false, None) => format!("already runs Proxmox VE {to}"),
            (false, Some(_)) => "has an upgrade in progress, which will be finished first".to_owned(),
            (true, _) if !is_selected => "is left for a later run".to_owned(),
            (true, _) => {
                let shown_ids = ["new-packages", "removed-packages", "card-names", "guests"];
                let passed = self.checks.iter().filter(|finding| finding.status == Status::Passed);
                let details = passed.filter(|finding| {
                    shown_ids.contains(&finding.id.as_str()) && !finding.finding.is_empty()
                });
                let parts: Vec<String> = details.map(|finding| format!("; {}", finding.finding)).collect();
                let note = if self.stays_in_maintenance { "; stays in maintenance" } else { "" };
                format!("will be upgraded to Proxmox VE {to}{}{note}", parts.concat())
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
    fn ceph_is_upgraded_one_release_at_a_time_with_monitors_first() {
        let nodes = json!({
            "a": {"is_due": true, "ceph_daemons": ["osd.0", "mds.a"], "ceph_release": 18},
            "b": {"is_due": true, "ceph_daemons": ["osd.1", "mgr.b", "mon.b"], "ceph_release": 17},
            "c": {"is_due": true},
        });
        let plan = planned(&nodes, &[], &[]);
        let steps = |to: u32| -> Vec<String> {
            let matching = plan.ceph.iter().filter(|step| step.to == to);
            matching.map(|step| format!("{:?} {}", step.part, step.node)).collect()
        };
        let expected = ["Packages a", "Packages b", "Mon b", "Mgr b", "Osd a", "Osd b", "Mds a", "Require a"];
        assert_eq!(
            (steps(18), steps(19)),
            (expected.map(String::from).into(), expected.map(String::from).into())
        );
        assert!(plan.ceph.is_sorted_by_key(|step| step.to));
        assert_eq!(plan.order, ["b", "a", "c"]);
    }

    fn planned_ceph_only(nodes: &Value, release: &str, only: &[&str]) -> anyhow::Result<Plan> {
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
    fn ceph_only_upgrade_keeps_nodes_in_service_and_includes_clients() {
        let plan = planned_ceph_only(&with_ceph(18, 18), "Tentacle", &[]).unwrap();
        assert_eq!(
            plan.report,
            [
                "Ceph: from reef (18) to tentacle (20), one node at a time",
                "  packages: a, client",
                "  monitors (no rollback after the first one): a",
                "  OSDs: a",
                "  pvedaemon, pveproxy and pvestatd are reloaded on each node that gets new packages",
                "  noout is set for each node while its OSDs restart",
                "  afterwards, Ceph rejects OSDs of older releases",
                "Proxmox VE will not be upgraded, because pve_upgrade_ceph is set",
            ]
        );
        assert!(plan.order.is_empty() && !plan.is_last && plan.refusals.is_empty());
        assert_eq!(
            planned_ceph_only(&with_ceph(20, 20), "20", &[]).unwrap().report[0],
            "Ceph is already at tentacle (20)"
        );
        assert!(plan.warnings[0].starts_with("none: the Ceph library will not be upgraded"), "{plan:?}");
    }

    #[test]
    fn preview_of_the_upgrade_to_umbrella_names_noautoscale() {
        let report = planned_ceph_only(&with_ceph(20, 20), "umbrella", &[]).unwrap().report;
        assert!(report.iter().any(|line| line.starts_with("  noautoscale is set")), "{report:?}");
    }

    #[test]
    fn ceph_upgrade_in_progress_is_finished_before_the_next_one() {
        for (newest, expected) in [(19, &[19, 20][..]), (20, &[20])] {
            let steps = planned_ceph_only(&with_ceph(18, newest), "tentacle", &[]).unwrap().ceph;
            let final_steps = steps.iter().filter(|step| step.part == Part::Require);
            assert_eq!(final_steps.map(|step| step.to).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn invalid_ceph_only_upgrades_are_refused() {
        let refusal =
            |nodes: &Value, release, only| planned_ceph_only(nodes, release, only).unwrap_err().to_string();
        assert!(refusal(&with_ceph(18, 20), "squid", &[]).contains("cannot be downgraded to squid (19)"));
        assert!(refusal(&with_ceph(19, 19), "tentacle", &["a"]).contains("do not set pve_upgrade_nodes"));
        assert!(
            refusal(&json!({"a": {"is_due": false}}), "tentacle", &[]).contains("no node has a Ceph daemon")
        );
        let halfway = json!({"a": {"is_due": false, "stage": "installed", "ceph_release": 19}});
        assert!(refusal(&halfway, "squid", &[]).contains("a is being upgraded to the next Proxmox VE"));
    }

    #[test]
    fn pending_updates_do_not_block_a_ceph_upgrade_in_progress() {
        for (newest, is_refused) in [(19, true), (20, false)] {
            let mut nodes = with_ceph(19, newest);
            nodes["client"]["checks"] = json!([failed("up-to-date", "failed")]);
            assert_eq!(planned_ceph_only(&nodes, "tentacle", &[]).unwrap().refusals.is_empty(), !is_refused);
        }
    }

    #[test]
    fn all_refusals_are_reported_together_with_the_acceptable_ids() {
        let nodes = json!({
            "a": {"is_due": true, "checks": [failed("space", "failed"), failed("microcode", "ignored")]},
            "b": {"is_due": true, "checks": [failed("space", "failed"), failed("space", "failed"), failed("guests", "failed")]},
            "c": {"is_due": false, "is_in_maintenance": true, "is_interrupted": true},
            "d": {"is_due": false, "is_in_maintenance": true},
        });
        let plan = planned(&nodes, &["a"], &["a"]);
        assert_eq!(
            plan.refusals,
            [
                "a, b: [ERROR space] bad",
                "b: [ERROR guests] bad",
                "a: the playbook is running on a, which must be rebooted. Run it from another host",
                "c: an earlier run left the node out of service. Return it to service with sddc.pve.maintenance first",
                "Resolve each finding, or accept those that you have reviewed: pve_ignore_checks=microcode,space",
            ]
        );
        assert_eq!(plan.warnings, ["a: ignored: [ERROR microcode] bad"]);
    }

    #[test]
    fn out_of_service_node_is_upgraded_first_and_unselected_nodes_wait() {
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
                "b: will be upgraded to Proxmox VE 9",
                "a: will be upgraded to Proxmox VE 9",
                "c: is left for a later run",
                "d: already runs Proxmox VE 9"
            ]
        );
        assert!(plan.refusals.is_empty() && plan.ceph.is_empty() && !plan.is_last);
        assert!(planned(&nodes, &[], &[]).is_last);
    }
}
