//! The lab, and the tests and benchmarks that run on it. This file only dispatches the commands that `cargo xtask`
//! delegates to this program; each command has its own file. Several commands pause an operation with `stop_at_step`,
//! and query corosync directly with `independent_check` and `quorum_watch`.

mod acceptance;
mod bench;
mod demo;
mod earlier_release;
mod exposure;
mod idle_host;
mod independent_check;
mod lab;
mod large;
mod page;
mod quorum_watch;
mod sizes;
mod soak;
mod stop_at_step;
mod wait;

use std::process::ExitCode;

use anyhow::{Result, bail};
use xtask::project::Project;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    xtask::cannot_run::exit(run(&args))
}

fn run(args: &[String]) -> Result<()> {
    let project = Project::locate()?;
    lab::layout::select(xtask::lab_number::number())?;
    let arguments: Vec<&str> = args.iter().map(String::as_str).collect();
    let rest = args.get(1..).unwrap_or_default();
    match arguments.as_slice() {
        ["acceptance", ..] => acceptance::run(&project, rest),
        ["bench", ..] => bench::run(&project, rest),
        ["demo", ..] => demo::run(&project, rest),
        ["exposure", ..] => exposure::run(&project, rest),
        ["lab", ..] => lab::run(&project, rest),
        ["large", ..] => large::run(&project, rest),
        ["soak", ..] => soak::run(&project, rest),
        // The short soak run that is part of `cargo xtask test`.
        ["layer", "soak"] => soak::run_short(&project),
        _ => bail!("invalid arguments {args:?}: run `cargo xtask` to list the commands"),
    }
}
