//! The same work for many things at once, by a bounded number of threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::{iter, panic, thread};

/// Enough for work that only waits for an answer of the network.
pub const WAITING: usize = 64;

/// What the work returns for each, in their order. At most `most` are under way at a time.
pub fn together<'a, T: Sync, R: Send>(all: &'a [T], most: usize, work: impl Fn(&'a T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let worker = || {
        let mine = iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        Vec::from_iter(mine.map_while(|at| Some((at, work(all.get(at)?)))))
    };
    let mut done = thread::scope(|scope| {
        // Where the system has no more threads, those that it gave do all of it.
        let spawned =
            (1..all.len().min(most)).map_while(|_| thread::Builder::new().spawn_scoped(scope, worker).ok());
        let others = Vec::from_iter(spawned);
        let mut done = worker();
        for other in others {
            done.extend(other.join().unwrap_or_else(|panic| panic::resume_unwind(panic)));
        }
        done
    });
    done.sort_by_key(|(at, _)| *at);
    done.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn so_many_work_at_once_and_no_more_and_the_order_stays() {
        let (all, four) = (Vec::from_iter(0..4000), Barrier::new(4));
        let done = together(&all, 4, |number| {
            four.wait();
            (*number, thread::current().id())
        });
        let (numbers, threads): (Vec<i32>, HashSet<_>) = done.into_iter().unzip();
        assert_eq!((numbers, threads.len()), (all, 4));
        assert!(together(&[0; 0], 4, |_| ()).is_empty());
    }
}
