//! The layers of `cargo xtask test`. Each can be run alone: what it needs
//! and does not find, it makes.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result};
use serde_json::Value;
use xtask::unable::Unable;

use self::When::{Always, Ci, Rota};
use super::{collection, packages, sanity};
use crate::command::Cmd;
use crate::project::Project;
use crate::{build, lab_number, proof, reference, report, stage, tidy, tool, venv};

/// Layers that take turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// They would wait for cargo's lock on its directory anyway.
    Cargo,
    /// Python's and Ansible's tools.
    Tools,
    /// On the lab that the caller has chosen.
    Lab,
    /// On the lab beside it.
    SecondLab,
}

impl Lane {
    /// Each of them.
    pub const ALL: [Lane; 4] = [Lane::Cargo, Lane::Tools, Lane::Lab, Lane::SecondLab];

    /// Whether its layers leave nodes behind.
    pub fn has_lab(self) -> bool {
        matches!(self, Lane::Lab | Lane::SecondLab)
    }
}

/// A part of the whole test.
pub struct Layer {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it proves, in a few words.
    pub what: &'static str,
    /// Layers that must have passed for this one to say anything.
    pub needs: &'static [&'static str],
    /// Which runs have it.
    pub when: When,
    /// With which layers it takes turns.
    pub lane: Lane,
    /// The layer itself; the flag asks for its long form, where it has one.
    pub run: Body,
}

type Body = fn(&Project, bool) -> Result<()>;

/// Which runs have a layer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// The README's command too.
    Always,
    /// Each run of CI.
    Ci,
    /// Those that have its line of the rota.
    Rota,
}

/// What a test on nodes needs.
pub const ON_NODES: &[&str] = &["build", "venv", "image"];

impl Layer {
    /// The layer of this name.
    pub fn named(name: &str) -> Option<&'static Layer> {
        LAYERS.iter().find(|layer| layer.name == name)
    }
}

/// One that compiles.
const fn cargo(when: When, name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { name, what, needs: &[], when, lane: Lane::Cargo, run }
}

/// One that needs nothing.
const fn tool(when: When, name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { lane: Lane::Tools, ..cargo(when, name, what, run) }
}

/// One that looks at the staged collection.
const fn staged(when: When, name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { needs: &["build", "venv"], ..tool(when, name, what, run) }
}

/// One that plays on nodes, when the rota says so.
const fn played(name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { needs: ON_NODES, lane: Lane::Lab, ..cargo(Rota, name, what, run) }
}

const METHOD: &str = "site.yml under Molecule with another way to join";

/// Every layer, in the order of running within its lane.
pub const LAYERS: &[Layer] = &[
    cargo(Always, "build", "the collection, with its programs", |project, _| stage::for_tests(project)),
    tool(Always, "venv", "ansible-core and tools at their pinned versions", |project, _| {
        venv::ensure(project)
    }),
    Layer {
        lane: Lane::Lab,
        ..cargo(Always, "image", "Debian for the lab's nodes", |project, _| {
            proof::become_it(project, &["lab", "base"])
        })
    },
    cargo(Always, "unit", "plans, parsers, modules over a fake root", unit),
    staged(Always, "action", "the plugins", collection::action),
    staged(
        Always,
        "reference",
        "the pages of modules, variables and checks are current",
        reference::is_fresh,
    ),
    Layer {
        when: Always,
        ..played("playbooks", "each playbook, on a cluster in the lab", |project, _| {
            proof::become_it(project, &["acceptance", "playbooks"])
        })
    },
    tool(Ci, "fmt", "Rust is formatted", fmt),
    tool(Ci, "tidy", "invariants of ARCHITECTURE.md", |project, _| tidy::run(project, &[])),
    cargo(Ci, "clippy", "no warning in any target", clippy),
    staged(Ci, "roles", "role variables, defaults and their declarations", collection::roles),
    staged(Ci, "lint", "ansible-lint production, yamllint, ruff, mypy", collection::lint),
    staged(
        Rota,
        "shipped",
        "this run plays the optimised programs: static, and within their budget",
        shipped,
    ),
    cargo(Rota, "contract", "the emulator answers as genuine nodes did", |project, _| {
        contract(project)?.run()
    }),
    cargo(Rota, "parsers", "parsers with many more cases, and much more text", parsers),
    Layer {
        needs: &["venv"],
        ..cargo(Rota, "differential", "arguments as ansible-core itself takes them", differential)
    },
    tool(Rota, "workflow", "actionlint accepts the workflow for GitHub", workflow),
    staged(Rota, "manual", "ansible-doc shows every module and role", collection::manual),
    staged(Rota, "sanity", "ansible-test's own tests of a collection", sanity::sanity),
    staged(Rota, "galaxy", "Galaxy's importer, installation from the tarball", collection::galaxy),
    staged(Rota, "wheel", "wheel and tarball, installed and used without Rust", packages::packages),
    staged(
        Rota,
        "browser",
        "the report in Chromium: escaped, legible, nothing from elsewhere",
        report::report,
    ),
    played("lab", "nodes, networks and faults of the lab itself", |project, _| {
        proof::become_it(project, &["lab", "selftest"])
    }),
    played("contract-lab", "so does the emulator over genuine systemd and corosync", |project, _| {
        proof::program(project)?.args(["lab", "up"]).run()?;
        contract(project)?.env("PVE_LAB", "1").run()
    }),
    played("molecule", "site.yml under Molecule: check, converge, idempotence, verify", |project, _| {
        molecule(project, "default")?.run()
    }),
    played("molecule-modules", "the README's play under Molecule", |project, _| {
        molecule(project, "modules")?.run()
    }),
    played("molecule-ticket", METHOD, |project, _| method(project, "ticket")),
    played("molecule-token", METHOD, |project, _| method(project, "token")),
    played("molecule-ssh", METHOD, |project, _| method(project, "ssh")),
    played("molecule-api", METHOD, |project, _| method(project, "api")),
    played("molecule-expect", METHOD, |project, _| method(project, "expect")),
    played("molecule-auto", METHOD, |project, _| method(project, "auto")),
    played("soak", "form, add, rejoin, remove, reset: nothing piles up", |project, is_full| {
        proof::become_it(project, &["layer", "soak", if is_full { "all" } else { "few" }])
    }),
];

