//! A check of any subject, and the loop that runs a table of them. A check never stops another one. Knows no subject.

use std::thread;

use super::finding::{Finding, Severity, Status};

/// A row in a table of checks. `Look` is a function from the table's subject to a [`Finding`]. It returns an error if the check
/// could not be performed, not if the check fails. Without `Look`, the row only describes an ID that other code reports.
#[derive(Clone, Copy, Debug)]
pub struct Check<Look = ()> {
    /// Stable kebab-case name.
    pub id: &'static str,
    /// The condition that must hold, in Ansible's markup. Empty in the binary for the nodes.
    pub doc: &'static str,
    /// The usual remedy, in Markdown with links relative to `docs/checks.md`. Empty in the binary for the nodes.
    pub remedy: &'static str,
    /// The highest severity that a finding of this check can have.
    pub severity: Severity,
    /// Whether the check is mandatory, so that it can be neither skipped nor ignored.
    pub is_guard: bool,
    look: Look,
}

impl<Look: Copy> Check<Look> {
    /// A check whose failure stops the run unless it is ignored.
    pub const fn error(id: &'static str, doc: &'static str, remedy: &'static str, look: Look) -> Self {
        let (doc, remedy) = if cfg!(any(feature = "docs", test)) { (doc, remedy) } else { ("", "") };
        Self { id, doc, remedy, severity: Severity::Error, is_guard: false, look }
    }

    /// A check whose failure stops the run and cannot be ignored.
    pub const fn guard(id: &'static str, doc: &'static str, remedy: &'static str, look: Look) -> Self {
        Self { is_guard: true, ..Self::error(id, doc, remedy, look) }
    }

    /// A check whose failure is only a warning.
    pub const fn warning(id: &'static str, doc: &'static str, remedy: &'static str, look: Look) -> Self {
        Self { severity: Severity::Warning, ..Self::error(id, doc, remedy, look) }
    }

    /// A check whose result is only listed.
    pub const fn info(id: &'static str, doc: &'static str, remedy: &'static str, look: Look) -> Self {
        Self { severity: Severity::Info, ..Self::error(id, doc, remedy, look) }
    }
}

/// Returns the rows of a table without their functions, so that tables of different subjects can be joined.
pub fn describe<Look>(table: &[Check<Look>]) -> Vec<Check> {
    let describe = |&Check { id, doc, remedy, severity, is_guard, .. }: &Check<Look>| Check {
        id,
        doc,
        remedy,
        severity,
        is_guard,
        look: (),
    };
    table.iter().map(describe).collect()
}

/// Which checks the user wants, by id.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection<'a> {
    /// The only checks to report; all if absent.
    pub only: Option<&'a [String]>,
    /// Checks that are reported as skipped, and do not run.
    pub skip: &'a [String],
    /// Checks that may fail.
    pub ignore: &'a [String],
}

impl<'a> Selection<'a> {
    /// All checks, of which these may fail.
    pub fn ignoring(ignore: &'a [String]) -> Self {
        Self { ignore, ..Self::default() }
    }

    /// Fails for an id that no check has: a misspelt one would hide something.
    pub fn ensure_known<Look>(&self, table: &[Check<Look>]) -> anyhow::Result<()> {
        let known: Vec<&str> = table.iter().map(|check| check.id).collect();
        let mut named = self.ignore.iter().chain(self.skip).chain(self.only.into_iter().flatten());
        match named.find(|id| !known.contains(&id.as_str())) {
            Some(unknown) => {
                anyhow::bail!("there is no check {unknown:?}: the checks are {}", known.join(", "))
            }
            None => Ok(()),
        }
    }

    /// Whether no check of the table would run, so that its subject need not be gathered.
    pub fn skips_all<Look>(&self, table: &[Check<Look>]) -> bool {
        self.chosen(table).all(|check| self.skips(check))
    }

    /// Runs the checks one after the other.
    pub fn run<Subject: ?Sized, Look>(&self, table: &[Check<Look>], subject: &Subject) -> Vec<Finding>
    where
        Look: Fn(&Subject) -> anyhow::Result<Finding>,
    {
        self.chosen(table).map(|check| self.run_one(check, subject)).collect()
    }

