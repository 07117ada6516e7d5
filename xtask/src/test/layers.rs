//! The layers of `cargo xtask test`. Each layer can run on its own, because it builds any missing prerequisites.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result};
use serde_json::Value;
use xtask::cannot_run::CannotRun;

use super::{collection, packages, sanity};
use crate::command::Cmd;
use crate::project::Project;
use crate::{build, lab_number, package, proof, reference, report, stage, tidy, tool, venv, website};

/// A queue of tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Tests that compile code. They run one at a time, because cargo locks its target directory.
    Cargo,
    /// Tests that use Python and Ansible tools. They run one at a time, in parallel with the compiler.
    Tools,
    /// Tests on nodes. They run after all others, on two labs.
    Lab,
}

/// A test that is defined here, as opposed to a scenario of `proof`.
pub struct Layer {
    /// The name of the layer on the command line.
    pub name: &'static str,
    /// A short description of what the layer verifies.
    pub description: &'static str,
    /// The layers that must pass first.
    pub prerequisites: &'static [&'static str],
    /// Whether `cargo xtask test` runs the layer when given no arguments. Every other layer is listed in `.ci/run` or
    /// is a long test.
    pub is_default: bool,
    /// The queue that the layer runs in.
    pub lane: Lane,
    /// The function that runs the test.
    pub run: LayerFn,
}

type LayerFn = fn(&Project) -> Result<()>;

/// The layers that a test on nodes requires.
pub const NODE_PREREQUISITES: &[&str] = &["build", "venv", "image"];

impl Layer {
    /// Looks up a layer by name.
    pub fn find(name: &str) -> Option<&'static Layer> {
        LAYERS.iter().find(|layer| layer.name == name)
    }

    /// Sets the layers that must pass first.
    const fn after(self, prerequisites: &'static [&'static str]) -> Layer {
        Layer { prerequisites, ..self }
    }

    /// Marks the layer as one that `cargo xtask test` runs when given no arguments.
    const fn by_default(self) -> Layer {
        Layer { is_default: true, ..self }
    }
}

/// Defines a layer that compiles code.
const fn cargo(name: &'static str, description: &'static str, run: LayerFn) -> Layer {
    Layer { name, description, prerequisites: &[], is_default: false, lane: Lane::Cargo, run }
}

/// Defines a layer that runs other tools and requires no other layer.
const fn tool(name: &'static str, description: &'static str, run: LayerFn) -> Layer {
    Layer { lane: Lane::Tools, ..cargo(name, description, run) }
}

/// Defines a layer that checks the staged collection.
const fn staged(name: &'static str, description: &'static str, run: LayerFn) -> Layer {
    tool(name, description, run).after(&["build", "venv"])
}

/// Defines a layer that runs on lab nodes.
const fn on_nodes(name: &'static str, description: &'static str, run: LayerFn) -> Layer {
    Layer { prerequisites: NODE_PREREQUISITES, lane: Lane::Lab, ..cargo(name, description, run) }
}

/// All layers, in the order in which they run within their lane.
pub const LAYERS: &[Layer] = &[
    cargo("build", "the collection, its binaries and the scenarios", |project| {
        build::with_scenarios(project)?;
        stage::for_tests(project)
    })
    .by_default(),
    tool("ansible", "ansible-core and pytest at their pinned versions", venv::ensure_test_packages)
        .by_default(),
    tool("venv", "the linters, Molecule and the packaging tools at their pinned versions", venv::ensure),
    tool("image", "the Debian base image for the lab nodes", |project| {
        proof::exec(project, &["lab", "base"])
    })
    .after(&["build"])
    .by_default(),
    cargo("unit", "plans, parsers and modules, run against a fake root", unit).by_default(),
    tool("action", "the plugins", collection::action).after(&["build", "ansible"]).by_default(),
    tool(
        "reference",
        "the module, variable, check and alert references are up to date",
        reference::check_up_to_date,
    )
    .after(&["build", "ansible"])
    .by_default(),
    on_nodes("playbooks", "site.yml and check.yml on three nodes", |project| scenario(project, "playbooks"))
        .after(&["build", "ansible", "image"])
        .by_default(),
    on_nodes("playbooks-three", "the playbooks that maintain a cluster, on three nodes", |project| {
        scenario(project, "playbooks-three")
    }),
    on_nodes("playbooks-pair", "the other playbooks, on two nodes", |project| {
        scenario(project, "playbooks-pair")
    }),
    staged("alerts", "alert rules and routing, with Debian's promtool and Alertmanager", collection::alerts),
    tool("fmt", "the Rust code is formatted", fmt),
    tool("tidy", "invariants of ARCHITECTURE.md", |project| tidy::run(project, &[])),
    cargo("clippy", "no warnings in any target", clippy),
    staged("roles", "role variables, defaults and their declarations", collection::roles),
    staged("lint", "ansible-lint production, yamllint, ruff, mypy", collection::lint),
    tool("website", "the manual builds as a website, without broken links", website::build).after(&["venv"]),
    staged(
        "shipped",
        "the optimised binaries are static, and they and the tarball are small enough; later tests use them",
        shipped,
    ),
    cargo("parsers", "parsers with many more cases and much larger input", parsers),
    cargo("differential", "argument validation matches ansible-core", differential).after(&["venv"]),
    cargo("drift", "the simulator runs the playbooks as ansible-core does", |project| {
        build::dev_cargo(project, "test")?.args(["--quiet", "--test", "drift"]).run()
    })
    .after(&["venv"]),
    tool("workflow", "actionlint accepts the GitHub workflow", workflow),
    staged("manual", "ansible-doc shows every module and role", collection::manual),
    staged("sanity", "ansible-test's sanity tests for collections", sanity::sanity),
    staged("galaxy", "the Galaxy importer and installation from the tarball", collection::galaxy),
    staged("wheel", "wheel and tarball, installed and used without Rust", packages::packages),
    staged("browser", "the report in Chromium: escaped, legible and self-contained", report::report),
    tool("website-browser", "the website's search and diagrams in Chromium", website::test_in_browser)
        .after(&["venv", "website"]),
    on_nodes("lab", "the lab's own nodes, networks and fault injection", |project| {
        proof::exec(project, &["lab", "selftest"])
    }),
    on_nodes("contract", "the emulator matches recordings of real nodes", contract),
    on_nodes("molecule", "site.yml under Molecule: check, converge, idempotence, verify", |project| {
        molecule(project, "default")?.run()
    }),
    on_nodes("molecule-modules", "the README's play under Molecule", |project| {
        molecule(project, "modules")?.run()
    }),
    on_nodes("soak", "form, add, rejoin, remove and reset without accumulating leftovers", |project| {
        proof::exec(project, &["short-soak"])
    }),
];

