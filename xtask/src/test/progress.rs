//! Says now and then which tests are running, and what each has printed last.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::tally;
use crate::duration::clock;

const EVERY: Duration = Duration::from_secs(30);
/// Characters of a log's line that are shown.
const WIDTH: usize = 40;

/// The logs of the tests that are running.
#[derive(Default)]
pub struct Progress(Mutex<BTreeMap<String, PathBuf>>);

/// A test is shown until this is dropped.
pub struct Shown<'a>(&'a Progress, &'a str);

impl Progress {
    /// Shows the tests while this work lasts.
    pub fn show_during<T>(&self, start: Instant, work: impl FnOnce() -> T) -> T {
        let (working, done) = mpsc::channel::<()>();
        thread::scope(|threads| {
            threads.spawn(move || {
                while done.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                    eprintln!("  after {}: {}", clock(start.elapsed()), self.line());
                }
            });
            let _working = working;
            work()
        })
    }

    /// A test has begun.
    pub fn begin<'a>(&'a self, name: &'a str, log: &Path) -> Shown<'a> {
        self.running().insert(name.to_owned(), log.to_owned());
        Shown(self, name)
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<String, PathBuf>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn line(&self) -> String {
        let one = |(name, log): (&String, &PathBuf)| {
            let printed = String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned();
            match tally::last_line(&printed).chars().take(WIDTH).collect::<String>() {
                last if last.is_empty() => name.clone(),
                last => format!("{name} ({last})"),
            }
        };
        Vec::from_iter(self.running().iter().map(one)).join(", ")
    }
}

impl Drop for Shown<'_> {
    fn drop(&mut self) {
        self.0.running().remove(self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_is_shown_with_its_last_line_until_it_ends() {
        let (dir, progress) = (tempfile::tempdir().unwrap(), Progress::default());
        fs::write(dir.path().join("build"), "$ cargo build\n   Compiling pve\n").unwrap();
        let build = progress.begin("build", &dir.path().join("build"));
        let _venv = progress.begin("venv", &dir.path().join("venv"));
        assert_eq!(progress.line(), "build (Compiling pve), venv");
        drop(build);
        assert_eq!(progress.show_during(Instant::now(), || progress.line()), "venv");
    }
}
