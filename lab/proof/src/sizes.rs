//! The time and memory of single modules at the usual size, at ten times that, and at their limit. Each call is a process of
//! `modules/programs/examples/sizes.rs`.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context, Result};
use xtask::build;
use xtask::command::Cmd;
use xtask::project::Project;

/// Where the table stands in BENCHMARKS.md.
pub const MARKS: [&str; 2] = ["<!-- sizes:begin -->\n", "<!-- sizes:end -->"];
/// A module, what it gets many of, the usual number, and the most.
const CASES: [(&str, &str, u32, u32); 4] = [
    ("pve_cluster_plan_info", "nodes", 5, 128),
    ("pve_preflight", "nodes", 5, 128),
    ("pve_ha", "guests", 100, 10_000),
    ("pve_network", "bridges", 10, 4000),
];
const ROUNDS: usize = 5;

/// Measures all of them.
pub fn table(project: &Project) -> Result<String> {
    let program = build::example(project, "sizes")?;
    let mut table =
        "| module | usual | ten times as many | × the time | at the limit |\n|---|---|---|--:|---|\n"
            .to_owned();
    for (module, what, usual, most) in CASES {
        let cell = |count| {
            let (milliseconds, megabytes) = cost(&program, module, count)?;
            anyhow::Ok((milliseconds, format!("{count} {what}: {milliseconds:.0} ms, {megabytes:.0} MB")))
        };
        let (few, many, limit) = (cell(usual)?, cell(10 * usual)?, cell(most)?);
        writeln!(table, "| `{module}` | {} | {} | {:.1} | {} |", few.1, many.1, many.0 / few.0, limit.1)?;
    }
    Ok(table)
}

/// The median's milliseconds and megabytes.
fn cost(program: &Path, module: &str, count: u32) -> Result<(f64, f64)> {
    let mut rounds: Vec<(f64, f64)> = Vec::new();
    for _ in 0..ROUNDS {
        let printed = Cmd::new(program).args([module, &count.to_string()]).read()?;
        let (microseconds, kilobytes) = printed.trim().split_once(' ').context("a call has two figures")?;
        rounds.push((microseconds.parse::<f64>()? / 1e3, kilobytes.parse::<f64>()? / 1e3));
    }
    rounds.sort_by(|one, other| one.0.total_cmp(&other.0));
    Ok(rounds[ROUNDS / 2])
}
