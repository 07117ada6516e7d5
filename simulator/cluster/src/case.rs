//! One fault case: runs a scenario's playbook with faults, clears them, and recovers as the manual says.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use anyhow::Context;
use interpreter::{Outcome, Play, Recorder};

use crate::advice;
use crate::controller::Controller;
use crate::faults::{Fault, Injection};
use crate::invariants::Guests;
use crate::node::power;
use crate::random::Random;
use crate::scenarios::{SCENARIOS, Scenario};
use crate::scheduler::Simulation;
use crate::world::{Effect, World};

/// The shortest and the longest time between two runs of a playbook.
const MIN_PAUSE: Duration = Duration::from_secs(10);
const MAX_PAUSE: Duration = Duration::from_secs(100);
/// How many pieces of advice a user is expected to follow after a single fault. A case with more faults than this may
/// need one piece for each.
const ADVICE_FOR_ONE_FAULT: usize = 2;

/// A scenario with faults. Its ID, such as `two-nodes/kill@120`, replays it exactly.
#[derive(Clone)]
pub struct Case {
    /// The playbook run that the faults strike.
    pub scenario: &'static Scenario,
    /// The faults, each with the number of the effect at which it strikes.
    pub faults: Vec<Injection>,
    /// Determines keys, and the order of processes that are ready at the same time.
    pub seed: u64,
}

/// What it took to reach the goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Recovery {
    /// The playbook succeeded despite the faults.
    Unaffected,
    /// The playbook had to run again.
    Rerun,
    /// The second run failed, and the next one succeeded after its printed advice had been followed.
    Advice,
}

/// The result of a case.
pub struct Report {
    /// What it took to reach the goal. It is meaningless if there are violations.
    pub recovery: Recovery,
    /// The invariants that were broken. A case passes if there are none.
    pub violations: Vec<String>,
    /// Everything that happened, one line per event.
    pub trace: Vec<String>,
    /// The effects of the first run.
    pub effects: Vec<Effect>,
}

impl Case {
    /// Derives a case with two or three faults from a seed.
    pub fn from_seed(seed: u64) -> Self {
        let mut random = Random(seed);
        let scenario = &SCENARIOS[random.below(SCENARIOS.len())];
        let mut effect = random.below(scenario.effects().len());
        let faults = (0..2 + random.below(2)).map(|_| {
            let fault = (Fault::ALL[random.below(Fault::ALL.len())].0, effect);
            effect += 1 + random.below(150);
            fault
        });
        Self { scenario, faults: faults.collect(), seed }
    }

    /// Runs the case.
    pub fn run(&self) -> Report {
        self.run_and_keep_world().0
    }

    fn start(&self) -> Simulation {
        let mut world = self.scenario.starting_state();
        (world.injections, world.random.0) = (self.faults.clone(), world.random.0 ^ self.seed);
        let simulation = Simulation::start(world);
        (self.scenario.begin)(&simulation);
        simulation
    }

    /// Runs the playbook once, and checks that ansible-core makes the same calls when it gets the same results.
    pub fn compare_with_ansible(&self) -> anyhow::Result<()> {
        let mut controller = Controller(self.start());
        let play = Play { files: controller.0.world().controller_files.clone(), ..self.scenario.play() };
        let mut recorder = Recorder::new(&mut controller);
        let outcome = interpreter::run(&play, &mut recorder);
        let transcript = recorder.into_transcript();
        end(&controller.0);
        interpreter::compare_with_ansible(&play, &transcript, &outcome?)
    }

    pub(crate) fn run_and_keep_world(&self) -> (Report, World) {
        let (simulation, play) = (self.start(), self.scenario.play());
        let guests = simulation.world().guests();
        let outcome = run_playbook(&simulation, &play);
        let effects = simulation.world().effects.clone();
        let mut recovery = Recovery::Unaffected;
        if self.scenario.is_repeated || self.faults.is_empty() {
            recovery = self.reach_goal(&simulation, self.scenario, outcome, &guests);
        } else {
            clear_faults(&simulation);
        }
        if let Some(sequel) =
            self.scenario.sequel.and_then(Scenario::named).filter(|_| !self.faults.is_empty())
        {
            (sequel.begin)(&simulation);
            let outcome = run_playbook(&simulation, &sequel.play());
            recovery = recovery.max(self.reach_goal(&simulation, sequel, outcome, &guests));
        }
        let mut world = end(&simulation);
        let (violations, trace) = (std::mem::take(&mut world.violations), std::mem::take(&mut world.trace));
        (Report { recovery, violations, trace, effects }, world)
    }

