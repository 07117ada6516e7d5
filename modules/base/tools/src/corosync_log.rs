//! Reads corosync's journal to find out how long the membership and links have been stable, without having to watch
//! them, and why corosync exited.

use std::sync::LazyLock;
use std::time::{Duration, UNIX_EPOCH};

use host::{Cmd, Node};
use regex::Regex;

/// The number of journal lines to read, which is enough to include the last change in a busy cluster.
const JOURNAL_LINES: &str = "500";

/// Whether the membership and links have been unchanged for the `required` time. If no more than `max_wait` of that
/// time remains, waits for it to pass and checks again.
pub fn stays_unchanged(
    node: &Node,
    members: &[u32],
    required: Duration,
    max_wait: Duration,
    timeout: Duration,
) -> bool {
    let remainder = || Some(required.saturating_sub(unchanged_for(node, members, timeout)?));
    match remainder() {
        Some(Duration::ZERO) => true,
        Some(remaining) if remaining <= max_wait => {
            node.sleep(remaining);
            remainder() == Some(Duration::ZERO)
        }
        _ => false,
    }
}

/// Returns the time since the membership or a link last changed. Returns `None` if the journal has no such entry or
/// lists different members, for example because corosync logs elsewhere.
pub fn unchanged_for(node: &Node, members: &[u32], timeout: Duration) -> Option<Duration> {
    let args = ["_UID=0", "-t", "corosync", "-n", JOURNAL_LINES, "-o", "short-unix", "--no-pager", "-q"];
    let output = node.run(&Cmd::new("journalctl", args, timeout)).ok()?.stdout;
    let changed_at = last_change(&output, members)?;
    // If the clock has been set back since then, the duration is unknown.
    node.now().duration_since(UNIX_EPOCH).ok()?.checked_sub(changed_at)
}

/// Returns the time since the Unix epoch at which a member last joined or left, or a link went up or down.
fn last_change(log: &str, members: &[u32]) -> Option<Duration> {
    static CHANGE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(
            r"(?m)^(\d+\.\d+) .*\[(?:QUORUM\] Members\[\d+\]: (?P<members>[\d ]+)|TOTEM +\] A new membership|KNET +\] .*link: \d+ is (?:up|down))",
        )
        .expect("the pattern is valid")
    });
    let changes: Vec<_> = CHANGE.captures_iter(log).collect();
    let logged_members = changes.iter().rev().find_map(|change| change.name("members"))?;
    let logged_members: Vec<u32> =
        logged_members.as_str().split_whitespace().filter_map(|id| id.parse().ok()).collect();
    let has_same_members =
        logged_members.len() == members.len() && logged_members.iter().all(|id| members.contains(id));
    let last = changes.last().filter(|_| has_same_members)?;
    Duration::try_from_secs_f64(last[1].parse().ok()?).ok()
}

/// Explains why corosync exited, based on the log of its last run.
pub fn exit_reason(node: &Node, timeout: Duration) -> String {
    let args = ["-u", "corosync", "-n", "200", "-o", "cat", "--no-pager", "-q"];
    let log = node.run(&Cmd::new("journalctl", args, timeout)).map(|output| output.stdout);
    cause(&log.unwrap_or_default())
        .unwrap_or_else(|| "its log does not show the cause: see \"journalctl -u corosync\"".to_owned())
}

