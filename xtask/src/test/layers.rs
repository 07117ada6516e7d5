//! The layers of `cargo xtask test`. Each can be run alone: what it needs
//! and does not find, it makes.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs, panic, thread};

use anyhow::{Context, Result};
use serde_json::Value;

use super::lanes::Lane;
use super::{collection, packages, sanity};
use crate::command::Cmd;
use crate::project::Project;
use crate::{build, docs, lab_number, proof, report, stage, tidy, tool, venv};

/// A part of the whole test.
pub struct Layer {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it proves, in a few words.
    pub what: &'static str,
    /// Layers that must have passed for this one to say anything.
    pub needs: &'static [&'static str],
    /// When its covering selection is stopped.
    pub deadline: Duration,
    /// Left to the full test, unless it is named.
    pub is_long: bool,
    /// With which layers it takes turns.
    pub lane: Lane,
    /// The layer itself; the flag asks for the whole product where there is a covering selection.
    pub run: fn(&Project, bool) -> Result<()>,
}

const fn minutes(count: u64) -> Duration {
    Duration::from_secs(60 * count)
}

const fn quick(name: &'static str, what: &'static str, run: fn(&Project, bool) -> Result<()>) -> Layer {
    // Each lane has only its share of the processors: a minute's work can take eight.
    let (needs, deadline): (&[&str], _) = (&[], minutes(30));
    Layer { name, what, needs, deadline, is_long: false, lane: Lane::Tools, run }
}

/// One that compiles.
const fn cargo(limit: u64, layer: Layer) -> Layer {
    Layer { deadline: minutes(limit), lane: Lane::Cargo, ..layer }
}

/// One that looks at the staged collection.
const fn staged(layer: Layer) -> Layer {
    Layer { needs: &["build", "venv"], ..layer }
}

/// One that plays on nodes. The layer `lab` has made what the images of both labs are made of.
const fn played(lane: Lane, limit: u64, layer: Layer) -> Layer {
    Layer { needs: &["build", "venv", "lab"], deadline: minutes(limit), lane, ..layer }
}

/// Every layer, in the order of running within its lane.
pub const LAYERS: &[Layer] = &[
    cargo(10, quick("fmt", "Rust is formatted", fmt)),
    cargo(10, quick("tidy", "invariants of ARCHITECTURE.md", |project, _| tidy::run(project, &[]))),
    cargo(20, quick("build", "the binary is static and within its budget", build_layer)),
    quick("venv", "ansible-core and tools at their pinned versions", |project, _| venv::ensure(project)),
    cargo(55, quick("unit", "plans, parsers, modules over a fake root", unit)),
    cargo(25, quick("contract", "the emulator answers as genuine nodes did", contract)),
    Layer {
        needs: &["venv"],
        ..cargo(15, quick("differential", "arguments as ansible-core itself takes them", differential))
    },
    cargo(20, quick("clippy", "no warning in any target", clippy)),
    staged(quick("roles", "role variables, defaults and their declarations", collection::roles)),
    staged(quick("lint", "ansible-lint production, yamllint, ruff, mypy", collection::lint)),
    staged(quick("action", "the action plugin", collection::action)),
    staged(quick("manual", "ansible-doc shows every module and role", collection::manual)),
    staged(quick("sanity", "ansible-test's own tests of a collection", sanity::sanity)),
    staged(quick("galaxy", "Galaxy's importer, installation from the tarball", collection::galaxy)),
    staged(quick("packages", "wheel and tarball, installed and used without Rust", packages::packages)),
    staged(quick(
        "report",
        "the report in Chromium: escaped, legible, nothing from elsewhere",
        report::report,
    )),
    Layer {
        lane: Lane::Lab,
        ..quick("lab", "nodes, networks and faults of the lab itself", |project, _| {
            proof::become_it(project, &["lab", "selftest"])
        })
    },
    played(
        Lane::Lab,
        60,
        quick(
            "acceptance",
            "what users are promised of a cluster, one scenario at a time",
            |project, is_full| on_lab(project, "acceptance", is_full),
        ),
    ),
    played(
        Lane::SecondLab,
        60,
        quick(
            "areas",
            "the same of Ceph, high availability, monitoring and provisioning",
            |project, is_full| on_lab(project, "areas", is_full),
        ),
    ),
    played(
        Lane::SecondLab,
        20,
        quick(
            "faults",
            "operations are struck in the middle: a sample of the fault matrix",
            |project, is_full| on_lab(project, "faults", is_full),
        ),
    ),
    played(
        Lane::Lab,
        30,
        quick(
            "molecule",
            "site.yml and the README's play on fresh nodes: check, converge, idempotence, verify",
            molecule,
        ),
    ),
    Layer {
        is_long: true,
        ..played(
            Lane::Lab,
            20,
            quick("soak", "form, add, rejoin, remove, reset: nothing piles up", |project, is_full| {
                on_lab(project, "soak", is_full)
            }),
        )
    },
];

/// Ways to join beside the default one, which has a Molecule scenario of its own.
const METHODS: &[&str] = &["ticket", "token", "ssh", "api", "expect", "auto"];

/// Integration tests that are layers of their own: all others belong to `unit`.
const OWN_LAYERS: [&str; 1] = ["contract"];

fn fmt(project: &Project, _: bool) -> Result<()> {
    component("rustfmt", "fmt")?;
    Cmd::cargo().args(["fmt", "--all", "--check"]).dir(project.root()).run()
}

