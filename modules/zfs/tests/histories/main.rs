//! Runs the modules at the end of generated histories, and judges them by what the model knows about each copy of a disk.
//! A failure prints a shortened history. `PROPTEST_RNG_SEED` selects other histories.

#![allow(clippy::unwrap_used, reason = "this is a test")]

mod failover;
mod harm;
mod jobs;
mod member;

use std::collections::BTreeMap;

use replication_model::{Cluster, History};

/// The number of histories from which each test takes its sample.
const GENERATED: u64 = 3000;

/// How a module has dealt with a history, or the rule that it has broken.
type Verdict = anyhow::Result<&'static str>;

/// Judges `each` histories for every situation. Each of the `outcomes` must occur a few times.
fn check<S: Ord>(
    each: usize,
    situation: impl Fn(&Cluster) -> Option<S>,
    judge: impl Fn(Cluster) -> Verdict,
    outcomes: &[&str],
) {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut counts = BTreeMap::new();
    for history in History::sample(seed, GENERATED, each, &situation) {
        let Ok(outcome) = judge(history.play()) else {
            let fails =
                |history: &History| situation(&history.play()).is_some() && judge(history.play()).is_err();
            let history = history.shorten(fails);
            panic!("PROPTEST_RNG_SEED={seed}\n{history:?}\n{:#}", judge(history.play()).unwrap_err());
        };
        *counts.entry(outcome).or_insert(0) += 1;
    }
    println!("{counts:#?}");
    assert!(outcomes.iter().all(|outcome| counts.get(outcome) >= Some(&3)), "{outcomes:?}: {counts:#?}");
}
