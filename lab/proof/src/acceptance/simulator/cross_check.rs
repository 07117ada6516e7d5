//! Checks the simulator against the lab. Each scenario runs one fault case in the simulator, repeats it on lab nodes
//! with ansible-playbook, and fails if the two disagree.

mod fault;
mod prediction;
mod state;

use std::thread;

use anyhow::{Context, Result, anyhow, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::interruptions::controller_loss;
use crate::acceptance::play::{Play, Run};
use crate::lab::{LINKS, Node};
use crate::stop_at_step;
use fault::Fault;
use prediction::{Advice, PredictedRun, Prediction};

/// A join that cannot succeed waits for its timeout, which costs real time only in the lab.
const SHORT_TIMEOUT: [&str; 2] = ["-e", "pve_join_timeout=60"];
/// The networks of the simulated nodes, which correspond to the lab's links.
const SIMULATED_NETWORKS: [&str; 2] = ["10.88.0.0/24", "10.89.0.0/24"];

/// A fault case that both the simulator and the lab can run.
struct Case {
    /// The simulator's scenario.
    scenario: &'static str,
    fault: Fault,
    /// The node, the kind of operation, and the step that the operation has just recorded when the fault strikes.
    moment: (&'static str, &'static str, &'static str),
    /// Whether the messages of the first run explain the failure. This must hold on both sides.
    is_explained: fn(&str) -> bool,
}

/// Defines the scenario for a case.
macro_rules! cross_check {
    ($name:literal, $scenario:literal, $fault:ident, $moment:expr) => {
        cross_check!($name, $scenario, $fault, $moment, |_| true)
    };
    ($name:literal, $scenario:literal, $fault:ident, $moment:expr, $is_explained:expr) => {
        Scenario {
            name: $name,
            description: "the lab behaves as the simulator predicts",
            run: |ctx| {
                let (scenario, fault) = ($scenario, Fault::$fault);
                check(ctx, &Case { scenario, fault, moment: $moment, is_explained: $is_explained })
            },
        }
    };
}

pub const SCENARIOS: &[Scenario] = &[
    cross_check!("create-killed", "two-nodes", Kill, ("pve1", "create", "wait for corosync")),
    cross_check!("create-power-lost", "two-nodes", PowerLoss, ("pve1", "create", "pvecm create")),
    cross_check!("admit-disk-full", "two-nodes", FullDisk, ("pve1", "admit", "admit pve2")),
    cross_check!("join-power-lost", "three-nodes", PowerLoss, ("pve3", "join", "start corosync"), |text| {
        text.contains("pve3 became unreachable while joining") && !text.contains("members-complete")
    }),
    cross_check!("join-peer-lost", "two-nodes", PeerPowerLoss, ("pve2", "join", "start corosync")),
    cross_check!("join-controller-lost", "three-nodes", LostController, ("pve2", "join", "stop pve-cluster")),
    cross_check!("join-partitioned", "fourth-node", Partition, ("pve4", "join", "start corosync")),
    cross_check!("join-disk-full", "two-nodes", FullDisk, ("pve2", "join", "place corosync"), |text| {
        text.contains("there is no space left")
    }),
    cross_check!("guest-import-killed", "with-guests", Kill, ("pve4", "join", "bring the guests")),
    cross_check!("links-power-lost", "links", PowerLoss, ("pve1", "links", "prove it on every member")),
    cross_check!("links-peer-lost", "links", PeerPowerLoss, ("pve1", "links", "add link 1")),
    cross_check!("remove-killed", "remove", Kill, ("pve1", "remove", "remove what it leaves")),
    cross_check!("reset-power-lost", "reset", PowerLoss, ("pve2", "reset", "make certificates")),
];

fn check(ctx: &ScenarioContext<'_>, case: &Case) -> Result<()> {
    let prediction = Prediction::of(ctx, case)?;
    let nodes = state::create(ctx, prediction.nodes.len(), &prediction.start)?;
    Repetition { ctx, case, prediction: &prediction, nodes }
        .run()
        .with_context(|| format!("the lab disagrees with `cargo xtask simulate replay {}`", prediction.case))
}

/// The repetition of a simulated case in the lab.
struct Repetition<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    case: &'s Case,
    prediction: &'s Prediction,
    nodes: Vec<Node>,
}

impl<'a> Repetition<'_, 'a> {
    fn run(&self) -> Result<()> {
        let (ctx, node) = (self.ctx, self.case.moment.0.parse()?);
        let (first, reruns) = self.prediction.runs.split_first().context("the prediction has no runs")?;
        let (mut run, id) = self.run_with_fault(first, node)?;
        compare(1, first, &run)?;
        for messages in [first.failure.clone().unwrap_or_default(), run.messages()] {
            ensure!((self.case.is_explained)(&messages), "the failure is not explained: {messages}");
        }
        for (number, predicted) in (2..).zip(reruns) {
            for Advice { node, command } in &predicted.advice {
                ensure_advised(&run, command)?;
                ctx.sh(node.parse()?, command)?;
            }
            state::settle(ctx, &self.nodes)?;
            let play = self.play(number, predicted)?;
            run = match predicted.playbook.as_str() {
                "recover" => {
                    ensure_advised(&run, "sddc.pve.recover")?;
                    play.args(["-e", "pve_recover=apply"]).run()?
                }
                _ => play.run()?,
            };
            compare(number, predicted, &run)?;
        }
        state::verify(ctx, &self.nodes, &self.prediction.end)?;
        let journal = ctx.sh(node, &format!("cat /var/lib/sddc-pve/operations/{id}.json"))?;
        let (journal, expected) =
            (serde_json::from_str::<serde_json::Value>(&journal)?, &self.prediction.operation_state);
        ensure_eq(
            &format!("final state of operation {id}"),
            &Some(expected.as_str()),
            &journal["state"].as_str(),
        )
    }

    /// Runs the playbook, injects the fault at its moment, and clears it when the playbook has ended. Also returns the
    /// ID of the operation that was struck.
    fn run_with_fault(&self, predicted: &PredictedRun, node: Node) -> Result<(Run, String)> {
        let (ctx, Case { fault, moment: (_, operation, step), .. }) = (self.ctx, self.case);
        let victim = self.prediction.victim.parse()?;
        let play = self.play(1, predicted)?.args(["-e", &controller_loss::marker(ctx)]).args(SHORT_TIMEOUT);
        let watcher = stop_at_step::watch(node, operation, *step)?;
        let (run, paused) = thread::scope(|threads| {
            let play = threads.spawn(|| play.run());
            let paused = watcher.await_paused_while(|| !play.is_finished())?;
            let paused = paused.context("the operation finished before it reached the step")?;
            fault.inject(ctx, node, victim)?;
            anyhow::Ok((play.join().map_err(|_| anyhow!("the playbook thread panicked"))??, paused))
        })?;
        fault.clear(ctx, victim)?;
        Ok((run, paused.id))
    }

    /// Prepares a run with the simulator's inventory and variables.
    fn play(&self, number: usize, predicted: &PredictedRun) -> Result<Play<'a>> {
        let networks = SIMULATED_NETWORKS.into_iter().zip(LINKS);
        let variables = networks.fold(self.prediction.variables.to_string(), |text, (simulated, link)| {
            text.replace(simulated, &link.subnet())
        });
        let playbook = &predicted.playbook;
        let play = self.ctx.play(&format!("{playbook}.yml"), &format!("{number}-{playbook}"));
        Ok(play.inventory(state::inventory(self.ctx, &self.nodes)?).args(["-e", &variables]))
    }
}

/// Verifies that a run failed if, and only if, it failed in the simulator.
fn compare(number: usize, PredictedRun { playbook, failure, .. }: &PredictedRun, run: &Run) -> Result<()> {
    let describe = |failure: Option<&String>| match failure {
        Some(messages) => format!("fails ({messages})"),
        None => "succeeds".to_owned(),
    };
    let lab = describe((!run.is_success).then(|| run.messages()).as_ref());
    ensure!(
        run.is_success == failure.is_none(),
        "run {number} of {playbook} {lab} in the lab, but {} in the simulator",
        describe(failure.as_ref())
    );
    println!("  run {number} of {playbook}, after {:.0?}: {lab}", run.elapsed);
    Ok(())
}

fn ensure_advised(run: &Run, advice: &str) -> Result<()> {
    let is_advised = !run.is_success && run.output.contains(advice);
    ensure!(is_advised, "the simulator was advised {advice:?}, but the lab was not: {}", run.messages());
    Ok(())
}
