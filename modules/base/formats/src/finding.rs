//! Findings: check results and reasons to refuse an operation. See [`super::check`] for how checks run.

use std::fmt::Write;

use result_docs::Documented;
use serde::{Deserialize, Serialize};

/// The result of a check. It is serialised as an entry in a module's `checks`.
#[derive(Clone, Debug, Deserialize, Serialize, Documented, PartialEq, Eq, thiserror::Error)]
#[error("[{id}] {finding}")]
pub struct Finding {
    /// Stable ID of the check.
    pub id: String,
    /// V(error), V(warning) or V(info).
    #[result(kind = Str)]
    pub severity: Severity,
    /// V(passed), V(failed), V(ignored) (the check failed, but the task is set to ignore it), V(could_not_check) (the
    /// required data could not be read) or V(skipped) (the check does not apply).
    #[result(kind = Str)]
    pub status: Status,
    /// A one-sentence description of what the check found.
    pub finding: String,
    /// How to fix the problem. Empty if no action is needed.
    pub hint: String,
    /// If the problem is caused entirely by other nodes, the names of those nodes.
    #[serde(default)]
    #[serde(rename = "about")]
    pub caused_by: Vec<String>,
}

/// The severity of a finding, ordered from most to least serious.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// A failure stops the run.
    Error,
    /// A failure is shown as a warning.
    Warning,
    /// The result is only informational.
    Info,
}

/// The outcome of a check.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The condition holds.
    Passed,
    /// The condition does not hold.
    Failed,
    /// The check did not pass, but the user chose to ignore it.
    Ignored,
    /// The data that the check needs could not be read.
    CouldNotCheck,
    /// The check does not apply.
    Skipped,
}

impl Finding {
    /// Returns a passed finding.
    pub fn passed(finding: impl Into<String>) -> anyhow::Result<Self> {
        Ok(Self::new(Status::Passed, finding))
    }

    /// Returns a failed finding with a remedy.
    pub fn failed(finding: impl Into<String>, hint: impl Into<String>) -> anyhow::Result<Self> {
        Self::failed_due_to(finding, hint, Vec::new())
    }

    /// Returns a failed finding with a remedy, for a problem caused solely by the other nodes in `caused_by`.
    pub fn failed_due_to(
        finding: impl Into<String>,
        hint: impl Into<String>,
        caused_by: Vec<String>,
    ) -> anyhow::Result<Self> {
        Ok(Self { hint: hint.into(), caused_by, ..Self::new(Status::Failed, finding) })
    }

    /// Returns a failed finding that lists all `problems`, or a passed finding if there are none.
    pub fn failed_if_any(problems: &[String], hint: &str) -> anyhow::Result<Self> {
        if problems.is_empty() { Self::passed("") } else { Self::failed(problems.join("; "), hint) }
    }

    /// Like [`Self::failed_if_any`], for pairs of a node and its problem. The finding is attributed to those nodes.
    pub fn failed_on_nodes(problems: Vec<(String, String)>, hint: &str) -> anyhow::Result<Self> {
        let (mut caused_by, texts): (Vec<String>, Vec<String>) = problems.into_iter().unzip();
        caused_by.dedup();
        Ok(Self { caused_by, ..Self::failed_if_any(&texts, hint)? })
    }

    /// Returns a failed finding with a remedy. The finding is at most a warning, even if the check has a higher
    /// severity.
    pub fn warned(finding: impl Into<String>, hint: impl Into<String>) -> anyhow::Result<Self> {
        Ok(Self { severity: Severity::Warning, hint: hint.into(), ..Self::new(Status::Failed, finding) })
    }

    /// Returns a finding for a check that does not apply.
    pub fn skipped(reason: impl Into<String>) -> anyhow::Result<Self> {
        Ok(Self::new(Status::Skipped, reason))
    }

    /// Creates an error finding outside a check, such as a reason to refuse an operation.
    pub fn error(id: &str, finding: impl Into<String>) -> Self {
        Self { id: id.to_owned(), ..Self::new(Status::Failed, finding) }
    }

    /// Converts a check's result into a finding, using the check's ID and severity. An error means that the check could
    /// not be performed.
    pub fn from_check(id: &str, severity: Severity, result: anyhow::Result<Self>) -> Self {
        let finding = result
            .unwrap_or_else(|error| Self::new(Status::CouldNotCheck, format!("could not check: {error:#}")));
        Self { id: id.to_owned(), severity: severity.max(finding.severity), ..finding }
    }