    /// Recovers from the first run of a scenario's playbook, and checks the scenario's goal.
    fn reach_goal(
        &self,
        simulation: &Simulation,
        scenario: &Scenario,
        mut outcome: Outcome,
        guests: &Guests,
    ) -> Recovery {
        let (mut recovery, mut advice_count) = (Recovery::Unaffected, 0);
        let max_advice = ADVICE_FOR_ONE_FAULT.max(self.faults.len());
        loop {
            // A fault that has not struck yet may strike during the next run.
            let was_disturbed = clear_faults(simulation);
            simulation.world().check_guests_survive(guests);
            if is_success(&outcome) && !was_disturbed {
                break;
            }
            if !was_disturbed {
                if advice_count == max_advice || !advice::follow(simulation, scenario, &messages(&outcome)) {
                    simulation.world().violate(format!("the playbook still fails: {}", messages(&outcome)));
                    break;
                }
                // Advice that a further fault has interrupted must be followed again.
                advice_count += usize::from(!simulation.world().has_new_fault);
                recovery = Recovery::Advice;
            } else if !is_success(&outcome) || scenario.goal_problem(&simulation.world()).is_some() {
                recovery = recovery.max(Recovery::Rerun);
            }
            // No playbook can run on a cluster that has powered itself off, so the goal alone decides.
            if simulation.world().is_shut_down() {
                outcome = Outcome::default();
                break;
            }
            outcome = run_playbook(simulation, &scenario.play());
        }
        if is_success(&outcome) {
            let mut world = simulation.world();
            // Nodes that are about to be restored have no guests yet.
            let lost = (!guests.is_empty() && world.guests() != *guests)
                .then(|| "the guests' configurations have changed".to_owned());
            // A shutdown aborts a start that is in progress, which the next boot then finishes.
            let leftover = world.leftover().filter(|_| !world.is_shut_down());
            for problem in [scenario.goal_problem(&world), lost, leftover].into_iter().flatten() {
                world.violate(format!("the playbook succeeded, but {problem}"));
            }
        }
        if simulation.world().violations.is_empty() && !simulation.world().is_shut_down() {
            check_idempotence(simulation, &scenario.play());
        }
        recovery
    }
}

/// Runs a playbook that has reached its goal once more. It must neither change anything nor report a change.
fn check_idempotence(simulation: &Simulation, play: &Play) {
    let configurations =
        |world: &World| (0..world.nodes.len()).map(|node| world.configuration(node)).collect::<Vec<_>>();
    simulation.world().injections.clear();
    let before = configurations(&simulation.world());
    let outcome = run_playbook(simulation, play);
    let mut world = simulation.world();
    let after = configurations(&world);
    let files = after.iter().zip(&before).flat_map(|(after, before)| after.changes_since(before));
    let changes: Vec<_> = files.chain(outcome.changed_tasks.iter().map(String::as_str)).collect();
    if !is_success(&outcome) {
        world.violate(format!("a further run fails: {}", messages(&outcome)));
    } else if !changes.is_empty() {
        world.violate(format!("a further run makes changes: {}", changes.join(", ")));
    }
}

pub fn is_success(outcome: &Outcome) -> bool {
    outcome.failures.is_empty() && !outcome.is_interrupted
}

fn messages(outcome: &Outcome) -> String {
    let lines = outcome
        .failures
        .iter()
        .map(|failure| format!("[{}] {}: {}", failure.host, failure.task, failure.message));
    lines.collect::<Vec<_>>().join("\n")
}

/// Runs a playbook with the files that earlier runs have left on the controller.
pub fn run_playbook(simulation: &Simulation, play: &Play) -> Outcome {
    simulation.world().trace.push(format!("PLAYBOOK {}", play.playbook));
    let play = &Play { files: simulation.world().controller_files.clone(), ..play.clone() };
    let outcome = interpreter::run(play, &mut Controller(simulation.clone())).unwrap_or_else(|error| {
        simulation.world().violate(format!("{error:#}"));
        Outcome { is_interrupted: true, ..Outcome::default() }
    });
    simulation.world().controller_files.clone_from(&outcome.files);
    let result =
        if is_success(&outcome) { "succeeds".to_owned() } else { format!("fails: {}", messages(&outcome)) };
    simulation.world().trace.push(format!("PLAYBOOK {} {result}", play.playbook));
    outcome
}

/// Ends all faults, boots the nodes that have lost power, and lets the cluster settle. Returns whether a fault has
/// struck since the last call.
fn clear_faults(simulation: &Simulation) -> bool {
    let mut was_disturbed = false;
    loop {
        was_disturbed |= std::mem::take(&mut simulation.world().has_new_fault);
        simulation.world().clear_faults();
        power::restore(simulation);
        settle(simulation);
        if !simulation.world().has_new_fault {
            return was_disturbed;
        }
    }
}

/// Waits as long as a user would before running a playbook again.
pub fn settle(simulation: &Simulation) {
    simulation.wait_for(MIN_PAUSE, |_| false);
    simulation.wait_for(MAX_PAUSE - MIN_PAUSE, |world| world.processes.is_empty());
}

/// Ends the remaining processes, and returns the world.
pub fn end(simulation: &Simulation) -> World {
    simulation.world().processes.clear();
    while !simulation.wait_for(MAX_PAUSE, |world| world.scheduler.thread_count() == 1) {}
    std::mem::take(&mut simulation.world())
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.scenario.name)?;
        self.faults.iter().try_for_each(|(fault, effect)| write!(f, "/{}@{effect}", fault.name()))?;
        if self.seed == 0 { Ok(()) } else { write!(f, "/seed={}", self.seed) }
    }
}

impl FromStr for Case {
    type Err = anyhow::Error;

    fn from_str(id: &str) -> anyhow::Result<Self> {
        let mut parts = id.split('/');
        let scenario =
            parts.next().and_then(Scenario::named).with_context(|| format!("{id:?} names no scenario"))?;
        let mut case = Self { scenario, faults: Vec::new(), seed: 0 };
        for part in parts {
            if let Some(seed) = part.strip_prefix("seed=") {
                case.seed = seed.parse()?;
                continue;
            }
            let (name, effect) =
                part.split_once('@').with_context(|| format!("{part:?} is not of the form FAULT@EFFECT"))?;
            let (fault, _) = Fault::ALL
                .into_iter()
                .find(|(_, known)| *known == name)
                .with_context(|| format!("there is no fault {name:?}"))?;
            case.faults.push((fault, effect.parse()?));
        }
        Ok(case)
    }
}
