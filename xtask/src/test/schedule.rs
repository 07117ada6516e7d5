//! Schedules the tests. Compilation and other tools run first, in two parallel lanes. The tests on nodes start only
//! afterwards, on two labs, because a running compiler leaves the nodes so little CPU time that corosync loses members.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use super::layers::Lane;
use super::selection::Job;
use super::verdict::{Verdict, Verdicts};

/// One of the two labs of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lab {
    /// The lab that `SDDC_PVE_LAB` selects.
    First,
    /// The lab with the next lower number.
    Second,
}

/// Both labs.
pub const LABS: [Lab; 2] = [Lab::First, Lab::Second];

/// Where a test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// On this machine, without nodes.
    Local,
    /// In a lab whose nodes are removed first.
    NewNodes(Lab),
    /// In a lab, on the nodes left by the previous test.
    SameNodes(Lab),
    /// On new nodes, after a first attempt has failed.
    Retry(Lab),
}

/// Runs individual tests on behalf of the scheduler.
pub trait Runner: Sync {
    /// Runs a test once.
    fn run(&self, job: &Job, placement: Placement) -> Verdict;
    /// Receives the final verdict of a test. `failed_prerequisite` is the prerequisite that did not pass, if any.
    fn finish(&self, job: &Job, verdict: Verdict, failed_prerequisite: Option<&str>);
}

/// Runs all jobs, and returns their verdicts in order of completion.
pub fn run(jobs: &[Job], runner: &impl Runner) -> Verdicts {
    let store = &VerdictStore::default();
    let in_lane = |lane| jobs.iter().filter(move |job| job.lane == lane);
    thread::scope(|scope| {
        for lane in [Lane::Cargo, Lane::Tools] {
            scope.spawn(move || {
                for job in in_lane(lane) {
                    store.run_when_ready(job, runner, || runner.run(job, Placement::Local));
                }
            });
        }
    });
    let queue = &Mutex::new(chains(in_lane(Lane::Lab)));
    let next_chain = || queue.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    thread::scope(|scope| {
        for lab in LABS {
            scope.spawn(move || {
                while let Some(chain) = next_chain() {
                    run_chain(&chain, lab, store, runner);
                }
            });
        }
    });
    store.verdicts().clone()
}

/// Groups the jobs that reuse each other's nodes.
fn chains<'a>(jobs: impl Iterator<Item = &'a Job>) -> VecDeque<Vec<&'a Job>> {
    let mut chains: VecDeque<Vec<&Job>> = VecDeque::new();
    for job in jobs {
        match chains.iter_mut().find(|chain| chain.last().map(|last| &last.name) == job.predecessor.as_ref())
        {
            Some(chain) => chain.push(job),
            None => chains.push_back(vec![job]),
        }
    }
    chains
}

/// Runs jobs sequentially in one lab. A job that fails is retried once on new nodes.
fn run_chain(chain: &[&Job], lab: Lab, store: &VerdictStore, runner: &impl Runner) {
    let mut placement = Placement::NewNodes(lab);
    for job in chain {
        let verdict = store.run_when_ready(job, runner, || match runner.run(job, placement) {
            Verdict::Failed => match runner.run(job, Placement::Retry(lab)) {
                Verdict::Passed(_) => Verdict::Flaky,
                _ => Verdict::Failed,
            },
            verdict => verdict,
        });
        placement = if verdict.is_pass() { Placement::SameNodes(lab) } else { Placement::NewNodes(lab) };
    }
}

/// The verdicts so far, shared by all lanes.
#[derive(Default)]
struct VerdictStore {
    verdicts: Mutex<Verdicts>,
    changed: Condvar,
}

impl VerdictStore {
    /// Waits for the job's prerequisites, runs the job if they passed, and publishes the verdict.
    fn run_when_ready(&self, job: &Job, runner: &impl Runner, run: impl FnOnce() -> Verdict) -> Verdict {
        let failed_prerequisite =
            job.prerequisites.iter().copied().find(|prerequisite| !self.wait_for(prerequisite).is_pass());
        let verdict = if failed_prerequisite.is_some() { Verdict::NotRun } else { run() };
        runner.finish(job, verdict, failed_prerequisite);
        self.verdicts().push((job.name.clone(), verdict));
        self.changed.notify_all();
        verdict
    }

