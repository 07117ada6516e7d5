//! Turns panics and signals into a single failed JSON result.
//!
//! A signal terminates the process immediately, unless the module defers it during a step that must not be interrupted.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use signal_hook::consts::signal::{SIGHUP, SIGINT, SIGTERM};

use crate::emit;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);
static STEP: Mutex<()> = Mutex::new(());

/// Maximum time for which a step can defer a signal.
const DEFER_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns whether a termination signal has been received. Polling loops should check this.
#[must_use]
pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::SeqCst)
}

/// Defers termination by a signal until the returned guard is dropped, for at most 20 seconds.
///
/// Use it only for short steps, such as a rename and the corresponding journal entry. Calls must not be nested.
#[must_use]
pub fn defer() -> DeferGuard {
    DeferGuard { step: Some(STEP.lock().unwrap_or_else(PoisonError::into_inner)) }
}

/// A guard that protects a step from being interrupted by a signal.
#[derive(Debug)]
pub struct DeferGuard {
    step: Option<MutexGuard<'static, ()>>,
}

impl Drop for DeferGuard {
    fn drop(&mut self) {
        self.step.take();
        if is_interrupted() {
            // The next step must not start. The thread that was waiting for this step will exit the process.
            loop {
                std::thread::park();
            }
        }
    }
}

/// Installs the handlers that turn a panic or a signal into a single failed JSON result.
pub(crate) fn install() {
    std::panic::set_hook(Box::new(|info| {
        let message = info
            .payload()
            .downcast_ref::<&str>()
            .map(|text| (*text).to_owned())
            .or_else(|| info.payload().downcast_ref::<String>().cloned())
            .unwrap_or_else(|| "panic".to_owned());
        let location = info
            .location()
            .map_or_else(String::new, |source| format!(" at {}:{}", source.file(), source.line()));
        emit::fail(format!("internal error: {message}{location}: please report it"));
    }));
    let signals = signal_hook::iterator::Signals::new([SIGTERM, SIGHUP, SIGINT]);
    if let Ok(mut signals) = signals {
        std::thread::spawn(move || {
            if let Some(signal) = signals.forever().next() {
                exit_on_signal(signal);
            }
        });
    }
}

fn exit_on_signal(signal: i32) -> ! {
    IS_INTERRUPTED.store(true, Ordering::SeqCst);
    let name = match signal {
        SIGTERM => "SIGTERM",
        SIGHUP => "SIGHUP",
        _ => "SIGINT",
    };
    std::thread::spawn(move || {
        let _step = STEP.lock();
        emit::fail(format!("interrupted by {name} before the task finished: run the task again"));
    });
    // The spawned thread exits the process as soon as no step is in progress. This thread does so if the step takes too
    // long.
    let deadline = Instant::now() + DEFER_TIMEOUT;
    while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
        std::thread::park_timeout(remaining);
    }
    emit::fail(format!(
        "interrupted by {name} during a step that did not finish within {} seconds: run the task again",
        DEFER_TIMEOUT.as_secs()
    ))
}
