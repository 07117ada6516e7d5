//! `cargo xtask check`: what a person runs after an edit. Formats, invariants, and the unit tests of the areas that differ from
//! the last commit; needs neither root nor Docker.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::command::Cmd;
use crate::project::Project;
use crate::{build, change, test, tidy, venv};

/// The command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask check");
    let mut changed = change::since(project, "HEAD")?;
    if let (true, Some(base)) = (changed.is_empty(), change::base(project)?) {
        changed = change::since(project, &base)?;
    }
    let with = |ending: &str| -> Vec<&String> {
        changed.iter().filter(|path| path.ends_with(ending) && project.path(path).exists()).collect()
    };
    Cmd::cargo().args(["fmt", "--all", "--check"]).dir(project.root()).run()?;
    tidy::run(project, &[])?;
    for (program, option, files) in [("yamllint", "--strict", with(".yml")), ("ruff", "check", with(".py"))] {
        if !files.is_empty() {
            venv::ensure(project)?;
            venv::program(project, program).arg(option).args(files).run()?;
        }
    }
    let areas: BTreeSet<(&str, &str)> = changed.iter().filter_map(|path| area(path)).collect();
    if areas.is_empty() {
        println!("no Rust has changed: `cargo xtask test` plays the playbooks");
        return Ok(());
    }
    let cargo = build::development(project, "test")?.args(["--quiet", "--no-fail-fast"]);
    let targets: BTreeSet<&str> = areas.iter().flat_map(|(targets, _)| targets.split(' ')).collect();
    let cargo = cargo.args(targets).arg("--").args(areas.iter().map(|(_, filter)| filter));
    cargo.env_remove("SDDC_PVE_LAB").env("TMPDIR", test::memory_or_disk()).run()
}

/// The targets that have the tests of a source file, and a word in their names: the first module below the crate. `ceph` so finds
/// the tests of the modules `pve_ceph…` too.
fn area(path: &str) -> Option<(&'static str, &str)> {
    let (package, below) = path.split_once("/src/").filter(|_| path.ends_with(".rs"))?;
    let module = Path::new(below.split('/').next()?).file_stem()?.to_str()?;
    let targets = if package.starts_with("modules/") { "--lib" } else { "--lib --bins" };
    Some((targets, if ["lib", "main"].contains(&module) { "" } else { module }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_the_tests_of_its_first_module() {
        assert_eq!(area("modules/pve/src/ceph/plan/osds.rs"), Some(("--lib", "ceph")));
        assert_eq!(area("xtask/src/rota.rs"), Some(("--lib --bins", "rota")));
        assert_eq!(area("modules/pve/src/lib.rs"), Some(("--lib", "")));
        assert_eq!(area("collection/roles/ha/tasks/main.yml"), None);
    }
}
