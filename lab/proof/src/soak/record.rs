//! Stores the results of the rounds so far in a file, so that they survive an interrupted run. The results belong to
//! one build of the collection.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::counters::NodeCounters;

/// The fraction by which the CPU time of the last rounds may exceed that of the first rounds. It allows for cache
/// eviction by other processes on the host.
const TOLERANCE: f64 = 0.25;
/// The number of rounds that are compared at the start and at the end of a run.
const COMPARED_ROUNDS: usize = 10;

/// The completed and the failed rounds.
#[derive(Default, Deserialize, Serialize)]
pub struct Record {
    /// The checksum of the tested collection.
    #[serde(rename = "tested")]
    checksum: String,
    /// The completed rounds.
    pub rounds: Vec<Round>,
    /// The failed rounds, each with its reason.
    pub failures: Vec<String>,
    #[serde(skip)]
    path: PathBuf,
}

/// The measurements of one round.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Round {
    pub number: usize,
    /// The machine IDs of the nodes that the round ran on.
    #[serde(rename = "nodes")]
    pub machine_ids: String,
    /// The elapsed time.
    pub seconds: f64,
    /// The CPU time of the nodes and the controller.
    #[serde(rename = "process_seconds")]
    pub cpu_seconds: f64,
    /// The host's load average.
    pub load_before: f64,
    pub load_after: f64,
    /// The elapsed time of each play.
    pub plays: Vec<(String, f64)>,
    /// The counters while the nodes were clustered.
    #[serde(rename = "together")]
    pub clustered: NodeCounters,
    /// The counters after the nodes were reset.
    #[serde(rename = "apart")]
    pub standalone: NodeCounters,
    /// The counters that exceeded the baseline.
    pub leaks: Vec<String>,
}

impl Round {
    /// Summarises the round on one line.
    pub fn summary(&self) -> String {
        let plays: Vec<String> =
            self.plays.iter().map(|(label, seconds)| format!("{label} {seconds:.1}")).collect();
        let leaks = if self.leaks.is_empty() { "no leaks".to_owned() } else { self.leaks.join("; ") };
        format!(
            "{:.1} s, {:.1} s of CPU time, load {:.1} to {:.1} ({}): {leaks}",
            self.seconds,
            self.cpu_seconds,
            self.load_before,
            self.load_after,
            plays.join(", ")
        )
    }
}

/// A comparison of the first and the last rounds.
pub struct Comparison {
    /// The number of rounds in each of the two samples.
    pub count: usize,
    /// The median CPU time of the first and of the last rounds.
    pub cpu_seconds: [f64; 2],
}

impl Comparison {
    /// Returns the increase in CPU time from the first to the last rounds, as a fraction.
    pub fn drift(&self) -> f64 {
        self.cpu_seconds[1] / self.cpu_seconds[0] - 1.0
    }
}

impl Record {
    /// Opens the record for the build with the given checksum. Stored rounds are discarded if they belong to another
    /// build or if `should_restart` is set.
    pub fn open(path: PathBuf, checksum: &str, should_restart: bool) -> Result<Record> {
        let stored =
            fs::read_to_string(&path).ok().and_then(|text| serde_json::from_str::<Record>(&text).ok());
        let stored = stored.filter(|stored| stored.checksum == checksum && !should_restart);
        let record = stored.unwrap_or(Record { checksum: checksum.to_owned(), ..Record::default() });
        Ok(Record { path, ..record })
    }

    /// Adds a completed round and saves the record.
    pub fn add(&mut self, round: Round) -> Result<()> {
        self.rounds.push(round);
        self.save()
    }

    /// Adds a failed round and saves the record.
    pub fn fail(&mut self, number: usize, reason: &str) -> Result<()> {
        self.failures.push(format!("round {number} failed: {reason}"));
        self.save()
    }

    fn save(&self) -> Result<()> {
        let temporary = self.path.with_extension("new");
        fs::write(&temporary, serde_json::to_vec(self)?)?;
        fs::rename(&temporary, &self.path).with_context(|| format!("cannot write {}", self.path.display()))
    }

    /// Returns all leaks, each with the round in which it was seen.
    pub fn leaks(&self) -> Vec<String> {
        let leaks = self
            .rounds
            .iter()
            .flat_map(|round| round.leaks.iter().map(move |leak| format!("round {}: {leak}", round.number)));
        leaks.collect()
    }

    /// Compares the first ten rounds with the last ten, or the two halves of a shorter run.
    pub fn comparison(&self) -> Option<Comparison> {
        let count = COMPARED_ROUNDS.min(self.rounds.len() / 2);
        let samples = [self.rounds.get(..count)?, &self.rounds[self.rounds.len() - count..]];
        let cpu_seconds =
            samples.map(|rounds| median(rounds.iter().map(|round| round.cpu_seconds).collect()));
        (count > 0).then_some(Comparison { count, cpu_seconds })
    }

    /// Returns all problems found: failed rounds, leaks, and growing CPU time.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = [self.failures.clone(), self.leaks()].concat();
        if let Some(comparison) = self
            .comparison()
            .filter(|comparison| comparison.count == COMPARED_ROUNDS && comparison.drift() > TOLERANCE)
        {
            problems.push(format!(
                "the last {COMPARED_ROUNDS} rounds used {:.0} % more CPU time than the first ones: {:.1} s compared with {:.1} s",
                comparison.drift() * 100.0,
                comparison.cpu_seconds[1],
                comparison.cpu_seconds[0]
            ));
        }
        problems
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
fn example(costs: impl IntoIterator<Item = f64>) -> Record {
    let round = |(index, cost)| Round {
        number: index + 1,
        machine_ids: "a b c".to_owned(),
        seconds: 2.0 * cost,
        cpu_seconds: cost,
        ..Round::default()
    };
    Record { rounds: costs.into_iter().enumerate().map(round).collect(), ..Record::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_run_resumes_only_with_the_same_build() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("record.json");
        let mut record = Record::open(path.clone(), "one", false).unwrap();
        record.add(Round { number: 1, ..Round::default() }).unwrap();
        let count = |checksum, should_restart| {
            Record::open(path.clone(), checksum, should_restart).unwrap().rounds.len()
        };
        assert_eq!((count("one", false), count("two", false), count("one", true)), (1, 0, 0));
        fs::write(&path, "half a rec").unwrap();
        assert_eq!(count("one", false), 0);
    }

    #[test]
    fn growing_cpu_time_is_a_problem() {
        let slower =
            |fraction: f64| (0..50).map(move |round| 10.0 * (1.0 + fraction * f64::from(round) / 40.0));
        assert!(example(slower(0.2)).problems().is_empty());
        let problems = example(slower(0.4)).problems();
        assert!(problems[0].contains("more CPU time"), "{problems:?}");
        // A single slow round is not a drift.
        let single_outlier = (0..50).map(|round| if round == 48 { 90.0 } else { 10.0 });
        assert!(example(single_outlier).problems().is_empty());
        // There are too few rounds to detect a drift.
        assert!(example([1.0, 1.0, 9.0, 9.0]).problems().is_empty());
    }

    #[test]
    fn leaks_and_failures_are_problems() {
        let mut record = example([1.0, 1.0]);
        record.rounds[1].leaks.push("after the reset: pve1: files /tmp: 4, baseline 3".to_owned());
        record.failures.push("round 3 failed: x".to_owned());
        let problems = ["round 3 failed: x", "round 2: after the reset: pve1: files /tmp: 4, baseline 3"];
        assert_eq!(record.problems(), problems);
    }
}
