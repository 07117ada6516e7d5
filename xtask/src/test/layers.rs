//! The layers of `cargo xtask test`. Each can be run alone: what it needs
//! and does not find, it makes.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result};
use serde_json::Value;
use xtask::unable::Unable;

use super::{collection, packages, sanity};
use crate::command::Cmd;
use crate::project::Project;
use crate::{build, lab_number, proof, reference, report, stage, tidy, tool, venv};

/// A queue of tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Tests that compile. They run one at a time, since cargo locks its directory.
    Cargo,
    /// Tests that use Python's and Ansible's tools. They run one at a time, beside the compiler.
    Tools,
    /// Tests on nodes. They run after all others, on two labs.
    Lab,
}

/// A test that is defined here, as opposed to a scenario of `proof`.
pub struct Layer {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it proves, in a few words.
    pub what: &'static str,
    /// The layers that must pass first.
    pub needs: &'static [&'static str],
    /// Whether `cargo xtask test` runs it without arguments. Each other layer is named in `.ci/run` or is a long test.
    pub is_default: bool,
    /// The queue that it waits in.
    pub lane: Lane,
    /// The test itself.
    pub run: Body,
}

type Body = fn(&Project) -> Result<()>;

/// What a test on nodes needs.
pub const ON_NODES: &[&str] = &["build", "venv", "image"];

impl Layer {
    /// The layer of this name.
    pub fn named(name: &str) -> Option<&'static Layer> {
        LAYERS.iter().find(|layer| layer.name == name)
    }

    /// Makes it part of the README's test command.
    const fn by_default(self) -> Layer {
        Layer { is_default: true, ..self }
    }
}

/// A layer that compiles.
const fn cargo(name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { name, what, needs: &[], is_default: false, lane: Lane::Cargo, run }
}

/// A layer that runs other tools and needs no other layer.
const fn tool(name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { lane: Lane::Tools, ..cargo(name, what, run) }
}

/// A layer that checks the staged collection.
const fn staged(name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { needs: &["build", "venv"], ..tool(name, what, run) }
}

/// A layer that runs on lab nodes.
const fn on_nodes(name: &'static str, what: &'static str, run: Body) -> Layer {
    Layer { needs: ON_NODES, lane: Lane::Lab, ..cargo(name, what, run) }
}

/// Every layer, in the order of running within its lane.
pub const LAYERS: &[Layer] = &[
    cargo("build", "the collection, with its programs", stage::for_tests).by_default(),
    tool("venv", "ansible-core and tools at their pinned versions", venv::ensure).by_default(),
    staged("image", "Debian for the lab's nodes", |project| proof::become_it(project, &["lab", "base"]))
        .by_default(),
    cargo("unit", "plans, parsers, modules over a fake root", unit).by_default(),
    staged("action", "the plugins", collection::action).by_default(),
    staged("reference", "the pages of modules, variables and checks are current", reference::is_fresh)
        .by_default(),
    on_nodes("playbooks", "site.yml and check.yml on three nodes", |project| scenario(project, "playbooks"))
        .by_default(),
    on_nodes("playbooks-three", "the playbooks that maintain a cluster, on three nodes", |project| {
        scenario(project, "playbooks-three")
    }),
    on_nodes("playbooks-pair", "the other playbooks, on two nodes", |project| {
        scenario(project, "playbooks-pair")
    }),
    staged("alerts", "alert rules and routes under Debian's promtool and Alertmanager", collection::alerts),
    tool("fmt", "Rust is formatted", fmt),
    tool("tidy", "invariants of ARCHITECTURE.md", |project| tidy::run(project, &[])),
    cargo("clippy", "no warning in any target", clippy),
    staged("roles", "role variables, defaults and their declarations", collection::roles),
    staged("lint", "ansible-lint production, yamllint, ruff, mypy", collection::lint),
    staged(
        "shipped",
        "the optimised programs are static and within their size limit; later tests use them",
        shipped,
    ),
    cargo("contract", "the emulator answers as genuine nodes did", |project| contract(project)?.run()),
    cargo("parsers", "parsers with many more cases, and much more text", parsers),
    Layer {
        needs: &["venv"],
        ..cargo("differential", "arguments as ansible-core itself takes them", differential)
    },
    tool("workflow", "actionlint accepts the workflow for GitHub", workflow),
    staged("manual", "ansible-doc shows every module and role", collection::manual),
    staged("sanity", "ansible-test's own tests of a collection", sanity::sanity),
    staged("galaxy", "Galaxy's importer, installation from the tarball", collection::galaxy),
    staged("wheel", "wheel and tarball, installed and used without Rust", packages::packages),
    staged("browser", "the report in Chromium: escaped, legible, nothing from elsewhere", report::report),
    on_nodes("lab", "nodes, networks and faults of the lab itself", |project| {
        proof::become_it(project, &["lab", "selftest"])
    }),
    on_nodes(
        "contract-lab",
        "the emulator answers as genuine nodes did, over real systemd and corosync",
        |project| {
            proof::program(project)?.args(["lab", "up"]).run()?;
            contract(project)?.env("PVE_LAB", "1").run()
        },
    ),
    on_nodes("molecule", "site.yml under Molecule: check, converge, idempotence, verify", |project| {
        molecule(project, "default")?.run()
    }),
    on_nodes("molecule-modules", "the README's play under Molecule", |project| {
        molecule(project, "modules")?.run()
    }),
    on_nodes("molecule-api", "site.yml under Molecule, joining over the API", |project| {
        molecule(project, "methods")?.env("PVE_JOIN_METHOD", "api").run()
    }),
    on_nodes("soak", "form, add, rejoin, remove, reset: nothing piles up", |project| {
        proof::become_it(project, &["layer", "soak"])
    }),
];

fn scenario(project: &Project, name: &str) -> Result<()> {
    proof::become_it(project, &["acceptance", name])
}

fn fmt(project: &Project) -> Result<()> {
    component("rustfmt", "fmt")?;
    Cmd::cargo().args(["fmt", "--all", "--check"]).dir(project.root()).run()
}

/// Debian has no actionlint.
fn workflow(project: &Project) -> Result<()> {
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

fn clippy(project: &Project) -> Result<()> {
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

fn unit(project: &Project) -> Result<()> {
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
fn parsers(project: &Project) -> Result<()> {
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

/// Stages the optimised programs in place of the development build, for the rest of the run.
fn shipped(project: &Project) -> Result<()> {
    stage::stage(project, &[None])?;
    build::run(project, &[])
}

fn differential(project: &Project) -> Result<()> {
    venv::ensure(project)?;
    venv::program(project, "python")
        .arg("modules/ansible-module/tests/differential/compare.py")
        .arg("--validator")
        .arg(build::example(project, "validate")?)
        .args(["--cases", "20000"])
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
