//! The lab, and what is proven and measured on it: dispatches the commands that `cargo xtask` leaves to this program, and nothing
//! else. One file a command; several of them stop an operation with `stop_at_step`, and ask corosync itself with
//! `second_opinion` and `quorum_watch`.

mod acceptance;
mod against;
mod bench;
mod calm;
mod demo;
mod exposure;
mod faults;
mod formation;
mod lab;
mod large;
mod measure;
mod page;
mod quorum_watch;
mod second_opinion;
mod sizes;
mod soak;
mod steps;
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
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let rest = args.get(1..).unwrap_or_default();
    match words.as_slice() {
        ["acceptance", ..] => acceptance::run(&project, rest),
        ["bench", ..] => bench::run(&project, rest),
        ["demo", ..] => demo::run(&project, rest),
        ["exposure", ..] => exposure::run(&project, rest),
        ["faults", ..] => faults::run(&project, rest),
        ["formation", ..] => formation::run(&project, rest),
        ["lab", ..] => lab::run(&project, rest),
        ["large", ..] => large::run(&project, rest),
        ["measure", ..] => measure::run(&project, rest),
        ["soak", ..] => soak::run(&project, rest),
        // What the test command plays of it.
        ["layer", "soak"] => soak::layer(&project),
        _ => bail!("{args:?} is not understood: `cargo xtask` lists the commands"),
    }
}
