//! Extracts the test counts from a layer's log, and the relevant excerpt if the layer failed.

use std::fmt;

/// Number of log lines shown for a failed layer.
const EXCERPT_LINES: usize = 80;

/// Tests counted in a log.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TestCounts {
    passed: usize,
    failed: usize,
    ignored: usize,
}

impl TestCounts {
    /// Adds up the summary lines of cargo, pytest and our own tools (`N passed, N failed`).
    pub fn from_log(log: &str) -> TestCounts {
        let mut counts = TestCounts::default();
        for line in log.lines().filter(|line| is_summary_line(line)) {
            counts.passed += number_before(line, " passed");
            counts.failed += number_before(line, " failed") + number_before(line, " error");
            counts.ignored += number_before(line, " ignored") + number_before(line, " skipped");
        }
        // Our own scenarios print one line each, with the verdict before or after the name. Ansible's retry messages
        // also begin with "FAILED", but they are not verdicts.
        for line in log.lines().filter(|line| !line.starts_with("FAILED - RETRYING")) {
            let mut words = line.split_whitespace().take(2);
            if words.clone().any(|word| word == "ok") {
                counts.passed += 1;
            } else if words.any(|word| word == "FAIL" || word == "FAILED") {
                counts.failed += 1;
            }
        }
        counts
    }
}

impl fmt::Display for TestCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.passed + self.failed == 0 {
            return Ok(());
        }
        write!(f, "{} tests", self.passed + self.failed)?;
        if self.failed > 0 {
            write!(f, ", {} failed", self.failed)?;
        }
        if self.ignored > 0 {
            write!(f, ", {} skipped", self.ignored)?;
        }
        Ok(())
    }
}

/// Summarises a layer that passed: its test counts, or its last line of output if it has none.
pub fn summary(log: &str) -> String {
    let counts = TestCounts::from_log(log);
    if counts != TestCounts::default() {
        return counts.to_string();
    }
    last_line(log).to_owned()
}

/// Returns the last line of a log, or an empty string if that line only echoes a command.
pub fn last_line(log: &str) -> &str {
    let last = log.trim_end().lines().next_back().unwrap_or_default().trim();
    if last.starts_with('$') { "" } else { last }
}

/// Returns the end of a log, which usually contains the reason for a failure.
pub fn excerpt(log: &str) -> String {
    let lines: Vec<&str> = log.trim_end().lines().collect();
    lines[lines.len().saturating_sub(EXCERPT_LINES)..].join("\n")
}

fn is_summary_line(line: &str) -> bool {
    let trimmed = line.trim_matches(['=', ' ']);
    line.starts_with("test result: ")
        || (trimmed.starts_with(|c: char| c.is_ascii_digit())
            && (trimmed.contains(" passed") || trimmed.contains(" failed"))
            && (trimmed.contains(" in ") || trimmed.contains(" passed, ")))
}

fn number_before(line: &str, label: &str) -> usize {
    let Some(end) = line.find(label) else { return 0 };
    let digits = line[..end].rsplit(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
    digits.parse().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counts_of_cargo_and_pytest_are_added_up() {
        let log = "test result: ok. 10 passed; 0 failed; 2 ignored; 0 measured; 0 filtered out; finished in 0.01s\n\
                   3 passed, nothing of a closing line\n\
                   ===== 1 failed, 4 passed in 0.12s =====\n\
                   5 passed in 0.50s\n";
        assert_eq!(TestCounts::from_log(log), TestCounts { passed: 22, failed: 1, ignored: 2 });
    }

    #[test]
    fn scenarios_are_counted_by_their_lines() {
        let log = "fresh    ok    41.0 s  fresh nodes become one\nfourth   FAILED  2.0 s  a node is added\nok, done\n";
        assert_eq!(TestCounts::from_log(log), TestCounts { passed: 1, failed: 1, ignored: 0 });
    }

    #[test]
    fn an_ansible_retry_is_not_counted_as_a_failed_test() {
        let log = "FAILED - RETRYING: [localhost]: Wait until corosync detects the fault (30 retries left).\nok: [pve1]\n";
        assert_eq!(TestCounts::from_log(log), TestCounts::default());
    }

    #[test]
    fn a_layer_without_tests_is_summarised_by_its_last_line() {
        assert_eq!(summary("$ cargo build\n13 rules checked on 9 files\n"), "13 rules checked on 9 files");
        assert_eq!(summary("$ cargo fmt --check\n"), "");
        assert_eq!(summary("3 passed in 0.1s\ndone\n"), "3 tests");
    }

    #[test]
    fn a_log_without_tests_has_no_counts() {
        assert_eq!(TestCounts::from_log("$ cargo fmt --check\n").to_string(), "");
    }
}