fn scenario(project: &Project, name: &str) -> Result<()> {
    proof::exec(project, &["acceptance", name])
}

fn fmt(project: &Project) -> Result<()> {
    require_component("rustfmt", "fmt")?;
    Cmd::cargo().args(["fmt", "--all", "--check"]).dir(project.root()).run()
}

/// Runs actionlint. Debian does not package it, so it is installed from conda-forge if it is missing.
fn workflow(project: &Project) -> Result<()> {
    let prefix = project.target().join("actionlint");
    let program = tool::find("actionlint").unwrap_or(prefix.join("bin/actionlint"));
    if !program.exists() {
        let missing_tool_error = || {
            CannotRun(
                "actionlint is missing: install it, or install micromamba so that it can be downloaded"
                    .to_owned(),
            )
        };
        Cmd::new(tool::find("micromamba").ok_or_else(missing_tool_error)?)
            .args(["create", "--yes", "--quiet", "--channel", "conda-forge", "actionlint", "--prefix"])
            .arg(&prefix)
            .run()?;
    }
    let path = format!("{}:{}", prefix.join("bin").display(), env::var("PATH").unwrap_or_default());
    Cmd::new(program).env("PATH", path).dir(project.root()).run()
}

fn clippy(project: &Project) -> Result<()> {
    require_component("clippy", "clippy")?;
    tool::require_linker()?;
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
    build::dev_cargo(project, "test")?
        .args(["--no-fail-fast", "--lib", "--bins"])
        .args(tests.iter().flat_map(|name| ["--test", name.as_str()]))
        .args(["--", "--quiet"])
        .args(tool::is_root().then_some("--include-ignored"))
        // The tests expect the names and addresses of lab 0.
        .env_remove("SDDC_PVE_LAB")
        .env("TMPDIR", fast_temp_dir())
        .run()
}

/// Runs the parser tests with the largest input that the `host` crate accepts.
fn parsers(project: &Project) -> Result<()> {
    tool::require_linker()?;
    Cmd::cargo()
        .args(["test", "--locked", "--profile", "quick", "--package", "programs", "--test", "parsers"])
        .env("PROPTEST_CASES", "20000")
        .env("PARSER_MIB", "32")
        .dir(project.root())
        .run()
}

/// Returns the directory for the files of fake nodes, in memory if possible. Every file is synced, which would dominate
/// the test time on a disk that is shared with labs.
pub fn fast_temp_dir() -> PathBuf {
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let shm_mount = mounts.lines().rfind(|line| line.contains(" /dev/shm tmpfs "));
    // Some tests execute programs from this directory.
    if shm_mount.is_some_and(|line| !line.contains("noexec")) { "/dev/shm".into() } else { env::temp_dir() }
}

/// Stages the optimised binaries in place of the development build, for the rest of the run.
fn shipped(project: &Project) -> Result<()> {
    stage::stage(project, &[None])?;
    build::run(project, &[])?;
    let output_dir = project.target().join("shipped-packages");
    package::ensure_fits_galaxy(&package::package(project, &output_dir)?.tarball)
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

fn contract(project: &Project) -> Result<()> {
    build::dev_cargo(project, "test")?.args(["--quiet", "--test", "contract"]).run()
}

fn molecule(project: &Project, scenario: &str) -> Result<Cmd> {
    collection::prepare(project)?;
    // The scenarios locate the inventory by lab number, and two labs may run the same scenario.
    let cmd = venv::program(project, "molecule").env(lab_number::VARIABLE, lab_number::suffix());
    let state = project.target().join(format!("molecule{}/{scenario}", lab_number::suffix()));
    Ok(cmd.env("MOLECULE_EPHEMERAL_DIRECTORY", state).args(["test", "--scenario-name", scenario]))
}

fn require_component(name: &str, subcommand: &str) -> Result<()> {
    let is_installed = Cmd::cargo().args([subcommand, "--version"]).succeeds();
    anyhow::ensure!(is_installed, "cargo {subcommand} is missing: run `rustup component add {name}`");
    Ok(())
}

/// Returns the names of the integration tests that a plain `cargo test` runs.
fn integration_tests(project: &Project) -> Result<Vec<String>> {
    let metadata = Cmd::cargo()
        .args(["metadata", "--locked", "--no-deps", "--format-version", "1"])
        .dir(project.root())
        .read()?;
    let metadata: Value =
        serde_json::from_str(&metadata).context("can't parse the output of cargo metadata")?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let targets = packages.flat_map(|package| package["targets"].as_array().into_iter().flatten());
    let tests = targets.filter(|target| target["kind"][0] == "test" && target["test"] == true);
    let mut names: Vec<String> = tests.filter_map(|test| test["name"].as_str()).map(str::to_owned).collect();
    names.sort();
    names.dedup();
    Ok(names)
}
