//! Waits until the host is idle, so that other work does not distort a measurement.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// The fraction of CPU time that must be idle for the host to count as idle.
pub const IDLE_THRESHOLD: f64 = 0.9;
const TIMEOUT: Duration = Duration::from_secs(20);

/// Waits until the host is idle or the timeout expires. Returns the last measured idle fraction.
pub fn wait() -> Result<f64> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let before = ticks()?;
        thread::sleep(Duration::from_secs(1));
        let after = ticks()?;
        let idle = (after.0 - before.0) as f64 / (after.1 - before.1).max(1) as f64;
        if idle >= IDLE_THRESHOLD || Instant::now() >= deadline {
            return Ok(idle);
        }
    }
}

/// Returns the idle ticks and the total ticks since boot (proc(5), /proc/stat).
fn ticks() -> Result<(u64, u64)> {
    let stat = fs::read_to_string("/proc/stat")?;
    let line = stat.lines().next().context("/proc/stat")?;
    let fields: Vec<u64> =
        line.split_whitespace().skip(1).take(8).filter_map(|field| field.parse().ok()).collect();
    Ok((fields.get(3).copied().context("/proc/stat has no idle time")?, fields.iter().sum()))
}
