//! Selects the tests of a run from the command line and the list of long tests. It runs nothing, and depends on neither
//! the git history nor the date.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use xtask::long_tests::{self, LongTest};

use super::layers::{LAYERS, Lane, Layer, NODE_PREREQUISITES};

const USAGE: &str = "usage: cargo xtask test [NAME… | --area AREA… | --stale MINUTES | --full | --ci]";
/// The minimum timeout of a test. It exists only to stop a hung test, so that no test fails for being slow.
const MINIMUM_TIMEOUT: Duration = Duration::from_mins(45);
/// The timeout of a long test, as a multiple of its recorded duration.
const TIMEOUT_FACTOR: u64 = 6;

/// One test of a run.
#[derive(Clone, Debug)]
pub struct Job {
    /// A layer or a scenario.
    pub name: String,
    /// What a layer verifies. Empty for other tests, which print their own description.
    pub description: &'static str,
    /// The layers that must pass first.
    pub prerequisites: &'static [&'static str],
    /// The queue that the test runs in.
    pub lane: Lane,
    /// The time after which the test is terminated.
    pub timeout: Duration,
    /// The test whose nodes this test may reuse.
    pub predecessor: Option<String>,
    /// Whether the result is recorded in the list of long tests.
    pub is_long: bool,
}

/// The tests of a run.
#[derive(Debug, Default)]
pub struct Selection {
    /// The tests, in the order in which each lane starts them.
    pub jobs: Vec<Job>,
    /// No further long test is started once the long tests have run for this long.
    pub time_limit: Option<Duration>,
    /// Notes for the user about the selection.
    pub notes: Vec<String>,
}

impl Selection {
    /// Parses the command line. `version` is the project version, which determines which test results are stale.
    pub fn from_args(args: &[String], all_long_tests: &[LongTest], version: &str) -> Result<Selection> {
        let mut selection = Selection::default();
        match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            [] => selection.jobs.extend(LAYERS.iter().filter(|layer| layer.is_default).map(Job::from_layer)),
            ["--full"] => {
                let short_layers =
                    LAYERS.iter().filter(|layer| all_long_tests.iter().all(|test| test.name != layer.name));
                selection.jobs.extend(short_layers.map(Job::from_layer));
                selection.jobs.extend(
                    all_long_tests.iter().filter(|test| !test.is_current(version)).map(Job::from_long_test),
                );
            }
            ["--stale", minutes] => {
                let minutes = minutes.parse::<u32>().ok().filter(|minutes| *minutes > 0);
                let minutes =
                    minutes.with_context(|| format!("--stale requires a number of minutes\n{USAGE}"))?;
                selection.add_stalest(all_long_tests, version, u64::from(minutes) * 60)?;
            }
            ["--area", ref areas @ ..] => selection.add_areas(all_long_tests, areas)?,
            ref names => selection.add_named(all_long_tests, names)?,
        }
        selection.add_prerequisites();
        Ok(selection)
    }

    /// Selects the stalest tests that fit on two labs within `limit` seconds. Tests without nodes run before the labs
    /// start, so their time counts against both labs.
    fn add_stalest(&mut self, all_long_tests: &[LongTest], version: &str, limit: u64) -> Result<()> {
        let mut stalest_first: Vec<&LongTest> = all_long_tests.iter().collect();
        stalest_first.sort_by_key(|test| test.freshness(version));
        let mut loads = [0, 0];
        for test in stalest_first {
            let job = Job::from_long_test(test);
            loads.sort_unstable();
            let new_loads =
                [loads[0] + test.seconds, loads[1] + if job.lane == Lane::Lab { 0 } else { test.seconds }];
            if new_loads.iter().all(|load| *load <= limit) {
                loads = new_loads;
                self.jobs.push(job);
            }
        }
        ensure!(
            !self.jobs.is_empty(),
            "no long test fits within the time limit: pass a larger value to --stale"
        );
        let too_long = all_long_tests.iter().filter(|test| test.seconds > limit && !test.is_current(version));
        if let Some(longest) = too_long.clone().map(|test| test.seconds).max() {
            let (count, minutes) = (too_long.count(), longest.div_ceil(60));
            self.notes.push(format!("stale tests that need more time (up to {minutes} minutes): {count}"));
        }
        self.time_limit = Some(Duration::from_secs(limit));
        Ok(())
    }

    fn add_areas(&mut self, all_long_tests: &[LongTest], areas: &[&str]) -> Result<()> {
        let mut known_areas: Vec<&str> = all_long_tests.iter().map(|test| test.area.as_str()).collect();
        known_areas.dedup();
        ensure!(!areas.is_empty(), "specify an area: {}", known_areas.join(", "));
        if let Some(unknown) = areas.iter().find(|area| !known_areas.contains(area)) {
            bail!("there is no area {unknown:?}; the areas are {}", known_areas.join(", "));
        }
        self.jobs.extend(
            all_long_tests.iter().filter(|test| areas.contains(&test.area.as_str())).map(Job::from_long_test),
        );
        Ok(())
    }

    fn add_named(&mut self, all_long_tests: &[LongTest], names: &[&str]) -> Result<()> {
        for name in names {
            let job = match (all_long_tests.iter().find(|test| test.name == *name), Layer::find(name)) {
                (Some(test), _) => Job::from_long_test(test),
                (None, Some(layer)) => Job::from_layer(layer),
                (None, None) => {
                    let layers = LAYERS.iter().map(|layer| layer.name).collect::<Vec<_>>().join(", ");
                    bail!(
                        "there is no test {name:?}; the tests are {layers}, and those in {}\n{USAGE}",
                        long_tests::FILE
                    )
                }
            };
            if self.jobs.iter().all(|other| other.name != job.name) {
                self.jobs.push(job);
            }
        }
        Ok(())
    }

    /// Puts the layers that the selected tests require at the front of the list, adding any that are missing.
    fn add_prerequisites(&mut self) {
        for layer in LAYERS.iter().rev() {
            if self.jobs.iter().any(|job| job.prerequisites.contains(&layer.name)) {
                self.jobs.retain(|job| job.name != layer.name);
                self.jobs.insert(0, Job::from_layer(layer));
            }
        }
    }
}