fn fmt(project: &Project, _: bool) -> Result<()> {
    component("rustfmt", "fmt")?;
    Cmd::cargo().args(["fmt", "--all", "--check"]).dir(project.root()).run()
}

/// Debian has no actionlint.
fn workflow(project: &Project, _: bool) -> Result<()> {
    let place = project.target().join("actionlint");
    let program = tool::find("actionlint").unwrap_or(place.join("bin/actionlint"));
    if !program.exists() {
        let remedy =
            || Unable("actionlint is missing: install it, or micromamba, which brings it".to_owned());
        Cmd::new(tool::find("micromamba").ok_or_else(remedy)?)
            .args(["create", "--yes", "--quiet", "--channel", "conda-forge", "actionlint", "--prefix"])
            .arg(&place)
            .run()?;
    }
    let path = format!("{}:{}", place.join("bin").display(), env::var("PATH").unwrap_or_default());
    Cmd::new(program).env("PATH", path).dir(project.root()).run()
}

fn clippy(project: &Project, _: bool) -> Result<()> {
    component("clippy", "clippy")?;
    tool::linker()?;
    Cmd::cargo()
        .args([
            "clippy",
            "--locked",
            "--workspace",
            "--all-targets",
            "--test=contract",
            "--all-features",
            "--",
            "-D",
            "warnings",
        ])
        .dir(project.root())
        .run()
}

fn unit(project: &Project, _: bool) -> Result<()> {
    let tests = integration_tests(project)?;
    build::development(project, "test")?
        .args(["--no-fail-fast", "--lib", "--bins"])
        .args(tests.iter().flat_map(|name| ["--test", name.as_str()]))
        .args(["--", "--quiet"])
        .args(tool::is_root().then_some("--include-ignored"))
        // The tests look at the names and addresses of the first lab.
        .env_remove("SDDC_PVE_LAB")
        .env("TMPDIR", memory_or_disk())
        .run()
}

/// With as much text as the host seam lets through.
fn parsers(project: &Project, _: bool) -> Result<()> {
    tool::linker()?;
    Cmd::cargo()
        .args(["test", "--locked", "--profile", "quick", "--package", "programs", "--test", "parsers"])
        .env("PROPTEST_CASES", "20000")
        .env("PARSER_MIB", "32")
        .dir(project.root())
        .run()
}

/// Where fake nodes have their files. Each file is synced, which on a disk that labs use too is most of the tests' time.
pub fn memory_or_disk() -> PathBuf {
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let memory = mounts.lines().rfind(|line| line.contains(" /dev/shm tmpfs "));
    // Some tests run programs from there.
    if memory.is_some_and(|line| !line.contains("noexec")) { "/dev/shm".into() } else { env::temp_dir() }
}

/// Where a run has this layer, `build` has staged the optimised programs for all of it.
fn shipped(project: &Project, _: bool) -> Result<()> {
    build::run(project, &[])
}

fn differential(project: &Project, is_full: bool) -> Result<()> {
    venv::ensure(project)?;
    venv::program(project, "python")
        .arg("modules/ansible-module/tests/differential/compare.py")
        .arg("--validator")
        .arg(build::example(project, "validate")?)
        .args(["--cases", if is_full { "20000" } else { "2000" }])
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .run()
}

/// On nodes that fake systemd and corosync, unless the environment names the lab.
fn contract(project: &Project) -> Result<Cmd> {
    Ok(build::development(project, "test")?.args(["--quiet", "--test", "contract"]))
}

fn molecule(project: &Project, scenario: &str) -> Result<Cmd> {
    collection::prepare(project)?;
    // The scenarios find the inventory by the number, and two labs may play the same one.
    let cmd = venv::program(project, "molecule").env(lab_number::VARIABLE, lab_number::word());
    let state = project.target().join(format!("molecule{}/{scenario}", lab_number::word()));
    Ok(cmd.env("MOLECULE_EPHEMERAL_DIRECTORY", state).args(["test", "--scenario-name", scenario]))
}

fn method(project: &Project, method: &str) -> Result<()> {
    molecule(project, "methods")?.env("PVE_JOIN_METHOD", method).run()
}

fn component(name: &str, subcommand: &str) -> Result<()> {
    let is_there = Cmd::cargo().args([subcommand, "--version"]).succeeds();
    anyhow::ensure!(is_there, "cargo {subcommand} is missing: run `rustup component add {name}`");
    Ok(())
}

/// The names of the integration tests that a plain `cargo test` runs.
fn integration_tests(project: &Project) -> Result<Vec<String>> {
    let metadata = Cmd::cargo()
        .args(["metadata", "--locked", "--no-deps", "--format-version", "1"])
        .dir(project.root())
        .read()?;
    let metadata: Value = serde_json::from_str(&metadata).context("cargo metadata")?;
    let targets = metadata["packages"].as_array().into_iter().flatten();
    let targets = targets.flat_map(|package| package["targets"].as_array().into_iter().flatten());
    let tests = targets.filter(|target| target["kind"][0] == "test" && target["test"] == true);
    let mut names: Vec<String> = tests.filter_map(|test| test["name"].as_str()).map(str::to_owned).collect();
    names.sort();
    names.dedup();
    Ok(names)
}
