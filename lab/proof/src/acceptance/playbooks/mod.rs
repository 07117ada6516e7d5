//! Runs every playbook at least once in each CI run. The README's test command runs the first scenario, and the other
//! scenarios are split between two labs. This file defines the order of the stages. A stage runs one playbook once and
//! verifies its effect; reruns, refusals and faults are covered by the long tests.

mod controller;
mod pair;
mod three;

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::play::{Play, Run};
use crate::acceptance::{Scenario, ha};
use crate::lab::Node;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "playbooks",
        description: "site.yml forms a three-node cluster, and check.yml reports it as healthy",
        run: |ctx| run_stages(ctx, &ctx.fresh(3)?, CORE),
    },
    Scenario {
        name: "playbooks-three",
        description: "the playbooks that maintain a cluster work on three nodes",
        run: |ctx| run_stages(ctx, &ctx.formed(3)?, THREE_NODES),
    },
    Scenario {
        name: "playbooks-pair",
        description: "the remaining playbooks work on two nodes and a host outside their cluster",
        run: |ctx| run_stages(ctx, &ctx.fresh(3)?, TWO_NODES),
    },
];

/// A playbook name and the function that runs the playbook and verifies its effect.
type Stage = (&'static str, fn(&StageContext<'_>) -> Result<()>);

/// The stages of the first scenario. In every list, a stage starts from the state that the previous stage left.
const CORE: &[Stage] = &[("site", three::site), ("check", three::check)];

/// Stages that start from an existing three-node cluster.
const THREE_NODES: &[Stage] = &[
    ("report", three::report),
    ("token", three::token),
    ("audit", three::audit),
    ("access", three::access),
    ("datacenter", three::datacenter),
    ("trust", three::trust),
    ("recover", three::recover),
    ("links", three::links),
    ("rejoin", three::rejoin),
    ("maintenance", three::maintenance),
    ("backup", three::backup),
    ("restore", three::restore),
    ("reinstate", three::reinstate),
    ("remove", three::remove),
    ("cluster_admin", pair::cluster_admin),
    ("inventory", controller::inventory),
    ("scenario", controller::scenario),
    ("library", controller::library),
];

/// Stages for a two-node cluster. pve3 is the host outside the cluster that some playbooks need.
const TWO_NODES: &[Stage] = &[
    ("deploy", pair::deploy),
    ("ceph", pair::ceph),
    ("zfs", pair::zfs),
    ("upgrade", pair::upgrade),
    ("update", pair::update),
    ("monitoring", pair::monitoring),
    ("provision", pair::provision),
    ("shutdown", pair::shutdown),
    ("start", pair::start),
    ("network", pair::network),
    ("readdress", pair::readdress),
    ("rename", pair::rename),
    ("qdevice", pair::qdevice),
    // This runs late because no node can leave or join while HA is active.
    ("ha", pair::ha),
    ("reset", pair::reset),
    ("lab", controller::lab),
];

/// The context of a stage. It can run only the stage's own playbook.
struct StageContext<'a> {
    ctx: &'a ScenarioContext<'a>,
    playbook: &'static str,
    nodes: [Node; 3],
}

impl<'a> StageContext<'a> {
    /// Prepares a run of the playbook against all three nodes.
    fn play(&self) -> Play<'a> {
        self.ctx.play(&format!("{}.yml", self.playbook), self.playbook)
    }

    /// Returns the user's working and home directory.
    fn home(&self) -> PathBuf {
        self.ctx.dir().join("home")
    }

    /// Verifies that a shell command succeeds on the node and that its output contains `expected`.
    fn ensure_prints(&self, node: Node, command: &str, expected: &str) -> Result<()> {
        ensure_contains(&self.ctx.sh(node, command)?, expected)
            .with_context(|| format!("{command:?} on {node}"))
    }

    /// Verifies that the run's last task printed the playbook's summary, with this outcome and this text.
    fn ensure_summary(&self, run: &Run, outcome: &str, expected: &str) -> Result<()> {
        let summary = run.output.rsplit("\nSummary of ").next().unwrap_or_default();
        ensure_contains(summary, &format!("sddc.pve.{}: {outcome}", self.playbook))?;
        // Our callback prints the heading of the summary's own task after its text.
        ensure!(summary.matches("\nTASK [").count() <= 1, "tasks follow the summary: {summary}");
        ensure_contains(summary, expected)
    }

    /// Verifies that the run ended with a summary that reports changes and contains `expected`.
    fn ensure_summary_of_changes(&self, run: &Run, expected: &str) -> Result<()> {
        self.ensure_summary(run, "changes were made.", expected)
    }

    /// Creates container 101 on shared storage and starts it on the node.
    fn start_container(&self, node: Node) -> Result<()> {
        self.ctx.sh(node, ha::DEFINE_STORAGES)?;
        let create = ha::CREATE_CONTAINER.replace("/pve1/", &format!("/{node}/"));
        self.ctx.sh(node, &format!("{create} && pct start 101")).map(drop)
    }

    /// Verifies that the node has no corosync configuration or process, and that its /etc/pve lists no other node.
    fn ensure_standalone(&self, node: Node) -> Result<()> {
        let command = "ls /etc/pve/nodes; find /etc/pve /etc/corosync -maxdepth 1 -name corosync.conf; pgrep -lx corosync; true";
        ensure_eq(&format!("cluster state on {node}"), &format!("{node}\n"), &self.ctx.sh(node, command)?)
    }
}

fn run_stages(ctx: &ScenarioContext<'_>, nodes: &[Node], stages: &[Stage]) -> Result<()> {
    for &(playbook, run_stage) in stages {
        let (start, context) =
            (Instant::now(), StageContext { ctx, playbook, nodes: [nodes[0], nodes[1], nodes[2]] });
        fs::create_dir_all(context.home())?;
        run_stage(&context).with_context(|| format!("playbook {playbook:?}"))?;
        println!("  {playbook:14} {:3.0} s", start.elapsed().as_secs_f64());
    }
    Ok(())
}

fn ensure_contains(text: &str, expected: &str) -> Result<()> {
    ensure!(text.contains(expected), "{expected:?} not found in:\n{text}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    /// A playbook that is only imported by others and does nothing useful on its own.
    const IMPORTED: &str = "nodes";

    #[test]
    fn every_playbook_is_run_by_a_stage_or_imported_by_one() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../playbooks");
        let files =
            fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let playbooks: BTreeSet<String> =
            files.filter_map(|file| file.strip_suffix(".yml").map(str::to_owned)).collect();
        let mut covered: BTreeSet<String> =
            CORE.iter().chain(THREE_NODES).chain(TWO_NODES).map(|(name, _)| (*name).to_owned()).collect();
        let import = format!("import_playbook: {IMPORTED}.yml");
        if covered
            .iter()
            .any(|name| fs::read_to_string(dir.join(format!("{name}.yml"))).unwrap().contains(&import))
        {
            covered.insert(IMPORTED.to_owned());
        }
        let missing: Vec<_> = playbooks.difference(&covered).collect();
        assert!(missing.is_empty(), "no stage runs {missing:?}: add one in {}", file!());
    }
}
