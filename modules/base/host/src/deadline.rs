//! Deadlines and waits. Every wait has a description and a deadline. If it times out, its error reports the last
//! observed state.

use std::time::Duration;

use crate::Node;
use crate::pmxcfs::Unavailable;

/// A point in time on the node's monotonic clock at which an operation times out.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    expires_at: Duration,
}

/// The result of polling a condition once.
pub enum Progress<T> {
    /// The condition holds.
    Done(T),
    /// The condition does not hold yet. The text describes the observed state, and is included in the error if the
    /// deadline passes.
    Pending(String),
}

/// The error of a wait whose deadline passed before the condition held.
#[derive(Debug, thiserror::Error)]
#[error("gave up waiting for {description} after {} s; last state seen: {last_state}", waited.as_secs())]
pub struct Expired {
    /// A description of the awaited condition.
    pub description: String,
    /// The last observed state.
    pub last_state: String,
    /// How long the wait lasted.
    pub waited: Duration,
}

impl Deadline {
    /// Returns a deadline that is `duration` from now.
    pub fn after(node: &Node, duration: Duration) -> Self {
        Self { expires_at: node.monotonic().saturating_add(duration) }
    }

    /// Returns this deadline, capped at `duration` from now.
    pub fn within(self, node: &Node, duration: Duration) -> Self {
        Self { expires_at: self.expires_at.min(Self::after(node, duration).expires_at) }
    }

    /// Returns the remaining time. It is zero if the deadline has passed or this process has received SIGTERM.
    pub fn remaining(self, node: &Node) -> Duration {
        if node.is_terminating() {
            return Duration::ZERO;
        }
        self.expires_at.saturating_sub(node.monotonic())
    }

    /// Whether no time remains.
    pub fn is_expired(self, node: &Node) -> bool {
        self.remaining(node).is_zero()
    }

    /// Polls a condition every `interval` until it holds, returns an error, or the deadline passes.
    ///
    /// The condition is polled once more after the deadline is reached, so that a slow poll does not cause a failure.
    /// An [`Unavailable`] error counts as "not yet".
    pub fn wait<T>(
        self,
        node: &Node,
        description: &str,
        interval: Duration,
        mut poll: impl FnMut() -> anyhow::Result<Progress<T>>,
    ) -> anyhow::Result<T> {
        let started = node.monotonic();
        loop {
            let is_last_attempt = self.is_expired(node);
            let progress = poll().or_else(|error| {
                if error.is::<Unavailable>() {
                    Ok(Progress::Pending(format!("{error:#}")))
                } else {
                    Err(error)
                }
            });
            match progress? {
                Progress::Done(value) => return Ok(value),
                Progress::Pending(last_state) if is_last_attempt => {
                    return Err(expired(node, description, last_state, started));
                }
                Progress::Pending(_) => node.sleep(interval.min(self.remaining(node))),
            }
        }
    }
}

fn expired(node: &Node, description: &str, last_state: String, started: Duration) -> anyhow::Error {
    let waited = node.monotonic().saturating_sub(started);
    Expired { description: description.to_owned(), last_state, waited }.into()
}
