//! When each test last passed in this checkout, and over which sources: a full run that was cut off goes on where it stopped.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::command::Cmd;
use crate::project::Project;

/// The last pass of each test.
pub struct Record {
    path: PathBuf,
    passes: BTreeMap<String, Pass>,
}

/// A test that passed.
#[derive(Serialize, Deserialize, Clone)]
pub struct Pass {
    /// Day and time.
    pub when: String,
    /// What it took.
    pub seconds: u64,
    /// The digest of the sources where a full run has played it, else nothing.
    pub sources: Option<String>,
}

impl Record {
    /// The checkout's.
    pub fn open(project: &Project) -> Record {
        Record::at(project.target().join("test-logs/passed.json"))
    }

    fn at(path: PathBuf) -> Record {
        let passes = fs::read_to_string(&path).ok().and_then(|text| serde_json::from_str(&text).ok());
        Record { path, passes: passes.unwrap_or_default() }
    }

    /// When this test last passed.
    pub fn last(&self, name: &str) -> Option<&Pass> {
        self.passes.get(name)
    }

    /// Notes that a test passed.
    pub fn add(&mut self, name: &str, seconds: u64, sources: Option<String>) -> Result<()> {
        let when = Cmd::new("date").arg("+%F %H:%M").read()?.trim().to_owned();
        self.passes.insert(name.to_owned(), Pass { when, seconds, sources });
        let aside = self.path.with_extension(std::process::id().to_string());
        fs::write(&aside, serde_json::to_vec_pretty(&self.passes)?)?;
        fs::rename(&aside, &self.path).with_context(|| format!("can't write {}", self.path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_is_known_to_the_next_run() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("passed.json");
        Record::at(path.clone()).add("unit", 7, Some("one".into())).unwrap();
        let record = Record::at(path);
        assert!(record.last("lint").is_none());
        let pass = record.last("unit").unwrap();
        assert_eq!((pass.seconds, pass.sources.as_deref()), (7, Some("one")));
    }
}
