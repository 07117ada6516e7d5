//! Which tests a run has, and in which lane: from the command line, the rota and the change. Runs nothing.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use xtask::rota::{self, Entry, Rota};

use super::layers::{LAYERS, Lane, Layer, ON_NODES, When};

const USAGE: &str = "usage: cargo xtask test [--ci | --full | --slice NUMBER | NAME…]";
/// Against hangs: no test fails for being slow.
const LEAST_DEADLINE: Duration = Duration::from_secs(45 * 60);
const SLOWER: u32 = 6;
/// Of the tests that a change does not get, so many are named.
const NAMED: usize = 12;

/// One test of a run.
#[derive(Clone, Debug)]
pub struct Job {
    /// A layer, or what `proof` knows.
    pub name: &'static str,
    /// What a layer proves; `proof` says that by itself.
    pub what: &'static str,
    /// Layers that must have passed for it to say anything.
    pub needs: &'static [&'static str],
    /// With which it takes turns.
    pub lane: Lane,
    /// When it is stopped.
    pub deadline: Duration,
    /// The test whose cluster it may go on with.
    pub follows: Option<&'static str>,
}

/// What CI knows of the change.
pub struct Change {
    /// The number of the run.
    pub run: usize,
    /// What has changed, as far as the clone can tell.
    pub paths: Option<Vec<String>>,
}

/// What a run does.
#[derive(Debug, Default)]
pub struct Choice {
    /// Layers run in their long form, and what has passed over these sources is not run again.
    pub is_full: bool,
    /// In the order of running within each lane.
    pub jobs: Vec<Job>,
    /// Why these.
    pub notes: Vec<String>,
}

impl Choice {
    /// Reads the command line; only `--ci` asks for the change.
    pub fn of(args: &[String], rota: &Rota, change: impl FnOnce() -> Result<Change>) -> Result<Choice> {
        let mut choice = Choice::default();
        match Vec::from_iter(args.iter().map(String::as_str))[..] {
            [] => choice.add_layers(&[When::Always]),
            ["--ci"] => {
                choice.add_layers(&[When::Always, When::Ci]);
                choice.add_turn(rota, &change()?);
            }
            ["--full"] => {
                choice.is_full = true;
                choice.add_layers(&[When::Always, When::Ci]);
                choice.share(rota.slices());
            }
            ["--slice", number] => {
                let slices = rota.slices();
                let slice =
                    number.parse::<usize>().ok().and_then(|number| slices.get(number.checked_sub(1)?));
                choice.add(slice.with_context(|| format!("slices are 1 to {}", slices.len()))?, Lane::Lab);
            }
            ref names => choice.add_named(names, rota)?,
        }
        choice.add_needs();
        Ok(choice)
    }

    /// Whether it has this test.
    pub fn has(&self, name: &str) -> bool {
        self.jobs.iter().any(|job| job.name == name)
    }

    fn add_layers(&mut self, when: &[When]) {
        self.jobs.extend(LAYERS.iter().filter(|layer| when.contains(&layer.when)).map(Job::of_layer));
    }

    /// The slice has the second lab. What covers the change has the first, after the playbooks.
    fn add_turn(&mut self, rota: &Rota, change: &Change) {
        let names = |entries: &[Entry]| Vec::from_iter(entries.iter().map(|entry| entry.name)).join(", ");
        let (number, slice) = rota.slice_of_run(change.run);
        self.notes.push(format!("slice {number} of the rota: {}", names(&slice)));
        self.add(&slice, Lane::SecondLab);
        let Some(paths) = &change.paths else {
            self.notes
                .push("this clone has no earlier commit, so no test is chosen for the change".to_owned());
            return;
        };
        let (taken, left) = rota.covering(paths, &slice);
        self.notes.push(match taken.is_empty() {
            true => "no further test for the change".to_owned(),
            false => format!("for the change: {}", names(&taken)),
        });
        if !left.is_empty() {
            let (count, first) = (left.len(), names(&left[..left.len().min(NAMED)]));
            self.notes
                .push(format!("{count} more cover it, and wait for their slices; first of all {first}"));
        }
        self.add(&taken, Lane::Lab);
    }