fn clippy(project: &Project, _: bool) -> Result<()> {
    component("clippy", "clippy")?;
    tool::linker()?;
    Cmd::cargo()
        .args([
            "clippy",
            "--quiet",
            "--locked",
            "--workspace",
            "--all-targets",
            "--all-features",
            "--",
            "-D",
            "warnings",
        ])
        .dir(project.root())
        .run()
}

fn unit(project: &Project, is_full: bool) -> Result<()> {
    tool::linker()?;
    let tests = integration_tests(project)?;
    let tests = tests.iter().filter(|name| !OWN_LAYERS.contains(&name.as_str()));
    Cmd::cargo()
        .args(["test", "--quiet", "--locked", "--workspace", "--no-fail-fast", "--lib", "--bins"])
        .args(tests.flat_map(|name| ["--test", name.as_str()]))
        // The tests look at the names and addresses of the first lab.
        .env_remove("SDDC_PVE_LAB")
        .env("TMPDIR", memory_or_disk())
        .dir(project.root())
        .run()?;
    if is_full {
        // Parsers with many more cases, and with as much text as the host seam lets through.
        Cmd::cargo()
            .args([
                "test",
                "--quiet",
                "--locked",
                "--profile",
                "quick",
                "--package",
                "pve",
                "--test",
                "parsers",
            ])
            .env("PROPTEST_CASES", "20000")
            .env("PARSER_MIB", "32")
            .dir(project.root())
            .run()?;
    }
    Ok(())
}

/// Where fake nodes have their files. Each file is synced, which on a disk that labs use too is most of the tests' time.
fn memory_or_disk() -> PathBuf {
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let memory = mounts.lines().rfind(|line| line.contains(" /dev/shm tmpfs "));
    // Some tests run programs from there.
    if memory.is_some_and(|line| !line.contains("noexec")) { "/dev/shm".into() } else { env::temp_dir() }
}

fn build_layer(project: &Project, _: bool) -> Result<()> {
    // The last half of the binary's build keeps only one processor busy.
    thread::scope(|threads| {
        let documented = threads.spawn(|| docs::files(project));
        build::run(project, &[])?;
        documented.join().unwrap_or_else(|panic| panic::resume_unwind(panic)).map(drop)
    })?;
    stage::run(project, &[])
}

fn differential(project: &Project, is_full: bool) -> Result<()> {
    venv::ensure(project)?;
    tool::linker()?;
    venv::program(project, "python")
        .arg("modules/ansible-module/tests/differential/compare.py")
        .args(["--cases", if is_full { "20000" } else { "2000" }])
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .run()
}

/// On nodes that fake systemd and corosync; the whole product has the lab's nodes, with the genuine ones, as well.
fn contract(project: &Project, is_full: bool) -> Result<()> {
    tool::linker()?;
    // With the features of the whole workspace, its dependencies are those that `unit` has built.
    let contract = || {
        let cmd = Cmd::cargo().args(["test", "--quiet", "--locked", "--workspace", "--test", "contract"]);
        cmd.dir(project.root())
    };
    contract().run()?;
    if is_full {
        proof::program(project).args(["lab", "up"]).run()?;
        contract().env("PVE_LAB", "1").run()?;
    }
    Ok(())
}

/// The covering selection has the default method; the whole product every other one too, each on fresh nodes.
fn molecule(project: &Project, is_full: bool) -> Result<()> {
    venv::ensure(project)?;
    stage::run(project, &[])?;
    let molecule = |scenario| {
        // The scenarios find the inventory by it.
        let cmd = venv::program(project, "molecule").env(lab_number::VARIABLE, lab_number::word());
        cmd.args(["test", "--scenario-name", scenario])
    };
    molecule("default").run()?;
    molecule("modules").run()?;
    let methods = if is_full { METHODS } else { &[] };
    methods.iter().try_for_each(|method| {
        molecule("methods").env("PVE_JOIN_METHOD", method).run().with_context(|| format!("method {method}"))
    })
}

/// A layer that has more to it than a command.
fn on_lab(project: &Project, name: &str, is_full: bool) -> Result<()> {
    let args = ["layer", name, "--full"];
    proof::become_it(project, if is_full { &args } else { &args[..2] })
}

fn component(name: &str, subcommand: &str) -> Result<()> {
    let is_there = Cmd::cargo().args([subcommand, "--version"]).succeeds();
    anyhow::ensure!(is_there, "cargo {subcommand} is missing: run `rustup component add {name}`");
    Ok(())
}

/// The names of all integration tests of the workspace.
fn integration_tests(project: &Project) -> Result<Vec<String>> {
    let metadata = Cmd::cargo()
        .args(["metadata", "--locked", "--no-deps", "--format-version", "1"])
        .dir(project.root())
        .read()?;
    let metadata: Value = serde_json::from_str(&metadata).context("cargo metadata")?;
    let targets = metadata["packages"].as_array().into_iter().flatten();
    let targets = targets.flat_map(|package| package["targets"].as_array().into_iter().flatten());
    let tests = targets.filter(|target| target["kind"][0] == "test");
    let mut names: Vec<String> = tests.filter_map(|test| test["name"].as_str()).map(str::to_owned).collect();
    names.sort();
    names.dedup();
    Ok(names)
}
