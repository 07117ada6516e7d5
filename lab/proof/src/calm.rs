//! Waits for a machine that has nothing else to do, before something is timed on it.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// The machine is calm when this part of its processors is idle.
pub const IDLE: f64 = 0.9;
const PATIENCE: Duration = Duration::from_secs(20);

/// Waits until the machine is calm, but not forever; returns how idle it was at last.
pub fn wait() -> Result<f64> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let before = ticks()?;
        thread::sleep(Duration::from_secs(1));
        let after = ticks()?;
        let idle = (after.0 - before.0) as f64 / (after.1 - before.1).max(1) as f64;
        if idle >= IDLE || Instant::now() >= deadline {
            return Ok(idle);
        }
    }
}

/// Idle ticks and all ticks since the machine was started (proc(5), /proc/stat).
fn ticks() -> Result<(u64, u64)> {
    let stat = fs::read_to_string("/proc/stat")?;
    let line = stat.lines().next().context("/proc/stat")?;
    let fields: Vec<u64> =
        line.split_whitespace().skip(1).take(8).filter_map(|word| word.parse().ok()).collect();
    Ok((fields.get(3).copied().context("/proc/stat has no idle time")?, fields.iter().sum()))
}
