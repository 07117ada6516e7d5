//! Concurrent work. On a sequential host, which exists only in tests, no threads are started.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Duration;
use std::{iter, panic, thread};

use crate::Node;

/// The number of threads for work that only waits for network responses.
pub const NETWORK_CONCURRENCY: usize = 64;

/// A handle for work started by [`Node::spawn`].
pub enum Spawned<'scope, T> {
    /// The work is running on its own thread.
    Running(ScopedJoinHandle<'scope, T>),
    /// The work has already run on the calling thread.
    Done(T),
}

impl<T> Spawned<'_, T> {
    /// Waits for the result. Returns an error if the thread panicked.
    pub fn join(self) -> thread::Result<T> {
        match self {
            Self::Running(thread) => thread.join(),
            Self::Done(result) => Ok(result),
        }
    }
}

impl Node {
    /// Whether work that is normally concurrent must run sequentially on the calling thread.
    pub fn is_sequential(&self) -> bool {
        self.host.is_sequential()
    }

    /// Applies `work` to every item, using at most `max_threads` threads, and returns the results in the order of the
    /// items.
    pub fn parallel_map<'a, T: Sync, R: Send>(
        &self,
        items: &'a [T],
        max_threads: usize,
        work: impl Fn(&'a T) -> R + Sync,
    ) -> Vec<R> {
        parallel_map(items, if self.is_sequential() { 1 } else { max_threads }, work)
    }

    /// Starts work in the background. The work must not wait for the caller.
    pub fn spawn<'scope, T: Send + 'scope>(
        &self,
        scope: &'scope Scope<'scope, '_>,
        work: impl FnOnce() -> T + Send + 'scope,
    ) -> Spawned<'scope, T> {
        if self.is_sequential() { Spawned::Done(work()) } else { Spawned::Running(scope.spawn(work)) }
    }

    /// Runs `watch` concurrently with `work`. `watch` receives a function that returns true after waiting for
    /// `interval`, or false as soon as the work has finished. On a sequential host, the work finishes before the first
    /// interval.
    pub fn run_with_watcher<T, W: Send>(
        &self,
        interval: Duration,
        watch: impl FnOnce(&dyn Fn() -> bool) -> W + Send,
        work: impl FnOnce() -> T,
    ) -> (T, W) {
        if self.is_sequential() {
            return (work(), watch(&|| false));
        }
        let (done_sender, done_receiver) = mpsc::channel::<()>();
        thread::scope(|scope| {
            let watcher = scope.spawn(move || {
                watch(&|| done_receiver.recv_timeout(interval) == Err(RecvTimeoutError::Timeout))
            });
            let result = work();
            drop(done_sender);
            (result, watcher.join().unwrap_or_else(|panic| panic::resume_unwind(panic)))
        })
    }
}

fn parallel_map<'a, T: Sync, R: Send>(
    items: &'a [T],
    max_threads: usize,
    work: impl Fn(&'a T) -> R + Sync,
) -> Vec<R> {
    let next_index = AtomicUsize::new(0);
    let worker = || {
        let indices = iter::repeat_with(|| next_index.fetch_add(1, Ordering::Relaxed));
        Vec::from_iter(indices.map_while(|index| Some((index, work(items.get(index)?)))))
    };
    let mut results = thread::scope(|scope| {
        // If the system runs out of threads, the threads already started do all the work.
        let spawned = (1..items.len().min(max_threads))
            .map_while(|_| thread::Builder::new().spawn_scoped(scope, worker).ok());
        let handles = Vec::from_iter(spawned);
        let mut results = worker();
        for handle in handles {
            results.extend(handle.join().unwrap_or_else(|panic| panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn parallel_map_uses_the_given_thread_count_and_keeps_the_order() {
        let (items, barrier) = (Vec::from_iter(0..400), Barrier::new(4));
        let results = Node::real().parallel_map(&items, 4, |number| {
            barrier.wait();
            (*number, thread::current().id())
        });
        let (numbers, threads): (Vec<i32>, HashSet<_>) = results.into_iter().unzip();
        assert_eq!((numbers, threads.len()), (items, 4));
        assert!(parallel_map(&[0; 0], 4, |_| ()).is_empty());
    }

    #[test]
    fn spawned_work_runs_concurrently_with_its_caller() {
        let barrier = Barrier::new(2);
        thread::scope(|scope| {
            let spawned = Node::real().spawn(scope, || barrier.wait().is_leader());
            assert_ne!(barrier.wait().is_leader(), spawned.join().unwrap());
        });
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
            node.run_with_watcher(Duration::from_secs(3600), |is_running| is_running(), || 7),
            (7, false)
        );
    }
}
