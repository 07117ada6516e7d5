//! Concurrent work. The host decides whether it runs on threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use std::{iter, panic, thread};

use crate::{Node, Watcher};

/// The number of threads for work that only waits for network responses.
pub const NETWORK_CONCURRENCY: usize = 64;

impl Node {
    /// Applies `work` to every item, using at most `max_threads` threads, and returns the results in the order of the
    /// items.
    pub fn parallel_map<'a, T: Sync, R: Send>(
        &self,
        items: &'a [T],
        max_threads: usize,
        work: impl Fn(&'a T) -> R + Sync,
    ) -> Vec<R> {
        let (next_index, results) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
        self.host.run_workers(items.len().min(max_threads), &|| {
            let indices = iter::repeat_with(|| next_index.fetch_add(1, Ordering::Relaxed));
            let finished: Vec<_> =
                indices.map_while(|index| Some((index, work(items.get(index)?)))).collect();
            results.lock().unwrap_or_else(PoisonError::into_inner).extend(finished);
        });
        let mut results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }

    /// Runs two pieces of work concurrently. Neither may wait for the other.
    pub fn join<A: Send, B>(&self, first: impl FnOnce() -> A + Send, second: impl FnOnce() -> B) -> (A, B) {
        let (second, first) = self.run_with_watcher(Duration::ZERO, |_| first(), second);
        (first, second)
    }

    /// Runs `watch` concurrently with `work`. `watch` receives a function that returns true after waiting for
    /// `interval`, or false as soon as the work has finished.
    pub fn run_with_watcher<T, W: Send>(
        &self,
        interval: Duration,
        watch: impl FnOnce(&dyn Fn() -> bool) -> W + Send,
        work: impl FnOnce() -> T,
    ) -> (T, W) {
        let (mut result, mut observation) = (None, None);
        self.host.run_with_watcher(
            interval,
            Box::new(|is_running| observation = Some(watch(is_running))),
            Box::new(|| result = Some(work())),
        );
        result.zip(observation).expect("the host should run both the work and its watcher")
    }
}

pub(super) fn run_workers(threads: usize, worker: &(dyn Fn() + Sync)) {
    thread::scope(|scope| {
        // If the system runs out of threads, the threads already started do all the work.
        let spawned = (1..threads).map_while(|_| thread::Builder::new().spawn_scoped(scope, worker).ok());
        let handles: Vec<_> = spawned.collect();
        worker();
        for handle in handles {
            handle.join().unwrap_or_else(|panic| panic::resume_unwind(panic));
        }
    });
}

pub(super) fn run_with_watcher(interval: Duration, watch: Watcher<'_>, work: Box<dyn FnOnce() + '_>) {
    let (done_sender, done_receiver) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let watcher = scope
            .spawn(move || watch(&|| done_receiver.recv_timeout(interval) == Err(RecvTimeoutError::Timeout)));
        work();
        drop(done_sender);
        watcher.join().unwrap_or_else(|panic| panic::resume_unwind(panic));
    });
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn parallel_map_uses_the_given_thread_count_and_keeps_the_order() {
        let (items, barrier) = ((0..400).collect::<Vec<_>>(), Barrier::new(4));
        let results = Node::real().parallel_map(&items, 4, |number| {
            barrier.wait();
            (*number, thread::current().id())
        });
        let (numbers, threads): (Vec<i32>, HashSet<_>) = results.into_iter().unzip();
        assert_eq!((numbers, threads.len()), (items, 4));
        assert!(Node::real().parallel_map(&[0; 0], 4, |_| ()).is_empty());
    }

    #[test]
    fn joined_work_runs_concurrently() {
        let barrier = Barrier::new(2);
        let (first, second) = Node::real().join(|| barrier.wait().is_leader(), || barrier.wait().is_leader());
        assert_ne!(first, second);
    }

    #[test]
    fn a_watcher_polls_while_the_work_runs_and_stops_with_it() {
        let (sender, polls) = mpsc::channel();
        let watch = move |is_running: &dyn Fn() -> bool| {
            while is_running() {
                sender.send(()).unwrap();
            }
        };
        let node = Node::real();
        assert_eq!(
            node.run_with_watcher(Duration::from_millis(1), watch, || polls.iter().take(3).count()).0,
            3
        );
        assert_eq!(
            node.run_with_watcher(Duration::from_hours(1), |is_running| is_running(), || 7),
            (7, false)
        );
    }
}
