//! Many cases at once: lists them, runs them on all processors, and tabulates their results.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use crate::{Case, Fault, Recovery, Report, SCENARIOS, Scenario};

/// Returns a case for each fault at each effect of a scenario. Of cases that cannot differ, only the first is returned.
pub fn single_faults(scenario: &'static Scenario) -> Vec<Case> {
    let (mut cases, effects) = (Vec::new(), scenario.effects());
    for (number, effect) in effects.iter().enumerate() {
        let is_new = |fault: Fault| number == 0 || !fault.is_equivalent_at(&effects[number - 1], effect);
        let faults = Fault::ALL.into_iter().filter(|(fault, _)| fault.applies_to(effect) && is_new(*fault));
        cases.extend(faults.map(|(fault, _)| Case { scenario, faults: vec![(fault, number)], seed: 0 }));
    }
    cases
}

/// Runs cases in parallel, and passes each report to `on_report` as it arrives.
pub fn run_all(cases: &[Case], mut on_report: impl FnMut(&Case, Report)) {
    let (next, (sender, reports)) = (&AtomicUsize::new(0), mpsc::channel());
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            let sender = sender.clone();
            scope.spawn(move || {
                while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed))
                    && sender.send((case, case.run())).is_ok()
                {}
            });
        }
        drop(sender);
        reports.into_iter().for_each(|(case, report)| on_report(case, report));
    });
}

/// Returns a Markdown table with a row for each scenario that has results. A result is `None` if the case failed.
pub fn table(results: &[(&str, Option<Recovery>)]) -> String {
    let mut text = "| Scenario | Playbook run | Cases | Unaffected | Rerun | Rerun after advice | Failed |\n|---|---|--:|--:|--:|--:|--:|\n".to_owned();
    for Scenario { name, description, .. } in SCENARIOS.iter() {
        let counts = [Some(Recovery::Unaffected), Some(Recovery::Rerun), Some(Recovery::Advice), None]
            .map(|recovery| results.iter().filter(|result| **result == (*name, recovery)).count());
        let (total, [unaffected, rerun, advice, failed]) = (counts.iter().sum::<usize>(), counts);
        if total > 0 {
            text += &format!(
                "| `{name}` | {description} | {total} | {unaffected} | {rerun} | {advice} | {failed} |\n"
            );
        }
    }
    let failed = results.iter().filter(|(_, recovery)| recovery.is_none()).count();
    text += &format!("| Total | | {} | | | | {failed} |\n", results.len());
    text
}
