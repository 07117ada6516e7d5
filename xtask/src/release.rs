//! `cargo xtask release`: builds the packages, but only if every long test has passed with this version.

use anyhow::{Result, ensure};
use xtask::long_tests::{self, LongTest, VERSION};
use xtask::package;
use xtask::project::Project;

/// Runs the `release` command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask release");
    require_current(&long_tests::read(project)?, VERSION)?;
    package::run(project, &[])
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
