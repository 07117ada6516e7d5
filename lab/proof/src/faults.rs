//! `cargo xtask faults [--write] [--workers N] [CELL…]`: the fault matrix. Every fault is injected at every step of
//! every operation, on several groups of lab nodes in parallel. The results are stored, and `--write` puts the totals
//! into docs/crash-safety.md. This file selects the cells and distributes them among the workers.

mod cell;
mod column;
mod controller;
mod group;
mod record;
mod rows;
mod table;
mod verify;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use sha2::{Digest, Sha256};

use crate::lab::Lab;
use cell::run_cell;
use column::Column;
use group::Group;
use record::{Cell, Outcome, Record};
use rows::{Operation, Row};
use xtask::command::Cmd;
use xtask::duration::format_duration;
use xtask::project::Project;

const USAGE: &str = "\
usage: cargo xtask faults [--write] [--workers N] [--binary FILE] [CELL…]

CELL is a cell name prefix (join-second, join-second-4/, join-second-4/link-cut) or a column (/link-cut).
The specified cells are always run. Without CELL, all cells that have not passed yet are run.
--workers 0 runs no cells. --binary FILE tests that binary instead of building one.";
/// Default number of three-node groups that run in parallel. One host can handle them because a cell spends most of its
/// time waiting.
const WORKERS: usize = 4;

/// The command-line options.
#[derive(Default)]
struct Options {
    should_write: bool,
    workers: usize,
    binary: Option<PathBuf>,
    cells: Vec<String>,
}

/// The cells that remain to be run, and counts of the completed ones.
struct Queue {
    cells: Vec<(Row, Column)>,
    completed: usize,
    failed: usize,
}

/// Runs the selected cells and fails if any of them fails.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let options = parse(args)?;
    let record = Record::open(project)?;
    let is_selected = |name: &str| {
        options.cells.iter().any(|cell| match cell.strip_prefix('/') {
            Some(column) => name.ends_with(&format!("/{column}")),
            None => name == cell || name.starts_with(cell.as_str()),
        })
    };
    let is_pending = |(row, column): &(Row, Column)| match options.cells.is_empty() {
        true => record.get(*row, *column).is_none_or(|cell| cell.outcome == Outcome::Failed),
        false => is_selected(&record::name(*row, *column)),
    };
    let cells: Vec<(Row, Column)> = all_cells().into_iter().filter(is_pending).collect();
    ensure!(options.cells.is_empty() || !cells.is_empty(), "no cell matches\n\n{USAGE}");
    let failed = if options.workers == 0 { 0 } else { run_cells(project, &record, cells, &options)? };
    if options.should_write {
        table::write(project, &record)?;
    }
    if failed > 0 {
        bail!("{failed} cells failed: see {}", project.target().join("faults").display())
    } else {
        Ok(())
    }
}

/// Returns all cells of the matrix whose fault applies to the operation.
fn all_cells() -> Vec<(Row, Column)> {
    let cells_of_row = |row: Row| Column::ALL.into_iter().map(move |column| (row, column));
    Row::all()
        .into_iter()
        .flat_map(cells_of_row)
        .filter(|(row, column)| column.is_possible(row.operation))
        .collect()
}

/// Runs the cells in parallel, with one group of nodes per worker. Returns the number of failed cells.
fn run_cells(
    project: &Project,
    record: &Record,
    cells: Vec<(Row, Column)>,
    options: &Options,
) -> Result<usize> {
    let workers = options.workers;
    if cells.is_empty() {
        println!("all cells have already been run");
        return Ok(0);
    }
    let program = match &options.binary {
        Some(binary) => binary.clone(),
        None => {
            xtask::stage::for_tests(project)?;
            xtask::stage::staged_program(project)
        }
    };
    let mut lab = crate::lab::open(project)?;
    lab.uses_nsenter = true;
    // Build the image, then start any nodes that an interrupted run left powered off.
    lab.up(1)?;
    for node in Lab::nodes()?.into_iter().filter(|node| lab.exec(*node, &["true"]).is_err()) {
        lab.start(node)?;
    }
    lab.set_delays(false)?;
    let (total, product, date) =
        (cells.len(), product_version(&program)?, Cmd::new("date").arg("+%F").read()?);
    let queue = Mutex::new(Queue { cells, completed: 0, failed: 0 });
    let start = Instant::now();
    std::thread::scope(|threads| -> Result<()> {
        let handles: Vec<_> = (0..workers)
            .map(|worker_index| {
                let (lab, queue, product, date, program) = (&lab, &queue, &product, date.trim(), &program);
                threads.spawn(move || -> Result<()> {
                    let mut group = Group::new(program, lab, worker_index);
                    group.adopt_existing()?;
                    while let Some((row, column)) =
                        next_cell(queue, group.member_count(), worker_index, workers)
                    {
                        let started = Instant::now();
                        let mut cell = run_with_retries(&mut group, row, column);
                        (cell.product, cell.date) = (product.clone(), date.to_owned());
                        record.add(&cell)?;
                        let mut state = queue.lock().unwrap_or_else(PoisonError::into_inner);
                        state.completed += 1;
                        state.failed += usize::from(cell.outcome == Outcome::Failed);
                        println!(
                            "[{}/{total} {}] {:40} {:28} {:12} {:>6} {}",
                            state.completed,
                            format_duration(start.elapsed()),
                            cell.name,
                            cell.step,
                            table::label(cell.outcome),
                            format_duration(started.elapsed()),
                            cell.error
                        );
                    }
                    Ok(())
                })
            })
            .collect();
        handles
            .into_iter()
            .try_for_each(|handle| handle.join().unwrap_or_else(|_| bail!("a worker panicked")))
    })?;
    lab.set_delays(true)?;
    let failed = queue.lock().unwrap_or_else(PoisonError::into_inner).failed;
    println!("{} of {total} cells passed", total - failed);
    Ok(failed)
}

