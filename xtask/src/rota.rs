//! The rota: which tests the README's command leaves out, what each covers, and in which slice it has its turn. Reads
//! `xtask/rota.txt`; knows nothing of how a test is run.

use anyhow::{Context, Result, bail, ensure};

/// Seconds of tests in a slice, and of those that a change gets.
pub const BUDGET: u64 = 8 * 60;
/// A test that takes longer fits into no run of CI: it waits for the whole rota.
pub const LONGEST: u64 = 2 * BUDGET;

/// A test on the rota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// A layer, a scenario, or `faults-` and a row of the fault matrix.
    pub name: &'static str,
    /// What it takes.
    pub seconds: u64,
    /// The test before it in its group, whose cluster it may go on with.
    pub follows: Option<&'static str>,
}

/// Tests that cover the same paths.
#[derive(Debug, Default)]
struct Group {
    covers: Vec<&'static str>,
    entries: Vec<Entry>,
}

/// All groups.
#[derive(Debug)]
pub struct Rota(Vec<Group>);

impl Rota {
    /// The project's.
    pub fn read() -> Result<Rota> {
        Rota::parse(include_str!("../rota.txt")).context("xtask/rota.txt")
    }

    fn parse(text: &'static str) -> Result<Rota> {
        let mut rota = Rota(Vec::new());
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                [] => {}
                ["covers", ref paths @ ..] => {
                    match rota.0.last_mut().filter(|group| group.entries.is_empty()) {
                        Some(group) => group.covers.extend(paths),
                        None => rota.0.push(Group { covers: paths.to_vec(), entries: Vec::new() }),
                    }
                }
                [name, seconds] => {
                    ensure!(rota.find(name).is_none(), "{name} has two lines");
                    let seconds = seconds
                        .trim_end_matches('?')
                        .parse()
                        .with_context(|| format!("the seconds of {name}"))?;
                    let group = rota.0.last_mut().with_context(|| format!("{name} covers nothing"))?;
                    let follows = group.entries.last().map(|entry| entry.name);
                    group.entries.push(Entry { name, seconds, follows });
                }
                _ => bail!("{line:?} is neither `covers PATH…` nor `NAME SECONDS`"),
            }
        }
        Ok(rota)
    }

    /// Every test, in the order of the file.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        self.0.iter().flat_map(|group| &group.entries).copied()
    }

    /// The test of this name.
    pub fn find(&self, name: &str) -> Option<Entry> {
        self.entries().find(|entry| entry.name == name)
    }

    /// How the covered paths begin.
    pub fn covered(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().flat_map(|group| &group.covers).copied()
    }

    /// Each test is in the first slice that has room for it. Those that CI can't fit come last.
    pub fn slices(&self) -> Vec<Vec<Entry>> {
        let mut slices: Vec<Vec<Entry>> = Vec::new();
        for entry in self.entries() {
            match slices.iter_mut().find(|slice| seconds(slice) + entry.seconds <= BUDGET) {
                Some(slice) => slice.push(entry),
                None => slices.push(vec![entry]),
            }
        }
        slices.sort_by_key(|slice| seconds(slice) > LONGEST);
        slices
    }

    /// The slice of the run of CI with this number, and its own number from 1 on.
    pub fn slice_of_run(&self, run: usize) -> (usize, Vec<Entry>) {
        let mut slices = self.slices();
        slices.retain(|slice| seconds(slice) <= LONGEST);
        let index = run % slices.len().max(1);
        (index + 1, slices.into_iter().nth(index).unwrap_or_default())
    }

    /// The tests that cover changed paths: those that fit the budget, and the others. Each group gets one before any gets two, the
    /// group with most changes first.
    pub fn covering(&self, changed: &[String], but: &[Entry]) -> (Vec<Entry>, Vec<Entry>) {
        let changes = |group: &Group| {
            changed.iter().filter(|path| group.covers.iter().any(|start| path.starts_with(start))).count()
        };
        let mut groups: Vec<&Group> = self.0.iter().filter(|group| changes(group) > 0).collect();
        groups.sort_by_key(|group| std::cmp::Reverse(changes(group)));
        let mut wanted: Vec<(usize, Entry)> =
            groups.iter().flat_map(|group| group.entries.iter().copied().enumerate()).collect();
        wanted.sort_by_key(|(place, _)| *place);
        let (mut taken, mut left) = (Vec::new(), Vec::new());
        for (_, entry) in wanted.into_iter().filter(|(_, entry)| !but.contains(entry)) {
            if seconds(&taken) + entry.seconds <= BUDGET { &mut taken } else { &mut left }.push(entry);
        }
        (self.entries().filter(|entry| taken.contains(entry)).collect(), left)
    }
}

