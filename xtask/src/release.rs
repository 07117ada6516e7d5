//! `cargo xtask release`: builds the packages, but only if every long test has passed with this version.

use std::fs;

use anyhow::{Context, Result, ensure};
use xtask::long_tests::{self, LongTest, VERSION};
use xtask::project::Project;
use xtask::{package, pages};

/// Runs the `release` command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask release");
    let galaxy = fs::read_to_string(project.path("collection/galaxy.yml")).context("galaxy.yml")?;
    let result =
        require_current(&long_tests::read(project)?, VERSION).and_then(|()| package::run(project, &[]));
    // The warning comes last, so that the output of the build does not bury it.
    if let Some(warning) = repository_warning(&galaxy) {
        eprintln!("warning: {warning}");
    }
    result
}

fn repository_warning(galaxy: &str) -> Option<&'static str> {
    pages::repository(galaxy).is_none().then_some(
        "`repository` in collection/galaxy.yml is a placeholder, so Galaxy would link to an address that does not exist: \
         set it and build again before you publish the packages",
    )
}

fn require_current(tests: &[LongTest], version: &str) -> Result<()> {
    let stale: Vec<String> =
        tests.iter().filter(|test| !test.is_current(version)).map(LongTest::to_string).collect();
    ensure!(
        stale.is_empty(),
        "these long tests have not passed with version {version}:\n{}\n{} of {} are stale: run `cargo xtask test --full`, or \
         `cargo xtask test --stale MINUTES` until none is left",
        stale.join("\n"),
        stale.len(),
        tests.len(),
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_placeholder_repository_causes_a_warning() {
        assert!(repository_warning("repository: https://example.org/sddc/pve\n").is_some());
        assert_eq!(repository_warning("repository: https://git.test/r\n"), None);
    }

    #[test]
    fn one_stale_test_blocks_a_release() {
        let check = |line: &str| {
            let tests = long_tests::parse(&format!("[a]\nfine 1 2.0.0 2030-01-01\n{line}")).unwrap();
            require_current(&tests, "2.0.0").map_err(|error| error.to_string())
        };
        assert_eq!(check("other 1 2.0.0 2030-01-01"), Ok(()));
        for state in ["never", "1.0.0 2030-01-01", "2.0.0 2030-01-01 failed", "2.0.0 2030-01-01 flaky"] {
            let message = check(&format!("other 1 {state}")).unwrap_err();
            assert!(message.contains("\nother ") && message.contains("1 of 2 are stale"), "{message}");
        }
    }
}