    fn add_named(&mut self, names: &[&str], rota: &Rota) -> Result<()> {
        let mut chains: Vec<Vec<Entry>> = Vec::new();
        for name in names {
            match (rota.find(name), Layer::named(name)) {
                (Some(entry), _) => match chains.last_mut() {
                    Some(chain)
                        if chain.last().map(|last| last.name) == entry.follows
                            && rota::seconds(chain) < rota::BUDGET =>
                    {
                        chain.push(entry)
                    }
                    _ => chains.push(vec![entry]),
                },
                (None, Some(layer)) => self.jobs.push(Job::of_layer(layer)),
                (None, None) => bail!("no test {name:?}: `cargo xtask rota` lists them\n{USAGE}"),
            }
        }
        self.share(chains);
        Ok(())
    }

    /// Each goes to the lab that has less to do.
    fn share(&mut self, slices: Vec<Vec<Entry>>) {
        let mut labs = [(0, Lane::Lab), (0, Lane::SecondLab)];
        for slice in slices {
            let (seconds, lab) = &mut labs[usize::from(labs[1].0 < labs[0].0)];
            *seconds += rota::seconds(&slice);
            self.add(&slice, *lab);
        }
    }

    fn add(&mut self, entries: &[Entry], lab: Lane) {
        self.jobs.extend(entries.iter().map(|entry| Job::of_entry(entry, lab)));
    }

    /// What a test needs comes before it.
    fn add_needs(&mut self) {
        for layer in LAYERS.iter().rev() {
            if self.jobs.iter().any(|job| job.needs.contains(&layer.name)) {
                self.jobs.retain(|job| job.name != layer.name);
                self.jobs.insert(0, Job::of_layer(layer));
            }
        }
    }
}

impl Job {
    fn of_layer(layer: &Layer) -> Job {
        let &Layer { name, what, needs, lane, .. } = layer;
        Job { name, what, needs, lane, deadline: LEAST_DEADLINE, follows: None }
    }

    fn of_entry(entry: &Entry, lab: Lane) -> Job {
        let &Entry { name, seconds, follows } = entry;
        let deadline = LEAST_DEADLINE.max(Duration::from_secs(seconds) * SLOWER);
        match Layer::named(name).map(Job::of_layer) {
            Some(job) => Job { lane: if job.lane.has_lab() { lab } else { job.lane }, deadline, ..job },
            None => Job { name, what: "", needs: ON_NODES, lane: lab, deadline, follows },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(line: &str, paths: Option<&[&str]>) -> Result<Choice> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let paths = paths.map(|paths| paths.iter().map(|path| (*path).to_owned()).collect());
        Choice::of(&args, &Rota::read()?, || Ok(Change { run: 0, paths }))
    }

    fn names(line: &str) -> Vec<&'static str> {
        choose(line, None).unwrap().jobs.iter().map(|job| job.name).collect()
    }

    #[test]
    fn what_is_unknown_is_refused() {
        assert!(choose("unti", None).unwrap_err().to_string().starts_with("no test \"unti\""));
        assert!(choose("--slice 0", None).unwrap_err().to_string().starts_with("slices are 1 to "));
    }

    #[test]
    fn a_named_test_comes_after_what_it_needs() {
        assert_eq!(names("fresh venv"), ["build", "venv", "image", "fresh"]);
        assert_eq!(names("fmt"), ["fmt"]);
    }

    #[test]
    fn ci_has_the_readmes_tests_the_linters_a_slice_and_what_covers_the_change() {
        let choice = choose("--ci", Some(&["collection/roles/ha/tasks/main.yml"])).unwrap();
        for name in names("").into_iter().chain(["clippy", "lint", "shipped", "ha"]) {
            assert!(choice.has(name), "{name}");
        }
        assert!(!choice.has("ceph") && choice.notes[2].contains("ha-disarm-reset"), "{:?}", choice.notes);
        assert!(choose("--ci", None).unwrap().notes[1].contains("no earlier commit"));
    }

    #[test]
    fn the_full_run_has_each_layer_and_each_test_of_the_rota_once() {
        let (rota, full) = (Rota::read().unwrap(), names("--full"));
        for name in LAYERS.iter().map(|layer| layer.name).chain(rota.entries().map(|entry| entry.name)) {
            assert_eq!(full.iter().filter(|other| **other == name).count(), 1, "{name}");
        }
    }

    #[test]
    fn a_layer_needs_only_layers_before_it() {
        for (index, layer) in LAYERS.iter().enumerate() {
            for need in layer.needs {
                let is_earlier = LAYERS[..index].iter().any(|earlier| earlier.name == *need);
                assert!(is_earlier, "{} needs {need}", layer.name);
            }
        }
    }
}