/// Extracts the lines that explain the exit. They precede the messages of the orderly shutdown, or those of systemd.
fn cause(log: &str) -> Option<String> {
    static CAUSE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i)error|exiting|could not|can't|cannot|unable|invalid|killed|shut ?down|failed to (?:bind|exec)|failed at step|process exited")
            .expect("the pattern is valid")
    });
    let lines: Vec<&str> = log.lines().map(str::trim).collect();
    let run_start = lines.iter().rposition(|line| line.starts_with("Starting corosync")).unwrap_or(0);
    let is_cause = |line: &&str| CAUSE.is_match(line) && !line.contains("exiting normally");
    let causes: Vec<&str> = lines[run_start..].iter().copied().filter(is_cause).collect();
    // This message comes from corosync's exec/cmap.c, `cmap_sync_activate`.
    if let Some(line) = causes.iter().find(|line| line.contains("is different than my config version")) {
        return Some(format!(
            "the cluster's corosync.conf changed after this node received it, for example because another node was \
             added at the same time ({line})"
        ));
    }
    (!causes.is_empty()).then(|| causes[causes.len().saturating_sub(3)..].join(" | "))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};

    use super::*;

    /// Returns captured log lines in the journal's format, one second apart and starting at `start_time`.
    fn journal_from(start_time: u64) -> String {
        let text = golden::stdout("30-dual-link/05c-pve2-state");
        let lines = text.lines().filter(|line| line.starts_with("  [")).enumerate();
        lines
            .map(|(index, line)| format!("{}.250000 pve2 corosync[614]: {line}\n", start_time + index as u64))
            .collect()
    }

    #[test]
    fn last_change_covers_both_members_and_links() {
        let change_time =
            |log: &str, members: &[u32]| last_change(log, members).map(|time| time.as_secs_f64());
        let log = journal_from(1_796_000_000);
        assert_eq!(change_time(&log, &[2, 1]), Some(1_796_000_013.25), "{log}");
        assert_eq!(change_time(&log, &[1, 2, 3]), None);
        assert_eq!(change_time("", &[1]), None);
        let flapped =
            format!("{log}1796000050.500000 pve2 corosync[614]:   [KNET  ] link: host: 1 link: 1 is down\n");
        assert_eq!(change_time(&flapped, &[1, 2]), Some(1_796_000_050.5));
    }

    #[test]
    fn waits_out_a_short_remaining_time_and_detects_changes_during_the_wait() {
        let is_stable = |required_ms: u64, is_flapping: bool| {
            let fake = Fake::standalone("pve2", "10.88.0.12");
            let now = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs();
            // The last change was 5.75 s ago. If a link is flapping, each query moves it one second later.
            let mut start_time = now - 19;
            fake.on(move |_, _| {
                let stdout = journal_from(start_time);
                start_time += u64::from(is_flapping);
                Some(Ok(host::Output { code: Some(0), stdout, ..host::Output::default() }))
            });
            let (required, half_second) = (Duration::from_millis(required_ms), Duration::from_millis(500));
            stays_unchanged(&fake.node(), &[1, 2], required, half_second, half_second)
        };
        assert_eq!(
            [is_stable(5000, true), is_stable(6000, false), is_stable(6000, true), is_stable(7000, false)],
            [true, true, false, false]
        );
    }

    #[test]
    fn exit_cause_comes_from_the_last_run_and_skips_the_shutdown_message() {
        let earlier =
            "Starting corosync.service - Corosync Cluster Engine...\n  [MAIN  ] parse error in config: old\n";
        let killed = "Starting corosync.service - Corosync Cluster Engine...\n  [KNET  ] host: host: 1 has no active links\n  \
                      [CFG   ] Killed by node 1: Killed by administrator\n  [MAIN  ] Corosync Cluster Engine exiting normally\n";
        assert_eq!(
            cause(&format!("{earlier}{killed}")).unwrap(),
            "[CFG   ] Killed by node 1: Killed by administrator"
        );
        assert_eq!(cause(earlier).unwrap(), "[MAIN  ] parse error in config: old");
        assert_eq!(cause(""), None);
    }

    #[test]
    fn duration_is_unknown_after_the_clock_was_set_back() {
        let fake =
            Fake::member("pve2", "10.88.0.12", &golden::file_in("05-single-node/files/corosync-conf-pve"));
        let now = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let stable_for = |start_time: u64| {
            let query = "journalctl _UID=0 -t corosync -n 500 -o short-unix --no-pager -q";
            fake.answer(query, 0, &journal_from(start_time));
            unchanged_for(&fake.node(), &[1, 2], Duration::from_secs(1))
        };
        assert!(stable_for(now - 100).is_some_and(|duration| (80..=90).contains(&duration.as_secs())));
        assert_eq!(stable_for(now + 100), None);
    }
}
