//! A finding: the result of a check, a reason to refuse an operation, or a diagnosis with its remedy. How checks run is in
//! [`super::check`].

use std::fmt::Write;

use serde::{Deserialize, Serialize};

/// What was found. Serialized, it is an entry of a module's `checks`.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq, thiserror::Error)]
#[error("[{id}] {finding}")]
pub struct Finding {
    /// Stable kebab-case name.
    pub id: String,
    /// How much it weighs.
    pub severity: Severity,
    /// The result.
    pub status: Status,
    /// What was found.
    pub finding: String,
    /// What to do about it.
    pub hint: String,
    /// The other nodes that cause it, if nothing else does.
    #[serde(default)]
    pub about: Vec<String>,
    /// The node on which the remedy is applied; empty for the cluster as a whole.
    #[serde(skip)]
    pub node: String,
    /// What applies the remedy.
    #[serde(skip)]
    pub action: Action,
}

/// How much a finding weighs, from the gravest to the lightest.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// It fails the whole.
    Error,
    /// It is shown.
    Warning,
    /// It is only listed.
    Info,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// As it should be.
    Passed,
    /// Not as it should be.
    Failed,
    /// Not as it should be, and accepted by the user.
    Ignored,
    /// What it looks at could not be read.
    CouldNotCheck,
    /// It does not apply here.
    Skipped,
}

/// What applies a remedy.
#[derive(Clone, Copy, Debug, Default, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Nothing does: a person must decide.
    #[default]
    Person,
    /// Finish or undo the operation of the node's journal.
    Settle,
    /// Give the node the cluster's corosync.conf and restart corosync.
    Adopt,
    /// Have every corosync read its corosync.conf again.
    Reload,
    /// Start services of the node.
    Start,
    /// Start the node's pmxcfs again, which looks up its own address then.
    Restart,
    /// Repair the node's certificate and keys, as `pve_cluster_trust` does.
    #[serde(rename = "mend")]
    Repair,
    /// Take the node off the list if it never came up, as `pve_cluster_member` does on a member.
    Withdraw,
}

impl Finding {
    /// As it should be.
    pub fn passed(finding: impl Into<String>) -> anyhow::Result<Self> {
        Ok(Self::new(Status::Passed, finding))
    }

    /// Not as it should be, and what to do.
    pub fn failed(finding: impl Into<String>, hint: impl Into<String>) -> anyhow::Result<Self> {
        Self::failed_by(finding, hint, Vec::new())
    }

    /// Not as it should be, only because of these other nodes, and what to do.
    pub fn failed_by(
        finding: impl Into<String>,
        hint: impl Into<String>,
        about: Vec<String>,
    ) -> anyhow::Result<Self> {
        Ok(Self { hint: hint.into(), about, ..Self::new(Status::Failed, finding) })
    }

    /// Failed with all of these problems; passed if there is none.
    pub fn failed_if_any(problems: &[String], hint: &str) -> anyhow::Result<Self> {
        if problems.is_empty() { Self::passed("") } else { Self::failed(problems.join("; "), hint) }
    }

    /// Only worth a warning, whatever the check weighs, and what to do.
    pub fn warned(finding: impl Into<String>, hint: impl Into<String>) -> anyhow::Result<Self> {
        Ok(Self { severity: Severity::Warning, hint: hint.into(), ..Self::new(Status::Failed, finding) })
    }

    /// It does not apply here.
    pub fn skipped(why: impl Into<String>) -> anyhow::Result<Self> {
        Ok(Self::new(Status::Skipped, why))
    }

    /// An error that no check has found, such as a reason to refuse an operation.
    pub fn error(id: &str, finding: impl Into<String>) -> Self {
        Self { id: id.to_owned(), ..Self::new(Status::Failed, finding) }
    }

    /// What the check with this id and severity returned; an error means that it could not check.
    pub fn of_check(id: &str, severity: Severity, found: anyhow::Result<Self>) -> Self {
        let found = found
            .unwrap_or_else(|error| Self::new(Status::CouldNotCheck, format!("could not check: {error:#}")));
        Self { id: id.to_owned(), severity: severity.max(found.severity), ..found }
    }

    fn new(status: Status, finding: impl Into<String>) -> Self {
        Self {
            id: String::new(),
            severity: Severity::Error,
            status,
            finding: finding.into(),
            hint: String::new(),
            about: Vec::new(),
            node: String::new(),
            action: Action::Person,
        }
    }

    /// Whether it fails the whole: what could not be checked is not known to be right.
    pub fn is_fatal(&self) -> bool {
        self.severity == Severity::Error && self.is_unmet()
    }

    /// Whether it failed or could not be checked.
    pub fn is_unmet(&self) -> bool {
        matches!(self.status, Status::Failed | Status::CouldNotCheck)
    }

    /// `[ERROR id] finding (hint)`.
    pub fn line(&self) -> String {
        let word = match self.severity {
            Severity::Error => "ERROR",
            Severity::Warning => "WARNING",
            Severity::Info => "INFO",
        };
        self.line_after(&format!("{word} {}", self.id))
    }

    fn line_after(&self, label: &str) -> String {
        let mut line = format!("[{label}] {}", self.finding);
        if !self.hint.is_empty() {
            let _ = write!(line, " ({})", self.hint);
        }
        line
    }
}

/// One line for each check that fails the whole.
pub fn fatal_lines(checks: &[Finding]) -> Vec<String> {
    checks.iter().filter(|check| check.is_fatal()).map(Finding::line).collect()
}

/// One line for each check that is worth a warning: warnings, and errors that were ignored.
pub fn warning_lines(checks: &[Finding]) -> Vec<String> {
    let shown = checks.iter().filter(|check| {
        (check.severity == Severity::Warning && check.is_unmet()) || check.status == Status::Ignored
    });
    shown
        .map(|check| match check.status {
            Status::Ignored => format!("ignored: {}", check.line()),
            // Whoever shows a warning says that it is one.
            _ => check.line_after(&check.id),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_could_not_be_checked_fails_the_whole() {
        let report = |severity, found| Finding::of_check("some-check", severity, found);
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
    fn a_result_has_the_promised_fields_and_no_others() {
        let found = Finding { node: "pve1".into(), action: Action::Start, ..Finding::error("a-b", "c") };
        assert_eq!(
            serde_json::to_string(&found).unwrap(),
            r#"{"id":"a-b","severity":"error","status":"failed","finding":"c","hint":"","about":[]}"#
        );
        assert_eq!(found.to_string(), "[a-b] c");
    }

    #[test]
    fn a_line_holds_finding_and_remedy_and_what_is_ignored_stays_visible() {
        let mut check = Finding::of_check(
            "no-guests",
            Severity::Error,
            Finding::failed("guest 100 exists", "move it away"),
        );
        assert_eq!(fatal_lines(&[check.clone()]), ["[ERROR no-guests] guest 100 exists (move it away)"]);
        check.status = Status::Ignored;
        assert!(fatal_lines(&[check.clone()]).is_empty());
        let warning =
            Finding::of_check("subscription", Severity::Warning, Finding::failed("none", "buy one"));
        assert_eq!(warning_lines(&[warning]), ["[subscription] none (buy one)"]);
        assert_eq!(warning_lines(&[check]), ["ignored: [ERROR no-guests] guest 100 exists (move it away)"]);
    }
}
