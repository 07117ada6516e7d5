//! Contract tests that compare the emulator with the responses of real Proxmox VE (`../golden`). Each scenario sets up
//! its own nodes, replays recorded commands on them and compares the results. Every transcript must be replayed by a
//! scenario or be listed with a reason in `not_modelled.txt`.
//!
//! `cargo test -p pve-lab --test contract -- NAME` runs the scenarios whose name contains NAME. The suite takes over
//! the lab's containers.

mod compare;
mod containers;
mod exceptions;
mod https;
mod normalise;
mod scenarios;
mod session;
mod terminal;
mod transcript;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::time::Instant;

use exceptions::{Exceptions, Kind};
use session::{Session, Verdict};

fn main() -> ExitCode {
    let mut args = std::env::args();
    let called_as = args.next().unwrap_or_default();
    let args: Vec<String> = args.collect();
    if called_as == containers::HTTPS_CLIENT {
        let status = https::run(&args.iter().map(String::as_str).collect::<Vec<_>>());
        return ExitCode::from(u8::try_from(status).unwrap_or(255));
    }
    transcript::check_parser();
    // A panic in a scenario is caught and reported as a finding.
    std::panic::set_hook(Box::new(|_| {}));
    let filters: Vec<&str> = args.iter().map(String::as_str).filter(|arg| !arg.starts_with('-')).collect();
    let selected: Vec<_> = scenarios::ALL
        .iter()
        .filter(|(name, _)| filters.is_empty() || filters.iter().any(|filter| name.contains(filter)))
        .collect();
    if args.iter().any(|arg| arg == "--list") {
        selected.iter().for_each(|(name, _)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    let exceptions = Exceptions::load();
    let (verdicts, mut findings) = run_scenarios(&selected, &exceptions);
    findings.extend(exceptions.findings());
    if filters.is_empty() {
        findings.extend(uncovered(&verdicts, &exceptions));
    }
    report(&verdicts, &findings, &exceptions)
}

/// Runs the scenarios one at a time, because they share the same containers.
fn run_scenarios(
    selected: &[&scenarios::Scenario],
    exceptions: &Exceptions,
) -> (BTreeMap<String, Verdict>, Vec<String>) {
    let (mut verdicts, mut findings) = (BTreeMap::new(), Vec::new());
    for (name, scenario) in selected {
        let start = Instant::now();
        let mut session = Session::new(exceptions);
        let result = catch_unwind(AssertUnwindSafe(|| scenario(&mut session)));
        let status = if result.is_ok() { "finished" } else { "aborted" };
        let seconds = start.elapsed().as_secs_f32();
        println!("scenario {name} {status}: {} transcripts, {seconds:.1} s", session.verdicts.len());
        verdicts.extend(session.verdicts);
        if let Err(panic) = result {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            println!("{}", text.unwrap_or_default());
            findings.push(format!("scenario {name} aborted"));
        }
    }
    (verdicts, findings)
}

/// Reports the transcripts that were neither replayed nor listed.
fn uncovered(verdicts: &BTreeMap<String, Verdict>, exceptions: &Exceptions) -> Vec<String> {
    transcript::all()
        .into_iter()
        .filter(|path| !verdicts.contains_key(path) && exceptions.kind(path) != Some(Kind::OutOfScope))
        .map(|path| format!("{path} is neither replayed by a scenario nor listed in not_modelled.txt"))
        .collect()
}

fn report(verdicts: &BTreeMap<String, Verdict>, findings: &[String], exceptions: &Exceptions) -> ExitCode {
    let mut different = 0;
    for path in
        verdicts.iter().filter(|(_, verdict)| matches!(verdict, Verdict::Mismatch(_))).map(|(path, _)| path)
    {
        different += 1;
        println!("differs: {path}");
    }
    for finding in findings {
        println!("\n{finding}");
    }
    let matching = verdicts.values().filter(|verdict| matches!(verdict, Verdict::Matches)).count();
    let known_to_differ =
        verdicts.values().filter(|verdict| matches!(verdict, Verdict::KnownToDiffer)).count();
    let total = transcript::all().len();
    let out_of_scope =
        transcript::all().iter().filter(|path| exceptions.kind(path) == Some(Kind::OutOfScope)).count();
    println!(
        "\n{total} transcripts: {matching} match, {different} differ, {known_to_differ} known to differ, {out_of_scope} out of scope"
    );
    let failed = different + findings.len();
    let status = if failed == 0 { "ok" } else { "FAILED" };
    println!(
        "test result: {status}. {matching} passed; {failed} failed; {known_to_differ} ignored; 0 measured; 0 filtered out"
    );
    ExitCode::from(u8::from(failed > 0))
}