    /// Runs each check in a thread of its own; the findings keep the order of the table.
    pub fn run_in_parallel<Subject: Sync, Look>(
        &self,
        table: &[Check<Look>],
        subject: &Subject,
    ) -> Vec<Finding>
    where
        Look: Fn(&Subject) -> anyhow::Result<Finding> + Sync,
    {
        thread::scope(|scope| {
            let running: Vec<_> = self
                .chosen(table)
                .map(|check| (check, scope.spawn(move || self.run_one(check, subject))))
                .collect();
            let panicked = |check: &Check<Look>| {
                Finding::of_check(
                    check.id,
                    check.severity,
                    Err(anyhow::anyhow!("the check panicked: please report it")),
                )
            };
            running
                .into_iter()
                .map(|(check, thread)| thread.join().unwrap_or_else(|_| panicked(check)))
                .collect()
        })
    }

    /// What a check returned, with its id and severity, and ignored if the user wants that and may.
    pub fn judge<Look>(&self, check: &Check<Look>, found: anyhow::Result<Finding>) -> Finding {
        let mut found = Finding::of_check(check.id, check.severity, found);
        if found.is_unmet() && names(self.ignore, check.id) {
            if check.is_guard {
                found.hint.push_str("; this check cannot be ignored");
            } else {
                found.status = Status::Ignored;
            }
        }
        found
    }

    fn run_one<Subject: ?Sized, Look>(&self, check: &Check<Look>, subject: &Subject) -> Finding
    where
        Look: Fn(&Subject) -> anyhow::Result<Finding>,
    {
        let found =
            if self.skips(check) { Finding::skipped("skipped as requested") } else { (check.look)(subject) };
        self.judge(check, found)
    }

    fn chosen<'t, Look>(&self, table: &'t [Check<Look>]) -> impl Iterator<Item = &'t Check<Look>> {
        table.iter().filter(|check| self.only.is_none_or(|only| names(only, check.id)))
    }

    fn skips<Look>(&self, check: &Check<Look>) -> bool {
        !check.is_guard && names(self.skip, check.id)
    }
}

fn names(ids: &[String], id: &str) -> bool {
    ids.iter().any(|named| named == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    type Look = fn(&u32) -> anyhow::Result<Finding>;

    const TABLE: &[Check<Look>] = &[
        Check::error("plain", "", "", |number| Finding::failed(number.to_string(), "do it")),
        Check::guard("guard", "", "", |number| Finding::failed(number.to_string(), "do it")),
        Check::warning("unread", "", "", |_| anyhow::bail!("no answer")),
    ];

    fn statuses(selection: Selection<'_>) -> Vec<Status> {
        let found = selection.run(TABLE, &7);
        assert_eq!(selection.run_in_parallel(TABLE, &7), found);
        found.iter().map(|found| found.status).collect()
    }

    #[test]
    fn only_a_guard_can_be_neither_skipped_nor_ignored() {
        use Status::{CouldNotCheck, Failed, Ignored, Skipped};
        let all = ["plain", "guard", "unread"].map(str::to_owned);
        let skip = Selection { skip: &all, ..Selection::default() };
        assert_eq!(statuses(Selection::default()), [Failed, Failed, CouldNotCheck]);
        assert_eq!(statuses(Selection::ignoring(&all)), [Ignored, Failed, Ignored]);
        assert_eq!(statuses(skip), [Skipped, Failed, Skipped]);
        assert_eq!(statuses(Selection { only: Some(&all[2..]), ..Selection::default() }), [CouldNotCheck]);
        assert!(skip.skips_all(&TABLE[..1]) && !skip.skips_all(TABLE));
    }

    #[test]
    fn a_panic_is_a_finding_and_stops_no_other_check() {
        let table: [Check<Look>; 2] = [Check::error("broken", "", "", |_| panic!("a defect")), TABLE[0]];
        let lines: Vec<String> =
            Selection::default().run_in_parallel(&table, &7).iter().map(Finding::line).collect();
        assert_eq!(
            lines,
            [
                "[ERROR broken] could not check: the check panicked: please report it",
                "[ERROR plain] 7 (do it)"
            ]
        );
    }
}