/// Takes the next cell from the queue, preferring one that starts from the state in which the previous cell left the
/// group. Even-numbered groups run the cells with up to two nodes first.
fn next_cell(
    queue: &Mutex<Queue>,
    member_count: Option<usize>,
    worker_index: usize,
    workers: usize,
) -> Option<(Row, Column)> {
    let mut state = queue.lock().unwrap_or_else(PoisonError::into_inner);
    let is_preferred =
        |(row, _): &(Row, Column)| (row.operation <= Operation::JoinSecond) == worker_index.is_multiple_of(2);
    let matches_state = |(row, _): &(Row, Column)| Some(row.operation.member_counts().0) == member_count;
    let find = |predicate: &dyn Fn(&(Row, Column)) -> bool| state.cells.iter().position(predicate);
    let index = match workers {
        1 => 0,
        _ => find(&|cell| is_preferred(cell) && matches_state(cell))
            .or_else(|| find(&is_preferred))
            .or_else(|| find(&matches_state))
            .unwrap_or(0),
    };
    (!state.cells.is_empty()).then(|| state.cells.remove(index))
}

/// Runs a cell, and retries it if the fault was injected too late because the host was busy.
fn run_with_retries(group: &mut Group<'_>, row: Row, column: Column) -> Cell {
    let mut attempts = 0;
    loop {
        attempts += 1;
        match run_cell(group, row, column) {
            Ok(cell) => return cell,
            Err(error) => {
                group.invalidate();
                let error = format!("{error:#}");
                if attempts == 3 || !error.contains("too late") {
                    return Cell { error, ..Cell::new(row, column) };
                }
            }
        }
    }
}

fn parse(args: &[String]) -> Result<Options> {
    let mut options = Options { should_write: false, workers: WORKERS, binary: None, cells: Vec::new() };
    let mut remaining = args.iter();
    while let Some(arg) = remaining.next() {
        match arg.as_str() {
            "--write" => options.should_write = true,
            "--binary" => options.binary = Some(remaining.next().context(USAGE)?.into()),
            "--workers" => options.workers = remaining.next().context(USAGE)?.parse().context(USAGE)?,
            other if other.starts_with('-') => bail!(USAGE),
            other => options.cells.push(other.to_owned()),
        }
    }
    ensure!(options.workers <= 12, "at most 12 workers (36 nodes) are supported");
    Ok(options)
}

/// Returns the product version and a prefix of the binary's hash. A commit ID would not identify a binary passed with
/// `--binary`.
fn product_version(program: &Path) -> Result<String> {
    let hash =
        Sha256::digest(fs::read(program).with_context(|| format!("cannot read {}", program.display()))?);
    let hash: String = hash.iter().take(4).map(|byte| format!("{byte:02x}")).collect();
    Ok(format!("{} ({hash})", env!("CARGO_PKG_VERSION")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_tests_list_exactly_the_matrix_rows() {
        let long_tests = xtask::long_tests::read(&Project::locate().unwrap()).unwrap();
        let mut listed =
            Vec::from_iter(long_tests.iter().filter_map(|test| test.name.strip_prefix("faults-")));
        let mut rows = Vec::from_iter(all_cells().iter().map(|(row, _)| row.id()));
        listed.sort_unstable();
        rows.sort();
        rows.dedup();
        assert_eq!(listed, rows);
    }

    #[test]
    fn cell_names_are_unique() {
        let mut names: Vec<String> =
            all_cells().iter().map(|(row, column)| record::name(*row, *column)).collect();
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
        assert_eq!(count, 61 * 12 - 6);
    }
}
