//! What corosync logged: how long its members and links have been as they are, without anybody having watched, and why it exited.

use std::sync::LazyLock;
use std::time::{Duration, UNIX_EPOCH};

use host::{Cmd, Node};
use regex::Regex;

/// Enough to hold the last change of a busy cluster.
const LINES: &str = "500";

/// Whether members and links have not changed for so long. If no more than `patience` of it is lacking, that is waited for.
pub fn stays_unchanged(
    node: &Node,
    members: &[u32],
    wanted: Duration,
    patience: Duration,
    timeout: Duration,
) -> bool {
    let lacking = || Some(wanted.saturating_sub(unchanged_for(node, members, timeout)?));
    match lacking() {
        Some(Duration::ZERO) => true,
        Some(left) if left <= patience => {
            node.sleep(left);
            lacking() == Some(Duration::ZERO)
        }
        _ => false,
    }
}

/// How long members and links have not changed; none where the journal does not report, or reports other members than these,
/// as where corosync logs elsewhere.
fn unchanged_for(node: &Node, members: &[u32], timeout: Duration) -> Option<Duration> {
    let args = ["_UID=0", "-t", "corosync", "-n", LINES, "-o", "short-unix", "--no-pager", "-q"];
    let output = node.run(&Cmd::new("journalctl", args, timeout)).ok()?.stdout;
    let changed = last_change(&output, members)?;
    // Of a clock that was set back since then nothing follows.
    node.now().duration_since(UNIX_EPOCH).ok()?.checked_sub(changed)
}

/// When a member or a link last came or went, in seconds since 1970.
fn last_change(log: &str, members: &[u32]) -> Option<Duration> {
    static CHANGE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(
            r"(?m)^(\d+\.\d+) .*\[(?:QUORUM\] Members\[\d+\]: (?P<members>[\d ]+)|TOTEM +\] A new membership|KNET +\] .*link: \d+ is (?:up|down))",
        )
        .expect("the pattern is one")
    });
    let changes: Vec<_> = CHANGE.captures_iter(log).collect();
    let logged = changes.iter().rev().find_map(|change| change.name("members"))?;
    let logged: Vec<u32> = logged.as_str().split_whitespace().filter_map(|id| id.parse().ok()).collect();
    let is_of_these = logged.len() == members.len() && logged.iter().all(|id| members.contains(id));
    let last = changes.last().filter(|_| is_of_these)?;
    Duration::try_from_secs_f64(last[1].parse().ok()?).ok()
}

/// Why corosync has exited, by the log of its last run.
pub fn why_exited(node: &Node, timeout: Duration) -> String {
    let args = ["-u", "corosync", "-n", "200", "-o", "cat", "--no-pager", "-q"];
    let log = node.run(&Cmd::new("journalctl", args, timeout)).map(|output| output.stdout);
    cause(&log.unwrap_or_default())
        .unwrap_or_else(|| "its log does not say why: see \"journalctl -u corosync\"".to_owned())
}

/// The lines that tell why it exited stand before those of an orderly end, or before systemd's.
fn cause(log: &str) -> Option<String> {
    static CAUSE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i)error|exiting|could not|can't|cannot|unable|invalid|killed|shut ?down|failed to (?:bind|exec)|failed at step|process exited")
            .expect("the pattern is one")
    });
    let lines: Vec<&str> = log.lines().map(str::trim).collect();
    let began = lines.iter().rposition(|line| line.starts_with("Starting corosync")).unwrap_or(0);
    let is_cause = |line: &&str| CAUSE.is_match(line) && !line.contains("exiting normally");
    let causes: Vec<&str> = lines[began..].iter().copied().filter(is_cause).collect();
    // exec/cmap.c, `cmap_sync_activate`.
    if let Some(line) = causes.iter().find(|line| line.contains("is different than my config version")) {
        return Some(format!(
            "the cluster's corosync.conf changed after this node got it, as when another node is added meanwhile ({line})"
        ));
    }
    (!causes.is_empty()).then(|| causes[causes.len().saturating_sub(3)..].join(" | "))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};

    use super::*;

    /// Lines as the journal has them, a second apart, the first at this one.
    fn logged(from: u64) -> String {
        let text = golden::stdout("30-dual-link/05c-pve2-state");
        let lines = text.lines().filter(|line| line.starts_with("  [")).enumerate();
        lines.map(|(at, line)| format!("{}.250000 pve2 corosync[614]: {line}\n", from + at as u64)).collect()
    }

    #[test]
    fn the_last_change_is_that_of_members_or_links() {
        let at = |log: &str, members: &[u32]| last_change(log, members).map(|since| since.as_secs_f64());
        let log = logged(1_796_000_000);
        assert_eq!(at(&log, &[2, 1]), Some(1_796_000_013.25), "{log}");
        assert_eq!(at(&log, &[1, 2, 3]), None);
        assert_eq!(at("", &[1]), None);
        let flapped =
            format!("{log}1796000050.500000 pve2 corosync[614]:   [KNET  ] link: host: 1 link: 1 is down\n");
        assert_eq!(at(&flapped, &[1, 2]), Some(1_796_000_050.5));
    }

    #[test]
    fn the_last_moment_is_waited_for_and_what_happens_in_it_counts() {
        let stays = |wanted_ms: u64, is_flapping: bool| {
            let fake = Fake::standalone("pve2", "10.88.0.12");
            let now = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs();
            // The last change was 5.75 s ago, and one second later if a link flaps.
            let mut from = now - 19;
            fake.on(move |_, _| {
                let stdout = logged(from);
                from += u64::from(is_flapping);
                Some(Ok(host::Output { code: Some(0), stdout, ..host::Output::default() }))
            });
            let (wanted, half) = (Duration::from_millis(wanted_ms), Duration::from_millis(500));
            stays_unchanged(&fake.node(), &[1, 2], wanted, half, half)
        };
        assert_eq!(
            [stays(5000, true), stays(6000, false), stays(6000, true), stays(7000, false)],
            [true, true, false, false]
        );
    }

    #[test]
    fn the_cause_of_an_exit_is_of_the_last_run_and_not_its_farewell() {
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
    fn a_clock_that_was_set_back_reports_nothing() {
        let fake =
            Fake::member("pve2", "10.88.0.12", &golden::file_in("05-single-node/files/corosync-conf-pve"));
        let now = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let read = |from: u64| {
            let query = "journalctl _UID=0 -t corosync -n 500 -o short-unix --no-pager -q";
            fake.answer(query, 0, &logged(from));
            unchanged_for(&fake.node(), &[1, 2], Duration::from_secs(1))
        };
        assert!(read(now - 100).is_some_and(|calm| (80..=90).contains(&calm.as_secs())));
        assert_eq!(read(now + 100), None);
    }
}
