//! Writes the summary of the matrix, the number of cells with each outcome, to docs/crash-safety.md. The individual
//! results are stored by `record`.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result};

use super::record::{Cell, Outcome, Record};
use crate::page::insert;
use xtask::project::Project;

const FILE: &str = "docs/crash-safety.md";
const MARKERS: [&str; 2] = ["<!-- faults:begin -->\n", "<!-- faults:end -->"];

/// Returns the label of an outcome in the progress output.
pub fn label(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Unaffected => "unaffected",
        Outcome::AlreadySucceeded => "already done",
        Outcome::RolledBack => "rolled back",
        Outcome::CompletedByRerun => "completed",
        Outcome::RolledBackByRerun => "repeated",
        Outcome::Continued => "continued",
        Outcome::Remedied => "remedied",
        Outcome::Failed => "FAILED",
    }
}

/// Writes the totals to the page if all cells have been run.
pub fn write(project: &Project, record: &Record) -> Result<()> {
    let all_cells = super::all_cells();
    let completed: Vec<Cell> =
        all_cells.iter().filter_map(|(row, column)| record.get(*row, *column)).collect();
    if completed.len() < all_cells.len() {
        println!(
            "only {} of {} cells have been run: {FILE} is updated once every cell has a result",
            completed.len(),
            all_cells.len()
        );
        return Ok(());
    }
    let path = project.path(FILE);
    let page = insert(&fs::read_to_string(&path)?, MARKERS, &totals(&completed))?;
    fs::write(&path, page).with_context(|| format!("cannot write {}", path.display()))
}

fn totals(cells: &[Cell]) -> String {
    let count = |predicate: fn(Outcome) -> bool| cells.iter().filter(|cell| predicate(cell.outcome)).count();
    let dates: BTreeSet<&str> = cells.iter().map(|cell| cell.date.as_str()).collect();
    let unaffected = count(|outcome| outcome == Outcome::Unaffected);
    let remedied = count(|outcome| outcome == Outcome::Remedied);
    let failed = count(|outcome| outcome == Outcome::Failed);
    format!(
        "| Cells ({} in total, run on {}) | Outcome |\n|---|---|\n\
         | {unaffected} | The operation succeeded despite the fault. |\n\
         | {} | The same command succeeded when it was run again. |\n\
         | {remedied} | The second run recommended a remedy, and the third run succeeded after it was applied. |\n\
         | {failed} | Something was lost, or further intervention was needed. |\n",
        cells.len(),
        dates.into_iter().collect::<Vec<_>>().join(", "),
        cells.len() - unaffected - remedied - failed,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cell_is_counted_once() {
        let cell_with = |outcome| Cell { outcome, date: "2026-12-01".to_owned(), ..Cell::default() };
        let cells = [
            Outcome::Unaffected,
            Outcome::AlreadySucceeded,
            Outcome::RolledBackByRerun,
            Outcome::Remedied,
            Outcome::Failed,
        ]
        .map(cell_with);
        let text = totals(&cells);
        let counts: Vec<&str> =
            text.lines().skip(2).filter_map(|row| row.trim_start_matches("| ").split(' ').next()).collect();
        assert!(text.starts_with("| Cells (5 in total, run on 2026-12-01) |"), "{text}");
        assert_eq!(counts, ["1", "2", "1", "1"]);
    }
}
