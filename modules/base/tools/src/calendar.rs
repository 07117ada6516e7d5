//! Schedules, by the library of Proxmox VE's own scheduler (PVE/CalendarEvent.pm). The API's `schedule-analyze` takes one moment a call,
//! and may hand it to that library as a text, which is refused.

use std::time::Duration;

use anyhow::ensure;
use host::{Cmd, Node};

const CODE: &str = r#"my ($text, $nth, @times) = @ARGV; my $event = PVE::CalendarEvent::parse_calendar_event($text);
    for my $time (@times) { $time &&= PVE::CalendarEvent::compute_next_event($event, int($time)) for 1 .. $nth; print $time // "never", "\n" }"#;

/// For each moment, the `nth` time of a schedule after it, if there is one.
pub fn after(node: &Node, schedule: &str, nth: u8, moments: &[u64]) -> anyhow::Result<Vec<Option<u64>>> {
    let words = ["-MPVE::CalendarEvent", "-e", CODE, "--", schedule, &nth.to_string()].map(str::to_owned);
    let words = words.into_iter().chain(moments.iter().map(u64::to_string));
    let output = node.run(&Cmd::new("perl", words, Duration::from_secs(20)))?;
    let times: Vec<Option<u64>> = output.stdout.lines().map(|line| line.parse().ok()).collect();
    ensure!(output.is_success() && times.len() == moments.len(), "{}", output.tail().replace('\n', " | "));
    Ok(times)
}