/// What these tests take together.
pub fn seconds(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry.seconds).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::project::Project;
    use crate::tree;

    const SMALL: &str = "# Two groups\ncovers a/\ncovers b/one\na1 200\na2 200\na3 50?\nendless 2000\n\ncovers c\nc1 200\nlong 600\n";

    fn names(entries: &[Entry]) -> Vec<&str> {
        entries.iter().map(|entry| entry.name).collect()
    }

    #[test]
    fn slices_are_filled_to_their_budget_and_each_run_has_the_next() {
        let rota = Rota::parse(SMALL).unwrap();
        let slices = rota.slices();
        let slices: Vec<Vec<&str>> = slices.iter().map(|slice| names(slice)).collect();
        assert_eq!(slices, [vec!["a1", "a2", "a3"], vec!["c1"], vec!["long"], vec!["endless"]]);
        let turns: Vec<usize> = (2..7).map(|run| rota.slice_of_run(run).0).collect();
        assert_eq!(turns, [3, 1, 2, 3, 1]);
    }

    #[test]
    fn a_change_gets_a_test_of_each_group_before_a_second_of_one() {
        let rota = Rota::parse(SMALL).unwrap();
        let changed = ["b/one.rs".to_owned(), "c/x".to_owned(), "b/two.rs".to_owned()];
        let (taken, left) = rota.covering(&changed, &[]);
        assert_eq!((names(&taken), names(&left)), (vec!["a1", "a3", "c1"], vec!["a2", "long", "endless"]));
        let (taken, _) = rota.covering(&changed, &[rota.find("c1").unwrap()]);
        assert_eq!(names(&taken), ["a1", "a2", "a3"]);
        assert_eq!(rota.covering(&changed[2..], &[]), (vec![], vec![]));
    }

    #[test]
    fn a_wrong_line_is_named() {
        for (text, words) in [
            ("a 1", "a covers nothing"),
            ("covers x\na 1\na 2", "a has two lines"),
            ("covers x\na soon", "the seconds of a"),
            ("covers x\na", "is neither"),
        ] {
            assert!(Rota::parse(text).unwrap_err().to_string().contains(words), "{text}");
        }
    }

    #[test]
    fn what_is_covered_exists_and_all_of_the_product_is_covered() {
        let (rota, project) = (Rota::read().unwrap(), Project::locate().unwrap());
        let below = |folders: &[&str]| -> Vec<String> {
            let files = folders.iter().flat_map(|folder| tree::list(&project.path(folder)).unwrap());
            files.map(|file| file.strip_prefix(project.root()).unwrap().display().to_string()).collect()
        };
        let product = below(&["collection", "modules", "playbooks", "molecule", "lab/proof/src/acceptance"]);
        let all = [product.clone(), below(&["lab", "xtask", "docs"])].concat();
        let is_there =
            |start: &str| project.path(start).exists() || all.iter().any(|path| path.starts_with(start));
        assert_eq!(Vec::from_iter(rota.covered().filter(|start| !is_there(start))), [""; 0]);
        // What serves unit tests alone, or every test.
        let common = [
            "/fake/",
            "/Cargo.toml",
            "/lib.rs",
            "/modules/mod.rs",
            "/tests/",
            "/clippy.toml",
            "/scene.rs",
            "/play.rs",
            "acceptance/playbooks",
        ];
        let bare = product.iter().filter(|path| {
            !common.iter().any(|part| path.contains(part))
                && !rota.covered().any(|start| path.starts_with(start))
        });
        assert_eq!(Vec::from_iter(bare), [""; 0]);
    }
}
