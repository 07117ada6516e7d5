//! A generic framework for defining tables of checks and running them. A failing check never prevents the
//! others from running.

use super::finding::{Finding, Severity, Status};

/// A row in a table of checks. `CheckFn` takes the data being checked (the subject) and returns a [`Finding`]. It
/// returns an error only if the check could not be performed. A row without a function documents a check ID that is
/// reported elsewhere.
#[derive(Clone, Copy, Debug)]
pub struct Check<CheckFn = ()> {
    /// The stable check ID, in kebab case.
    pub id: &'static str,
    /// The condition that must hold, in Ansible's markup. It is empty in the binary that runs on the nodes.
    pub doc: &'static str,
    /// The usual remedy, in Markdown with links relative to `docs/checks.md`. It is empty in the binary that runs on
    /// the nodes.
    pub remedy: &'static str,
    /// The highest severity that a finding of this check can have.
    pub severity: Severity,
    /// Whether the check is mandatory, so that it can be neither skipped nor ignored.
    pub is_mandatory: bool,
    function: CheckFn,
}

impl<CheckFn: Copy> Check<CheckFn> {
    /// Creates a check whose failure stops the run unless it is ignored.
    pub const fn error(id: &'static str, doc: &'static str, remedy: &'static str, function: CheckFn) -> Self {
        let (doc, remedy) = if cfg!(any(feature = "docs", test)) { (doc, remedy) } else { ("", "") };
        Self { id, doc, remedy, severity: Severity::Error, is_mandatory: false, function }
    }

    /// Creates a check whose failure stops the run and cannot be ignored.
    pub const fn mandatory(
        id: &'static str,
        doc: &'static str,
        remedy: &'static str,
        function: CheckFn,
    ) -> Self {
        Self { is_mandatory: true, ..Self::error(id, doc, remedy, function) }
    }

    /// Creates a check whose failure is only a warning.
    pub const fn warning(
        id: &'static str,
        doc: &'static str,
        remedy: &'static str,
        function: CheckFn,
    ) -> Self {
        Self { severity: Severity::Warning, ..Self::error(id, doc, remedy, function) }
    }

    /// Creates a check whose result is only informational.
    pub const fn info(id: &'static str, doc: &'static str, remedy: &'static str, function: CheckFn) -> Self {
        Self { severity: Severity::Info, ..Self::error(id, doc, remedy, function) }
    }
}

/// Returns the rows of a table without their functions, so that tables with different subjects can be combined.
pub fn describe<CheckFn>(table: &[Check<CheckFn>]) -> Vec<Check> {
    let strip = |&Check { id, doc, remedy, severity, is_mandatory, .. }: &Check<CheckFn>| Check {
        id,
        doc,
        remedy,
        severity,
        is_mandatory,
        function: (),
    };
    table.iter().map(strip).collect()
}

/// The user's choice of checks to run, skip or ignore, by check ID.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection<'a> {
    /// The checks to which the report is restricted, or `None` for all checks.
    pub only: Option<&'a [String]>,
    /// The checks that do not run and are reported as skipped.
    pub skip: &'a [String],
    /// The checks that are allowed to fail, in the form that [`is_ignored`] takes.
    pub ignore: &'a [String],
}

impl<'a> Selection<'a> {
    /// Selects all checks and ignores failures of those in `ignore`.
    pub fn ignoring(ignore: &'a [String]) -> Self {
        Self { ignore, ..Self::default() }
    }

    /// Returns an error if the selection contains an unknown check ID, so that a typo does not go unnoticed.
    pub fn ensure_known<CheckFn>(&self, table: &[Check<CheckFn>]) -> anyhow::Result<()> {
        let known_ids: Vec<&str> = table.iter().map(|check| check.id).collect();
        let mut requested = self.ignore.iter().chain(self.skip).chain(self.only.into_iter().flatten());
        match requested.find(|id| !known_ids.contains(&id.as_str())) {
            Some(unknown) => {
                anyhow::bail!("there is no check {unknown:?}: the checks are {}", known_ids.join(", "))
            }
            None => Ok(()),
        }
    }

    /// Returns whether no check in the table would run, in which case the subject does not need to be gathered.
    pub fn skips_all<CheckFn>(&self, table: &[Check<CheckFn>]) -> bool {
        self.selected(table).all(|check| self.skips(check))
    }

    /// Runs the checks sequentially.
    pub fn run<Subject: ?Sized, CheckFn>(&self, table: &[Check<CheckFn>], subject: &Subject) -> Vec<Finding>
    where
        CheckFn: Fn(&Subject) -> anyhow::Result<Finding>,
    {
        self.selected(table).map(|check| self.run_one(check, subject)).collect()
    }

    /// Converts the result of a check into a finding with the check's ID and severity. A failure is marked as ignored
    /// if the user requested that and the check is not mandatory.
    pub fn evaluate<CheckFn>(&self, check: &Check<CheckFn>, result: anyhow::Result<Finding>) -> Finding {
        let mut finding = Finding::from_check(check.id, check.severity, result);
        if finding.is_unmet() && is_ignored(self.ignore, check.id, &finding.caused_by) {
            if check.is_mandatory {
                finding.hint.push_str("; this check cannot be ignored");
            } else {
                finding.status = Status::Ignored;
            }
        }
        finding
    }