impl Job {
    /// Creates a job for a scenario, with the minimum timeout and without recording its result.
    pub fn on_nodes(name: &str) -> Job {
        Job {
            name: name.to_owned(),
            description: "",
            prerequisites: NODE_PREREQUISITES,
            lane: Lane::Lab,
            timeout: MINIMUM_TIMEOUT,
            predecessor: None,
            is_long: false,
        }
    }

    fn from_layer(layer: &Layer) -> Job {
        let &Layer { name, description, prerequisites, lane, .. } = layer;
        Job { description, prerequisites, lane, ..Job::on_nodes(name) }
    }

    fn from_long_test(test: &LongTest) -> Job {
        Job {
            timeout: MINIMUM_TIMEOUT.max(Duration::from_secs(test.seconds.saturating_mul(TIMEOUT_FACTOR))),
            predecessor: test.predecessor.clone(),
            is_long: true,
            ..Layer::find(&test.name).map_or_else(|| Job::on_nodes(&test.name), Job::from_layer)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::project::Project;

    const LONG_TESTS_FILE: &str = "\
[a]
current 100 2.0.0 2030-01-05
older 200 1.0.0 2030-01-02
+ oldest 200 1.0.0 2030-01-01
[b]
endless 4000 never
new 300 never
workflow 100 1.0.0 2030-01-03
";

    fn select(line: &str) -> Result<Selection> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Selection::from_args(&args, &long_tests::parse(LONG_TESTS_FILE)?, "2.0.0")
    }

    fn long_names(line: &str) -> Vec<String> {
        select(line).unwrap().jobs.into_iter().filter(|job| job.is_long).map(|job| job.name).collect()
    }

    #[test]
    fn invalid_arguments_are_refused() {
        for (line, expected) in [
            ("unti", "there is no test \"unti\""),
            ("--area a c", "there is no area \"c\"; the areas are a, b"),
            ("--area", "specify an area: a, b"),
            ("--stale soon", "--stale requires a number of minutes"),
            ("--stale 0", "--stale requires a number of minutes"),
            ("--stale 1", "no long test fits"),
        ] {
            let error = select(line).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn a_named_test_runs_once_after_its_prerequisites() {
        let names = |line| select(line).unwrap().jobs.into_iter().map(|job| job.name).collect::<Vec<_>>();
        assert_eq!(names("new venv new"), ["build", "venv", "image", "new"]);
        assert_eq!(names("fmt"), ["fmt"]);
    }

    #[test]
    fn the_stalest_tests_fill_two_labs() {
        assert_eq!(long_names("--stale 5"), ["new", "oldest", "current"]);
        assert_eq!(long_names("--stale 7"), ["new", "oldest", "older", "current"]);
        assert_eq!(long_names("--stale 9"), ["new", "oldest", "older", "workflow", "current"]);
        assert_eq!(
            select("--stale 5").unwrap().notes,
            ["stale tests that need more time (up to 67 minutes): 1"]
        );
    }

    #[test]
    fn an_area_selects_all_its_tests_and_a_full_run_skips_current_ones() {
        assert_eq!(long_names("--area a"), ["current", "older", "oldest"]);
        assert_eq!(long_names("--full"), ["older", "oldest", "endless", "new", "workflow"]);
    }

    #[test]
    fn every_layer_runs_either_in_ci_or_as_a_long_test() {
        let all_long_tests = long_tests::read(&Project::locate().unwrap()).unwrap();
        let commands =
            include_str!("../../../.ci/run").lines().filter_map(|line| line.strip_prefix("cargo xtask test"));
        let mut in_ci = Vec::new();
        for command in commands {
            let names: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
            assert!(
                names.iter().all(|name| Layer::find(name).is_some()),
                "CI must run a fixed list of layers: {command}"
            );
            in_ci.extend(
                Selection::from_args(&names, &all_long_tests, "")
                    .unwrap()
                    .jobs
                    .into_iter()
                    .map(|job| job.name),
            );
        }
        for layer in LAYERS {
            let is_long = all_long_tests.iter().any(|test| test.name == layer.name);
            assert_ne!(in_ci.iter().any(|name| name == layer.name), is_long, "{}", layer.name);
        }
    }

    #[test]
    fn a_layer_requires_only_earlier_layers_without_nodes() {
        for (index, layer) in LAYERS.iter().enumerate() {
            for prerequisite in layer.prerequisites {
                let is_earlier = LAYERS[..index]
                    .iter()
                    .any(|earlier| earlier.name == *prerequisite && earlier.lane != Lane::Lab);
                assert!(is_earlier, "{} needs {prerequisite}", layer.name);
            }
        }
    }
}
