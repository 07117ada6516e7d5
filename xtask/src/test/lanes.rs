//! The order in which layers run: those on a lab often wait for its nodes, so they run beside the others, which keep
//! the processors busy. Each lane keeps the order of its layers; what a layer needs is waited for, in whichever lane it is.

use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;

use super::Verdict;
use super::choice::Job;
use super::layers::Lane;

/// How layers ended.
pub type Verdicts = Vec<(&'static str, Verdict)>;

/// What the lanes tell each other.
#[derive(Default)]
struct Board {
    verdicts: Mutex<Verdicts>,
    changed: Condvar,
}

/// Plays all jobs. `play` is told the job, the one before it in its lane if that has passed, and which of its needs was lost.
pub fn play(jobs: &[Job], play: impl Fn(&Job, Option<&str>, Option<&str>) -> Verdict + Sync) -> Verdicts {
    let board = Board::default();
    let follow = |lane: Lane| {
        let mut before = None;
        for job in jobs.iter().filter(|job| job.lane == lane) {
            let lost = job.needs.iter().copied().find(|need| board.verdict_of(need) != Verdict::Passed);
            let verdict = play(job, before, lost);
            before = (verdict == Verdict::Passed).then_some(job.name);
            board.settle(job.name, verdict);
        }
    };
    let follow = &follow;
    thread::scope(|threads| {
        for lane in Lane::ALL {
            threads.spawn(move || follow(lane));
        }
    });
    board.verdicts.into_inner().unwrap_or_else(PoisonError::into_inner)
}

impl Board {
    /// Waits until a layer has ended: each has a deadline.
    fn verdict_of(&self, name: &str) -> Verdict {
        let mut verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some((_, verdict)) = verdicts.iter().find(|(settled, _)| *settled == name) {
                return *verdict;
            }
            verdicts = self.changed.wait(verdicts).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn settle(&self, name: &'static str, verdict: Verdict) {
        self.verdicts.lock().unwrap_or_else(PoisonError::into_inner).push((name, verdict));
        self.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    fn job(name: &'static str, lane: Lane, needs: &'static [&'static str]) -> Job {
        Job { name, what: "", needs, lane, deadline: Duration::MAX, follows: None }
    }

    #[test]
    fn the_lab_is_used_beside_the_others() {
        let (began, begun) = mpsc::channel();
        let begun = Mutex::new(begun);
        let verdicts = play(&[job("clippy", Lane::Cargo, &[]), job("lab", Lane::Lab, &[])], |job, _, _| {
            if job.lane.has_lab() {
                began.send(()).unwrap();
                return Verdict::Passed;
            }
            // Ends only when the other has begun.
            match begun.lock().unwrap().recv_timeout(Duration::from_secs(120)) {
                Ok(()) => Verdict::Passed,
                Err(_) => Verdict::Failed,
            }
        });
        assert_eq!(verdicts.iter().find(|(name, _)| *name == "clippy").unwrap().1, Verdict::Passed);
    }

    #[test]
    fn a_lane_waits_for_what_it_needs_of_the_other_and_hears_that_it_was_lost() {
        let jobs = [job("build", Lane::Cargo, &[]), job("fresh", Lane::Lab, &["build"])];
        let verdicts = play(&jobs, |job, _, lost| match (job.name, lost) {
            ("build", None) => Verdict::Failed,
            ("fresh", Some("build")) => Verdict::NotRun,
            _ => Verdict::Passed,
        });
        assert_eq!(verdicts, [("build", Verdict::Failed), ("fresh", Verdict::NotRun)]);
    }

    #[test]
    fn a_job_hears_of_the_one_before_it_only_if_that_has_passed() {
        let heard = Mutex::new(Vec::new());
        play(&["a", "b", "c"].map(|name| job(name, Lane::Lab, &[])), |job, before, _| {
            heard.lock().unwrap().push(before.unwrap_or("-").to_owned());
            if job.name == "a" { Verdict::Passed } else { Verdict::Failed }
        });
        assert_eq!(*heard.lock().unwrap(), ["-", "a", "-"]);
    }
}
