//! Periodically prints which tests are running, with the last line of each test's log.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::counts;
use crate::duration::format_duration;

const REPORT_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum number of characters shown from a log line.
const WIDTH: usize = 40;

/// The running tests and their log files.
#[derive(Default)]
pub struct Progress(Mutex<BTreeMap<String, PathBuf>>);

/// A guard that keeps a test in the progress output until it is dropped.
pub struct ProgressGuard<'a>(&'a Progress, &'a str);

impl Progress {
    /// Prints the progress periodically while `work` runs.
    pub fn show_during<T>(&self, start: Instant, work: impl FnOnce() -> T) -> T {
        let (sender, receiver) = mpsc::channel::<()>();
        thread::scope(|scope| {
            scope.spawn(move || {
                while receiver.recv_timeout(REPORT_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    eprintln!("  after {}: {}", format_duration(start.elapsed()), self.line());
                }
            });
            let _sender = sender;
            work()
        })
    }

    /// Adds a test to the progress output.
    pub fn begin<'a>(&'a self, name: &'a str, log: &Path) -> ProgressGuard<'a> {
        self.running().insert(name.to_owned(), log.to_owned());
        ProgressGuard(self, name)
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<String, PathBuf>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn line(&self) -> String {
        let describe = |(name, log): (&String, &PathBuf)| {
            let log_text = String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned();
            match counts::last_line(&log_text).chars().take(WIDTH).collect::<String>() {
                last_line if last_line.is_empty() => name.clone(),
                last_line => format!("{name} ({last_line})"),
            }
        };
        self.running().iter().map(describe).collect::<Vec<_>>().join(", ")
    }
}

impl Drop for ProgressGuard<'_> {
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