    /// Runs one check of those that [`Self::selected`] returns.
    pub fn run_one<Subject: ?Sized, CheckFn>(&self, check: &Check<CheckFn>, subject: &Subject) -> Finding
    where
        CheckFn: Fn(&Subject) -> anyhow::Result<Finding>,
    {
        let result = if self.skips(check) {
            Finding::skipped("skipped as requested")
        } else {
            (check.function)(subject)
        };
        self.evaluate(check, result)
    }

    /// Returns the checks that the result lists, including those that are skipped.
    pub fn selected<'t, CheckFn>(
        &self,
        table: &'t [Check<CheckFn>],
    ) -> impl Iterator<Item = &'t Check<CheckFn>> {
        table.iter().filter(|check| self.only.is_none_or(|only| contains_id(only, check.id)))
    }

    fn skips<CheckFn>(&self, check: &Check<CheckFn>) -> bool {
        !check.is_mandatory && contains_id(self.skip, check.id)
    }
}

/// Returns whether `ignore` accepts a finding of the check `id` that is attributed to `nodes`. The entry `ID` accepts
/// any finding. Entries of the form `ID:NODE` accept it only if there is at least one node, and they name all of them.
pub fn is_ignored<'n>(ignore: &[String], id: &str, nodes: impl IntoIterator<Item = &'n String>) -> bool {
    let mut nodes = nodes.into_iter().peekable();
    contains_id(ignore, id) || nodes.peek().is_some() && nodes.all(|node| names_node(ignore, id, node))
}

/// Returns whether `ignore` has the entry `ID:NODE` for this check and node.
pub fn names_node(ignore: &[String], id: &str, node: &str) -> bool {
    let mut entries = ignore.iter().filter_map(|entry| entry.split_once(':'));
    entries.any(|(entry_id, entry_node)| entry_id == id && entry_node.eq_ignore_ascii_case(node))
}

/// Returns the check ID of each entry in `ignore`.
pub fn ignored_ids(ignore: &[String]) -> Vec<String> {
    ignore.iter().map(|entry| entry.split_once(':').map_or(entry.as_str(), |(id, _)| id).to_owned()).collect()
}

/// Returns the entries in `ignore`, with each node replaced by the name that `resolve` returns for it.
pub fn resolve_nodes(ignore: &[String], resolve: impl Fn(&str) -> String) -> Vec<String> {
    let resolve_entry = |entry: &String| match entry.split_once(':') {
        Some((id, node)) => format!("{id}:{}", resolve(node)),
        None => entry.clone(),
    };
    ignore.iter().map(resolve_entry).collect()
}

fn contains_id(ids: &[String], id: &str) -> bool {
    ids.iter().any(|candidate| candidate == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    type CheckFn = fn(&u32) -> anyhow::Result<Finding>;

    const TABLE: &[Check<CheckFn>] = &[
        Check::error("plain", "", "", |number| Finding::failed(number.to_string(), "do it")),
        Check::mandatory("guard", "", "", |number| Finding::failed(number.to_string(), "do it")),
        Check::warning("unread", "", "", |_| anyhow::bail!("no answer")),
    ];

    fn statuses(selection: Selection<'_>) -> Vec<Status> {
        let findings = selection.run(TABLE, &7);
        findings.iter().map(|finding| finding.status).collect()
    }

    #[test]
    fn mandatory_check_can_be_neither_skipped_nor_ignored() {
        use Status::{CouldNotCheck, Failed, Ignored, Skipped};
        let all_ids = ["plain", "guard", "unread"].map(str::to_owned);
        let skip = Selection { skip: &all_ids, ..Selection::default() };
        assert_eq!(statuses(Selection::default()), [Failed, Failed, CouldNotCheck]);
        assert_eq!(statuses(Selection::ignoring(&all_ids)), [Ignored, Failed, Ignored]);
        assert_eq!(statuses(skip), [Skipped, Failed, Skipped]);
        assert_eq!(
            statuses(Selection { only: Some(&all_ids[2..]), ..Selection::default() }),
            [CouldNotCheck]
        );
        assert!(skip.skips_all(&TABLE[..1]) && !skip.skips_all(TABLE));
    }

    #[test]
    fn entries_for_nodes_must_name_every_node_that_a_finding_is_attributed_to() {
        let ignore = ["plain:pve1", "plain:PVE2", "guard:pve1"].map(str::to_owned);
        let status = |check: &Check<CheckFn>, nodes: &[&str]| {
            let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
            Selection::ignoring(&ignore).evaluate(check, Finding::failed_due_to("a", "b", nodes)).status
        };
        assert_eq!(status(&TABLE[0], &["pve1", "pve2"]), Status::Ignored);
        assert_eq!(status(&TABLE[0], &["pve1", "pve3"]), Status::Failed);
        assert_eq!(status(&TABLE[0], &[]), Status::Failed);
        assert_eq!(status(&TABLE[1], &["pve1"]), Status::Failed);
    }
}
