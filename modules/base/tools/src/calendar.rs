//! Evaluates schedules with the library that Proxmox VE's scheduler uses (PVE/CalendarEvent.pm). The API's
//! `schedule-analyze` is unsuitable: it takes only one start time per call, and may pass it to the library as a string,
//! which is rejected.

use std::time::Duration;

use anyhow::ensure;
use host::{Cmd, Node};

const SCRIPT: &str = r#"my ($text, $nth, @times) = @ARGV; my $event = PVE::CalendarEvent::parse_calendar_event($text);
    for my $time (@times) { $time &&= PVE::CalendarEvent::compute_next_event($event, int($time)) for 1 .. $nth; print $time // "never", "\n" }"#;
const GAP_SCRIPT: &str = r#"my $event = PVE::CalendarEvent::parse_calendar_event($ARGV[0]); my ($time, $gap, $count) = (time, 0, 0);
    while (defined $time and ($count < 4 or $time < time + 8 * 86400)) { my $next = PVE::CalendarEvent::compute_next_event($event, int($time));
    $gap = $next - $time if $count++ and $next and $next - $time > $gap; $time = $next } print defined $time ? $gap : "never""#;
const TIMEOUT: Duration = Duration::from_secs(20);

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
    let output = node.run(&Cmd::new("perl", args, TIMEOUT))?;
    let times: Vec<Option<u64>> = output.stdout.lines().map(|line| line.parse().ok()).collect();
    ensure!(
        output.is_success() && times.len() == start_times.len(),
        "{}",
        output.tail().replace('\n', " | ")
    );
    Ok(times)
}

/// Returns the longest time between two events of the schedule in seconds, looking at least a week ahead. Returns `None`
/// if the schedule ends.
pub fn longest_gap(node: &Node, schedule: &str) -> anyhow::Result<Option<u64>> {
    let args = ["-MPVE::CalendarEvent", "-e", GAP_SCRIPT, "--", schedule];
    let output = node.run(&Cmd::new("perl", args, TIMEOUT))?;
    ensure!(
        output.is_success(),
        "{schedule:?} is not a valid schedule: {}",
        output.tail().replace('\n', " | ")
    );
    Ok(output.stdout.trim().parse().ok())
}