    fn new(status: Status, finding: impl Into<String>) -> Self {
        Self {
            id: String::new(),
            severity: Severity::Error,
            status,
            finding: finding.into(),
            hint: String::new(),
            caused_by: Vec::new(),
        }
    }

    /// Returns whether the finding stops the run. This includes an error-level check that could not be performed,
    /// because its condition is not known to hold.
    pub fn is_fatal(&self) -> bool {
        self.severity == Severity::Error && self.is_unmet()
    }

    /// Returns whether the check failed or could not be performed.
    pub fn is_unmet(&self) -> bool {
        matches!(self.status, Status::Failed | Status::CouldNotCheck)
    }

    /// Formats the finding as `[ERROR id] finding (hint)`.
    pub fn line(&self) -> String {
        let level = match self.severity {
            Severity::Error => "ERROR",
            Severity::Warning => "WARNING",
            Severity::Info => "INFO",
        };
        self.line_with_label(&format!("{level} {}", self.id))
    }

    fn line_with_label(&self, label: &str) -> String {
        let mut line = format!("[{label}] {}", self.finding);
        if !self.hint.is_empty() {
            let _ = write!(line, " ({})", self.hint);
        }
        line
    }
}

/// Returns one line for each finding that stops the run.
pub fn fatal_lines(checks: &[Finding]) -> Vec<String> {
    checks.iter().filter(|check| check.is_fatal()).map(Finding::line).collect()
}

/// Returns one line for each warning and each ignored failure.
pub fn warning_lines(checks: &[Finding]) -> Vec<String> {
    let warnings = checks.iter().filter(|check| {
        (check.severity == Severity::Warning && check.is_unmet()) || check.status == Status::Ignored
    });
    warnings
        .map(|check| match check.status {
            Status::Ignored => format!("ignored: {}", check.line()),
            // The severity is omitted because the caller already labels the line as a warning.
            _ => check.line_with_label(&check.id),
        })
        .collect()
}

/// Returns one line for each warning. Ignored failures are left out, because the user has accepted them.
pub fn unaccepted_warning_lines(checks: &[Finding]) -> Vec<String> {
    warning_lines(&checks.iter().filter(|check| check.status != Status::Ignored).cloned().collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_that_could_not_be_performed_is_fatal() {
        let report = |severity, result| Finding::from_check("some-check", severity, result);
        let unknown = report(Severity::Error, Err(anyhow::anyhow!("no answer").context("asking")));
        assert!(unknown.is_fatal());
        assert_eq!(unknown.line(), "[ERROR some-check] could not check: asking: no answer");
        assert!(!report(Severity::Warning, Finding::failed("a", "b")).is_fatal());
        assert!(!report(Severity::Error, Finding::warned("a", "b")).is_fatal());
        assert!(report(Severity::Error, Finding::failed("a", "b")).is_fatal());
        assert_eq!(report(Severity::Info, Finding::warned("a", "b")).severity, Severity::Info);
        assert!(!report(Severity::Error, Finding::skipped("no peers")).is_fatal());
    }

    #[test]
    fn finding_serialises_exactly_the_documented_fields() {
        let finding = Finding::error("a-b", "c");
        assert_eq!(
            serde_json::to_string(&finding).unwrap(),
            r#"{"id":"a-b","severity":"error","status":"failed","finding":"c","hint":"","about":[]}"#
        );
        assert_eq!(finding.to_string(), "[a-b] c");
    }

    #[test]
    fn lines_include_the_remedy_and_ignored_failures_remain_visible() {
        let mut check = Finding::from_check(
            "no-guests",
            Severity::Error,
            Finding::failed("guest 100 exists", "move it away"),
        );
        assert_eq!(fatal_lines(&[check.clone()]), ["[ERROR no-guests] guest 100 exists (move it away)"]);
        check.status = Status::Ignored;
        assert!(fatal_lines(&[check.clone()]).is_empty());
        let warning =
            Finding::from_check("subscription", Severity::Warning, Finding::failed("none", "buy one"));
        assert_eq!(warning_lines(&[warning]), ["[subscription] none (buy one)"]);
        assert_eq!(warning_lines(&[check]), ["ignored: [ERROR no-guests] guest 100 exists (move it away)"]);
    }
}