    /// Waits for the verdict of a test. No deadline is needed, because every test has a timeout.
    fn wait_for(&self, name: &str) -> Verdict {
        let mut verdicts = self.verdicts();
        loop {
            if let Some((_, verdict)) = verdicts.iter().find(|(finished_name, _)| finished_name == name) {
                return *verdict;
            }
            verdicts = self.changed.wait(verdicts).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn verdicts(&self) -> MutexGuard<'_, Verdicts> {
        self.verdicts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    const PASSED: Verdict = Verdict::Passed(Duration::ZERO);

    impl<F: Fn(&str, Placement) -> Verdict + Sync> Runner for F {
        fn run(&self, job: &Job, placement: Placement) -> Verdict {
            self(&job.name, placement)
        }

        fn finish(&self, _: &Job, _: Verdict, _: Option<&str>) {}
    }

    fn job(name: &str, lane: Lane) -> Job {
        Job { lane, prerequisites: &[], ..Job::on_nodes(name) }
    }

    fn as_pairs(verdicts: &Verdicts) -> Vec<(&str, Verdict)> {
        verdicts.iter().map(|(name, verdict)| (name.as_str(), *verdict)).collect()
    }

    #[test]
    fn the_labs_start_after_the_compilers_and_tools() {
        let mut jobs = vec![job("scenario", Lane::Lab)];
        jobs.extend((0..200).map(|n| job(&n.to_string(), [Lane::Cargo, Lane::Tools][n % 2])));
        let verdicts = run(&jobs, &|_: &str, _| PASSED);
        assert_eq!(as_pairs(&verdicts)[200..], [("scenario", PASSED)]);
    }

    #[test]
    fn two_labs_run_concurrently() {
        let (sender, receiver) = mpsc::channel();
        let receiver = Mutex::new(receiver);
        let verdicts = run(&[job("a", Lane::Lab), job("b", Lane::Lab)], &|name: &str, placement| {
            if name == "b" {
                sender.send(placement).unwrap();
            } else {
                assert_ne!(
                    receiver.lock().unwrap().recv_timeout(Duration::from_mins(10)).unwrap(),
                    placement
                );
            }
            PASSED
        });
        assert_eq!(verdicts.len(), 2);
    }

    #[test]
    fn a_test_is_not_run_when_a_prerequisite_has_failed() {
        let dependent = |name, lane| Job { prerequisites: &["build"], ..job(name, lane) };
        let jobs =
            [job("build", Lane::Cargo), dependent("lint", Lane::Tools), dependent("scenario", Lane::Lab)];
        let verdicts = run(&jobs, &|name: &str, placement| {
            assert_eq!((name, placement), ("build", Placement::Local));
            Verdict::Failed
        });
        assert_eq!(
            as_pairs(&verdicts),
            [("build", Verdict::Failed), ("lint", Verdict::NotRun), ("scenario", Verdict::NotRun)]
        );
    }

    #[test]
    fn a_failed_scenario_is_retried_once_and_nodes_are_reused_only_after_a_pass() {
        let names = ["good", "flaky", "broken", "last"];
        let mut jobs = names.map(|name| job(name, Lane::Lab));
        for index in 1..jobs.len() {
            jobs[index].predecessor = Some(names[index - 1].to_owned());
        }
        let attempts = Mutex::new(Vec::new());
        let verdicts = run(&jobs, &|name: &str, placement| {
            attempts
                .lock()
                .unwrap()
                .push(format!("{name} {}", format!("{placement:?}").split('(').next().unwrap()));
            match (name, placement) {
                ("broken", _) | ("flaky", Placement::SameNodes(_)) => Verdict::Failed,
                _ => PASSED,
            }
        });
        assert_eq!(
            attempts.into_inner().unwrap().join(", "),
            "good NewNodes, flaky SameNodes, flaky Retry, broken NewNodes, broken Retry, last NewNodes"
        );
        assert_eq!(
            as_pairs(&verdicts),
            [("good", PASSED), ("flaky", Verdict::Flaky), ("broken", Verdict::Failed), ("last", PASSED)]
        );
    }
}
