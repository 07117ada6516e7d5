//! Measures the time and memory that individual modules need at a typical input size, at ten times that size, and at
//! their limit. Each call runs `modules/programs/examples/sizes.rs` in a new process.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context, Result};
use xtask::build;
use xtask::command::Cmd;
use xtask::project::Project;

/// The markers around the table in BENCHMARKS.md.
pub const MARKERS: [&str; 2] = ["<!-- sizes:begin -->\n", "<!-- sizes:end -->"];
/// The cases to measure: the module, the kind of input item, a typical number of items, and the maximum.
const CASES: [(&str, &str, u32, u32); 5] = [
    ("pve_cluster_plan_info", "nodes", 5, 128),
    ("pve_preflight", "nodes", 5, 128),
    ("pve_ha", "guests", 100, 10_000),
    ("pve_protection_info", "guests on 32 nodes", 200, 10_000),
    ("pve_network", "bridges", 10, 4000),
];
const ROUNDS: usize = 5;

/// Measures all cases and returns the table.
pub fn table(project: &Project) -> Result<String> {
    let program = build::example(project, "sizes")?;
    let mut table =
        "| module | typical | ten times as many | time ratio | at the limit |\n|---|---|---|--:|---|\n"
            .to_owned();
    for (module, items, typical, maximum) in CASES {
        let cell = |count| {
            let (milliseconds, megabytes) = cost(&program, module, count)?;
            anyhow::Ok((milliseconds, format!("{count} {items}: {milliseconds:.0} ms, {megabytes:.0} MB")))
        };
        let (typical_cell, tenfold_cell, limit_cell) = (cell(typical)?, cell(10 * typical)?, cell(maximum)?);
        writeln!(
            table,
            "| `{module}` | {} | {} | {:.1} | {} |",
            typical_cell.1,
            tenfold_cell.1,
            tenfold_cell.0 / typical_cell.0,
            limit_cell.1
        )?;
    }
    Ok(table)
}

/// Returns the milliseconds and megabytes of the run with the median duration.
fn cost(program: &Path, module: &str, count: u32) -> Result<(f64, f64)> {
    let mut rounds: Vec<(f64, f64)> = Vec::new();
    for _ in 0..ROUNDS {
        let output = Cmd::new(program).args([module, &count.to_string()]).read()?;
        let (microseconds, kilobytes) =
            output.trim().split_once(' ').context("expected two numbers for each call")?;
        rounds.push((microseconds.parse::<f64>()? / 1e3, kilobytes.parse::<f64>()? / 1e3));
    }
    rounds.sort_by(|a, b| a.0.total_cmp(&b.0));
    Ok(rounds[ROUNDS / 2])
}
