//! Stores the results of the matrix below target/faults, one file per cell, so that an interrupted run can resume.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::column::Column;
use super::rows::Row;
use xtask::project::Project;

/// The outcome of a cell.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The operation succeeded despite the fault.
    #[serde(rename = "by_itself")]
    Unaffected,
    /// The operation had already succeeded. The rerun detected this and performed the remaining steps.
    #[serde(rename = "done")]
    AlreadySucceeded,
    /// The operation rolled itself back, and the rerun succeeded.
    RolledBack,
    /// The operation was interrupted, and the rerun completed it.
    #[serde(rename = "finished")]
    CompletedByRerun,
    /// The operation was interrupted. The rerun rolled it back and repeated it.
    #[serde(rename = "undone")]
    RolledBackByRerun,
    /// The operation failed or was interrupted, and kept its changes. The rerun continued from there.
    #[serde(rename = "went_on")]
    Continued,
    /// The rerun was refused. After the remedy from the refusal was applied, the next run succeeded.
    Remedied,
    /// Something was lost, or the operation did not reach its goal.
    #[default]
    #[serde(other)]
    Failed,
}

/// The result of running a cell.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Cell {
    /// The cell's name, such as `join-second-4/link-cut`.
    pub name: String,
    /// The name of the step at which the fault was injected.
    pub step: String,
    /// How the operation recovered, if it did.
    pub outcome: Outcome,
    /// The messages of the first attempt.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[serde(rename = "first")]
    pub first_attempt: String,
    /// The messages of the rerun.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rerun: String,
    /// The commands that an administrator had to run.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub remedy: String,
    /// The reason why the cell failed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// The cell's duration, excluding its setup.
    pub seconds: f64,
    /// The product version and a prefix of the binary's hash.
    pub product: String,
    /// The date of the run, in the format of `date +%F`.
    pub date: String,
}

impl Cell {
    /// Creates the result of a cell that has not finished yet.
    pub fn new(row: Row, column: Column) -> Cell {
        Cell { name: name(row, column), step: row.name().to_owned(), ..Cell::default() }
    }
}

/// Returns the name of a cell.
pub fn name(row: Row, column: Column) -> String {
    format!("{}/{}", row.id(), column.id())
}

/// The directory that holds the result files.
pub struct Record {
    dir: PathBuf,
}

impl Record {
    /// Opens the project's results.
    pub fn open(project: &Project) -> Result<Record> {
        Record::open_in(project.target().join("faults"))
    }

    /// Opens the results in `dir`, creating the directory if necessary.
    pub fn open_in(dir: PathBuf) -> Result<Record> {
        fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(Record { dir })
    }

    /// Returns the stored result of a cell, if there is one.
    pub fn get(&self, row: Row, column: Column) -> Option<Cell> {
        let text = fs::read_to_string(self.path(&name(row, column))).ok()?;
        serde_json::from_str(&text).ok()
    }

    /// Stores the result of a cell.
    pub fn add(&self, cell: &Cell) -> Result<()> {
        let path = self.path(&cell.name);
        let temporary = path.with_extension("new");
        fs::write(&temporary, serde_json::to_vec_pretty(cell)?)
            .and_then(|()| fs::rename(&temporary, &path))
            .with_context(|| format!("cannot write {}", path.display()))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{}.json", name.replace('/', "--")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_result_can_be_read_back() {
        let dir = tempfile::tempdir().unwrap();
        let record = Record::open_in(dir.path().join("faults")).unwrap();
        let (row, column) = (Row::all()[3], Column::ALL[4]);
        assert!(record.get(row, column).is_none());
        let cell = Cell { outcome: Outcome::CompletedByRerun, seconds: 3.5, ..Cell::new(row, column) };
        record.add(&cell).unwrap();
        assert_eq!(record.get(row, column).unwrap().outcome, Outcome::CompletedByRerun);
        assert!(record.get(row, Column::ALL[5]).is_none());
    }
}
