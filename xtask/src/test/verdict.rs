//! The outcome of a test, and the summary of a run.

use std::time::Duration;

use xtask::long_tests::{LongTest, Pass, Problem};

/// The outcome of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The test passed on the first attempt, and took this long.
    Passed(Duration),
    /// The test failed, but passed when it was retried on new nodes.
    Flaky,
    /// The test failed on every attempt.
    Failed,
    /// The test cannot run on this host or in this clone, a prerequisite failed, or the time limit was reached.
    NotRun,
}

/// Names of tests with their verdicts.
pub type Verdicts = Vec<(String, Verdict)>;

impl Verdict {
    /// Returns whether the test passed on the first attempt.
    pub fn is_pass(self) -> bool {
        matches!(self, Verdict::Passed(_))
    }

    /// Returns the label that is printed for this verdict.
    pub fn label(self) -> &'static str {
        match self {
            Verdict::Passed(_) => "passed",
            Verdict::Flaky => "flaky",
            Verdict::Failed => "failed",
            Verdict::NotRun => "not run",
        }
    }

    /// Updates the record of a long test. `pass` is the version and date to record if the test passed.
    pub fn record(self, test: &mut LongTest, pass: Pass) {
        match self {
            Verdict::Passed(elapsed) => test.record_pass(pass, elapsed),
            Verdict::Flaky => test.problem = Some(Problem::Flaky),
            Verdict::Failed => test.problem = Some(Problem::Failed),
            Verdict::NotRun => {}
        }
    }
}

/// Returns the summary of a run: the names of the tests that did not pass, and the counts.
pub fn summary(verdicts: &Verdicts) -> String {
    let (mut lines, mut counts) = (Vec::new(), Vec::new());
    for kind in [Verdict::Passed(Duration::ZERO), Verdict::Flaky, Verdict::Failed, Verdict::NotRun] {
        let matching = verdicts.iter().filter(|(_, verdict)| verdict.label() == kind.label());
        let names: Vec<&str> = matching.map(|(name, _)| name.as_str()).collect();
        counts.push(format!("{} {}", names.len(), kind.label()));
        if !kind.is_pass() && !names.is_empty() {
            lines.push(format!("{}: {}", kind.label(), names.join(", ")));
        }
    }
    lines.push(counts.join(", "));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use xtask::long_tests;

    use super::*;

    const PASSED: Verdict = Verdict::Passed(Duration::from_secs(7));

    #[test]
    fn the_summary_lists_the_tests_that_did_not_pass() {
        let verdicts = [("a", PASSED), ("b", Verdict::Flaky), ("c", Verdict::Failed), ("d", Verdict::Flaky)];
        let verdicts = verdicts.map(|(name, verdict)| (name.to_owned(), verdict));
        assert_eq!(
            summary(&verdicts.into()),
            "flaky: b, d\nfailed: c\n1 passed, 2 flaky, 1 failed, 0 not run"
        );
    }

    #[test]
    fn only_a_pass_on_the_first_attempt_is_recorded_as_a_pass() {
        let mut test = long_tests::parse("[x]\na 50 1.0.0 2030-01-01").unwrap().remove(0);
        for (verdict, expected) in [
            (Verdict::Failed, "a 50 1.0.0 2030-01-01 failed"),
            (Verdict::NotRun, "a 50 1.0.0 2030-01-01 failed"),
            (Verdict::Flaky, "a 50 1.0.0 2030-01-01 flaky"),
            (PASSED, "a 7 2.0.0 2030-02-02"),
        ] {
            verdict.record(&mut test, Pass { version: "2.0.0".into(), date: "2030-02-02".into() });
            assert_eq!(test.to_string().split_whitespace().collect::<Vec<_>>().join(" "), expected);
        }
    }
}
