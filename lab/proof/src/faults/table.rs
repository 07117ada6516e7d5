//! What the matrix comes to, in docs/crash-safety.md: how many cells ended in which way. Each cell is `record`'s to keep.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result};

use super::record::{Cell, Outcome, Record};
use crate::page::insert;
use xtask::project::Project;

const FILE: &str = "docs/crash-safety.md";
const MARKS: [&str; 2] = ["<!-- faults:begin -->\n", "<!-- faults:end -->"];

/// The word of an outcome.
pub fn word(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::ByItself => "converged",
        Outcome::Done => "done",
        Outcome::RolledBack => "rolled back",
        Outcome::Finished => "finished",
        Outcome::Undone => "undone",
        Outcome::WentOn => "went on",
        Outcome::Remedied => "remedy",
        Outcome::Failed => "FAILED",
    }
}

/// Puts the sums into the page, once all cells have run.
pub fn write(project: &Project, record: &Record) -> Result<()> {
    let every = super::every();
    let known: Vec<Cell> = every.iter().filter_map(|(row, column)| record.of(*row, *column)).collect();
    if known.len() < every.len() {
        println!("{} of {} cells have run: {FILE} has the sums of all", known.len(), every.len());
        return Ok(());
    }
    let path = project.path(FILE);
    let page = insert(&fs::read_to_string(&path)?, MARKS, &sums(&known))?;
    fs::write(&path, page).with_context(|| format!("can't write {}", path.display()))
}

fn sums(cells: &[Cell]) -> String {
    let count = |is_so: fn(Outcome) -> bool| cells.iter().filter(|cell| is_so(cell.outcome)).count();
    let dates: BTreeSet<&str> = cells.iter().map(|cell| cell.date.as_str()).collect();
    let by_itself = count(|outcome| outcome == Outcome::ByItself);
    let remedied = count(|outcome| outcome == Outcome::Remedied);
    let failed = count(|outcome| outcome == Outcome::Failed);
    format!(
        "| of {} runs ({}) | ended so |\n|---|---|\n\
         | {by_itself} | the operation succeeded in spite of the fault |\n\
         | {} | the same command, run again, succeeded |\n\
         | {remedied} | the second run named a command; with that, the third succeeded |\n\
         | {failed} | something was lost, or needed more |\n",
        cells.len(),
        dates.into_iter().collect::<Vec<_>>().join(", "),
        cells.len() - by_itself - remedied - failed,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cell_is_counted_once() {
        let of = |outcome| Cell { outcome, date: "2026-12-01".to_owned(), ..Cell::default() };
        let cells =
            [Outcome::ByItself, Outcome::Done, Outcome::Undone, Outcome::Remedied, Outcome::Failed].map(of);
        let text = sums(&cells);
        let counts: Vec<&str> =
            text.lines().skip(2).filter_map(|row| row.trim_start_matches("| ").split(' ').next()).collect();
        assert!(text.starts_with("| of 5 runs (2026-12-01) |"), "{text}");
        assert_eq!(counts, ["1", "2", "1", "1"]);
    }
}
