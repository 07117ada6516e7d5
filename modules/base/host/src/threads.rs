//! Work that overlaps in time. On a sequential host, which only tests have, none of it starts a thread.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Duration;
use std::{iter, panic, thread};

use crate::Node;

/// Enough for work that only waits for an answer of the network.
pub const WAITING: usize = 64;

/// Work that [`Node::start`] has started.
pub enum Started<'scope, T> {
    /// It has a thread.
    Running(ScopedJoinHandle<'scope, T>),
    /// It needed none.
    Done(T),
}

impl<T> Started<'_, T> {
    /// Waits for the result; an error is a panic of its thread.
    pub fn join(self) -> thread::Result<T> {
        match self {
            Self::Running(thread) => thread.join(),
            Self::Done(result) => Ok(result),
        }
    }
}

impl Node {
    /// Whether work that may overlap is to be done in order by the calling thread.
    pub fn is_sequential(&self) -> bool {
        self.host.is_sequential()
    }

    /// What the work returns for each, in their order. At most `most` are under way at a time.
    pub fn together<'a, T: Sync, R: Send>(
        &self,
        all: &'a [T],
        most: usize,
        work: impl Fn(&'a T) -> R + Sync,
    ) -> Vec<R> {
        together(all, if self.is_sequential() { 1 } else { most }, work)
    }

    /// Starts work that does not wait for the caller.
    pub fn start<'scope, T: Send + 'scope>(
        &self,
        scope: &'scope Scope<'scope, '_>,
        work: impl FnOnce() -> T + Send + 'scope,
    ) -> Started<'scope, T> {
        if self.is_sequential() { Started::Done(work()) } else { Started::Running(scope.spawn(work)) }
    }

    /// Runs `watch` while `work` runs. Its argument waits for `interval` and returns true, or returns false as soon as the work
    /// has ended. On a sequential host the work ends before the first interval.
    pub fn watched<T, W: Send>(
        &self,
        interval: Duration,
        watch: impl FnOnce(&dyn Fn() -> bool) -> W + Send,
        work: impl FnOnce() -> T,
    ) -> (T, W) {
        if self.is_sequential() {
            return (work(), watch(&|| false));
        }
        let (running, ended) = mpsc::channel::<()>();
        thread::scope(|threads| {
            let watcher = threads
                .spawn(move || watch(&|| ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout)));
            let result = work();
            drop(running);
            (result, watcher.join().unwrap_or_else(|panic| panic::resume_unwind(panic)))
        })
    }
}

fn together<'a, T: Sync, R: Send>(all: &'a [T], most: usize, work: impl Fn(&'a T) -> R + Sync) -> Vec<R> {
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
        let (all, four) = (Vec::from_iter(0..400), Barrier::new(4));
        let done = Node::real().together(&all, 4, |number| {
            four.wait();
            (*number, thread::current().id())
        });
        let (numbers, threads): (Vec<i32>, HashSet<_>) = done.into_iter().unzip();
        assert_eq!((numbers, threads.len()), (all, 4));
        assert!(together(&[0; 0], 4, |_| ()).is_empty());
    }

    #[test]
    fn started_work_overlaps_with_its_caller() {
        let both = Barrier::new(2);
        thread::scope(|scope| {
            let started = Node::real().start(scope, || both.wait().is_leader());
            assert_ne!(both.wait().is_leader(), started.join().unwrap());
        });
    }

    #[test]
    fn a_watcher_looks_while_the_work_runs_and_ends_with_it() {
        let (looked, looks) = mpsc::channel();
        let watch = move |is_running: &dyn Fn() -> bool| {
            while is_running() {
                looked.send(()).unwrap();
            }
        };
        let node = Node::real();
        assert_eq!(node.watched(Duration::from_millis(1), watch, || looks.iter().take(3).count()).0, 3);
        assert_eq!(node.watched(Duration::from_secs(3600), |is_running| is_running(), || 7), (7, false));
    }
}
