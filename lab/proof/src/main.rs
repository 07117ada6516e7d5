//! The tests and benchmarks that run in the lab. Each command that `cargo xtask` delegates to this program has its own
//! file. Several commands pause an operation with `stop_at_step`, and query corosync directly with `independent_check`
//! and `quorum_watch`.

mod acceptance;
mod bench;
mod disposable;
mod earlier_release;
mod exposure;
mod idle_host;
mod large;
mod page;
mod quorum_watch;
mod real_servers;
mod sizes;
mod soak;
mod stop_at_step;

use std::process::ExitCode;

use proof::{independent_check, lab, wait};

fn main() -> ExitCode {
    proof::dispatch(&[
        ("acceptance", acceptance::run),
        ("bench", bench::run),
        ("disposable", disposable::run),
        ("exposure", exposure::run),
        ("large", large::run),
        ("soak", soak::run),
        // The long test `soak`.
        ("short-soak", |project, _| soak::run_short(project)),
    ])
}
