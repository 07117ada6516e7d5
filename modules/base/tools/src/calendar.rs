//! Evaluates schedules with the library that Proxmox VE's scheduler uses (PVE/CalendarEvent.pm). The API's
//! `schedule-analyze` is unsuitable: it takes only one start time per call, and may pass it to the library as a string,
//! which is rejected.

use std::time::Duration;

use anyhow::ensure;
use host::{Cmd, Node};

const SCRIPT: &str = r#"my ($text, $nth, @times) = @ARGV; my $event = PVE::CalendarEvent::parse_calendar_event($text);
    for my $time (@times) { $time &&= PVE::CalendarEvent::compute_next_event($event, int($time)) for 1 .. $nth; print $time // "never", "\n" }"#;

/// Returns, for each of `start_times`, the `nth` event of the schedule after that time, or `None` if there is no such
/// event.
pub fn nth_event_after(
    node: &Node,
    schedule: &str,
    nth: u8,
    start_times: &[u64],
) -> anyhow::Result<Vec<Option<u64>>> {
    let args = ["-MPVE::CalendarEvent", "-e", SCRIPT, "--", schedule, &nth.to_string()].map(str::to_owned);
    let args = args.into_iter().chain(start_times.iter().map(u64::to_string));
    let output = node.run(&Cmd::new("perl", args, Duration::from_secs(20)))?;
    let times: Vec<Option<u64>> = output.stdout.lines().map(|line| line.parse().ok()).collect();
    ensure!(
        output.is_success() && times.len() == start_times.len(),
        "{}",
        output.tail().replace('\n', " | ")
    );
    Ok(times)
}
