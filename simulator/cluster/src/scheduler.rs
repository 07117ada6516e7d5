//! Runs the threads of all simulated processes one at a time, in virtual time.
//!
//! Each simulated thread is a real thread, but only the one named in `Scheduler::running` may proceed. It keeps running
//! until it waits. The clock advances only when every thread is waiting, so a run depends on nothing but its seed.

use std::collections::BTreeMap;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::world::World;

/// The stack size of a simulated thread. Unoptimised code needs much more than optimised code.
const STACK_SIZE: usize = 8 << 20;

/// The panic payload that unwinds the threads of a process that has died.
pub struct Killed;

type Condition = Box<dyn Fn(&World) -> bool + Send>;

/// What a thread waits for: a condition that counts from `not_before`, or else the deadline.
pub struct Wait {
    pub not_before: Duration,
    pub condition: Condition,
    pub deadline: Duration,
}

impl Wait {
    pub fn until(deadline: Duration, condition: impl Fn(&World) -> bool + Send + 'static) -> Self {
        Self { not_before: Duration::ZERO, condition: Box::new(condition), deadline }
    }
}

struct SimulatedThread {
    /// The process that the thread belongs to. The controller's thread has none.
    pid: Option<u32>,
    handle: Option<Thread>,
    wait: Wait,
}

/// The threads of a simulation.
#[derive(Default)]
pub struct Scheduler {
    threads: BTreeMap<u64, SimulatedThread>,
    running: u64,
    last_id: u64,
}

impl Scheduler {
    /// Adds a thread that is ready to run.
    pub fn add(&mut self, pid: Option<u32>) -> u64 {
        self.last_id += 1;
        let wait = Wait::until(Duration::ZERO, |_| true);
        self.threads.insert(self.last_id, SimulatedThread { pid, handle: None, wait });
        self.last_id
    }

    pub fn contains(&self, id: u64) -> bool {
        self.threads.contains_key(&id)
    }

    pub fn thread_count(&self) -> usize {
        self.threads.len()
    }
}

/// A handle to a running simulation.
#[derive(Clone)]
pub struct Simulation(Arc<Mutex<World>>);

impl Simulation {
    /// Starts a simulation in which the calling thread is the controller.
    pub fn start(mut world: World) -> Self {
        let id = world.scheduler.add(None);
        world.scheduler.running = id;
        Self(Arc::new(Mutex::new(world)))
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets other threads run until the wait ends or the process of this thread dies.
    pub fn wait(&self, wait: Wait) {
        let mut world = self.world();
        let id = world.scheduler.running;
        if let Some(own) = world.scheduler.threads.get_mut(&id) {
            own.wait = wait;
        }
        hand_over(&mut world);
        drop(world);
        self.await_turn(id);
    }

    /// Waits until the condition holds, for at most `timeout`. Returns whether it holds.
    pub fn wait_for(
        &self,
        timeout: Duration,
        condition: impl Fn(&World) -> bool + Send + Clone + 'static,
    ) -> bool {
        let deadline = self.world().now.saturating_add(timeout);
        self.wait(Wait::until(deadline, condition.clone()));
        condition(&self.world())
    }

    /// Runs `work` on a new thread of the process `pid`, and ends the process afterwards.
    pub fn spawn(&self, pid: u32, work: impl FnOnce() + Send + 'static) {
        let (id, simulation) = (self.world().scheduler.add(Some(pid)), self.clone());
        let body = move || {
            simulation.run_thread(id, || {
                work();
                simulation.world().end_process(pid);
            });
        };
        let name = self.world().processes[&pid].name.clone();
        thread::Builder::new()
            .name(name)
            .stack_size(STACK_SIZE)
            .spawn(body)
            .expect("a thread should be available");
    }

    /// The body of the real thread behind the simulated thread `id`.
    pub fn run_thread(&self, id: u64, work: impl FnOnce()) {
        self.await_turn(id);
        let result = panic::catch_unwind(AssertUnwindSafe(work));
        let mut world = self.world();
        let pid = world.scheduler.threads.remove(&id).and_then(|own| own.pid);
        if let Err(payload) = result
            && !payload.is::<Killed>()
        {
            let text = payload.downcast_ref::<String>().map(String::as_str);
            let text = text.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default();
            world.violate(format!("a process panicked: {text}"));
            pid.into_iter().for_each(|pid| world.end_process(pid));
        }
        hand_over(&mut world);
    }

    fn await_turn(&self, id: u64) {
        loop {
            let mut world = self.world();
            if let Some(own) = world.scheduler.threads.get_mut(&id) {
                own.handle.get_or_insert_with(thread::current);
            }
            if world.scheduler.running == id {
                return;
            }
            drop(world);
            thread::park();
        }
    }
}

/// Chooses the next thread to run, and advances the clock if none is ready.
fn hand_over(world: &mut World) {
    loop {
        let ready_at = |candidate: &SimulatedThread| match &candidate.wait {
            _ if candidate.pid.is_some_and(|pid| !world.processes.contains_key(&pid)) => world.now,
            wait if (wait.condition)(world) => wait.not_before.min(wait.deadline).max(world.now),
            wait => wait.deadline.max(world.now),
        };
        let times: Vec<_> =
            world.scheduler.threads.iter().map(|(id, thread)| (*id, ready_at(thread))).collect();
        let Some(earliest) = times.iter().map(|(_, time)| *time).min() else { return };
        if let Some(time) = world.next_event().filter(|time| *time <= earliest) {
            world.now = world.now.max(time);
            world.run_event();
            continue;
        }
        world.now = earliest;
        let ready: Vec<_> = times.into_iter().filter(|(_, time)| *time == earliest).collect();
        let (id, _) = ready[world.random.below(ready.len())];
        world.scheduler.running = id;
        world.scheduler.threads[&id].handle.iter().for_each(Thread::unpark);
        return;
    }
}
