//! Counts the things that could accumulate on a node from round to round, and defines how each counter may change. The
//! counts come from ps, find, wc and systemctl, never from our modules.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use crate::lab::{Lab, Node};
use crate::wait;

/// Script that prints one `name=number` line per counter. It does not count its own processes.
const COUNT_SCRIPT: &str = r#"export LC_ALL=C
say() { echo "$1=$2"; }
files() { say "files $1" "$(find "$1" ! -type d 2>/dev/null | wc -l)"; }
lines() { say "lines of $1" "$(cat "$1" 2>/dev/null | wc -l)"; }
ps -eo pid=,ppid=,comm= | awk -v me=$$ '$1 != me && $2 != me {print $3}' | sort | uniq -c | awk '{print "processes " $2 "=" $1}'
for dir in /run/sddc-pve /usr/local/lib/sddc-pve /root/.ssh /root/.ansible /tmp /var/tmp /dev/shm /etc/pve/priv/lock \
           /etc/pve /etc/corosync /var/lib/corosync /etc/ssh /etc/systemd /etc/sddc-pve /etc/cron.d /run/systemd/transient \
           /var/lib/sddc-pve/snapshots /var/lib/sddc-pve/operations /var/lib/sddc-pve/resets /var/lib/sddc-pve/removed \
           /var/lib/pve-cluster/backup; do files $dir; done
say "other files /var/lib/sddc-pve" "$(find /var/lib/sddc-pve ! -type d 2>/dev/null | grep -cvE '/(snapshots|operations|resets|removed)/')"
say "sddc-pve directories" "$(find /run/sddc-pve /var/lib/sddc-pve /usr/local/lib/sddc-pve /root/.ansible -type d 2>/dev/null | wc -l)"
for file in /etc/pve/priv/authorized_keys /etc/pve/priv/known_hosts /root/.ssh/authorized_keys /root/.ssh/authorized_keys2 \
            /root/.ssh/known_hosts /root/.ssh/config /etc/ssh/ssh_known_hosts /etc/ssh/sshd_config /etc/hosts \
            /var/log/pve-cluster-audit.jsonl; do lines $file; done
say "units that failed" "$(systemctl list-units --all --state=failed --no-legend --plain | wc -l)"
say "sddc-pve units" "$(systemctl list-units --all --no-legend --plain 'sddc-pve*' | wc -l)"
say "unit files" "$(systemctl list-unit-files --no-legend | wc -l)"
say "timers" "$(systemctl list-timers --all --no-legend | wc -l)"
say "mounts" "$(wc -l </proc/self/mounts)"
say "listening sockets" "$(ss -Hltunx | wc -l)"
say "packet filter rules" "$(nft list ruleset 2>/dev/null | wc -l)"
say "files open in systemd" "$(ls /proc/1/fd | wc -l)"
"#;

/// Counters of rotated files, with the number of files that are kept.
const ROTATED: &[(&str, u64)] = &[
    ("files /var/lib/sddc-pve/operations", 50),
    ("files /var/lib/sddc-pve/resets", 10),
    ("files /var/lib/sddc-pve/removed", 10),
    ("files /var/lib/pve-cluster/backup", 10),
];
/// Counters of logs, which grow by the same amount in each round.
const LOGS: &[&str] = &["lines of /var/log/pve-cluster-audit.jsonl"];
/// Counters that are ignored: programs that systemd and cron start at arbitrary times, and a login session that is
/// about to end.
const IGNORED: &[&str] = &[
    "processes systemd-tmpfile",
    "processes systemctl",
    "processes sshd-session",
    "processes apt.systemd.dai",
];
/// The number of initial rounds that form the baseline. The first round creates the permanent state, and the next two
/// show the normal fluctuation.
pub const BASELINE_ROUNDS: usize = 3;

/// The counters of one node, by name.
pub type Counters = BTreeMap<String, u64>;
/// The counters of all nodes, by node name.
pub type NodeCounters = BTreeMap<String, Counters>;

/// Polls every node until no counter exceeds the baseline, because API workers and connections exit shortly after a
/// round. Counters that still exceed it at the timeout are returned as leaks.
pub fn collect(
    lab: &Lab<'_>,
    nodes: &[Node],
    earlier: &[&NodeCounters],
) -> Result<(NodeCounters, Vec<String>)> {
    let mut leaking = None;
    let result = wait::until("the counters return to their baseline", || {
        leaking = None;
        let mut current = NodeCounters::new();
        for node in nodes {
            let output = lab.exec_checked(*node, &["sh", "-c", COUNT_SCRIPT])?;
            current.insert(
                node.name(),
                parse(&output).with_context(|| format!("cannot parse the counters of {node}"))?,
            );
        }
        let leaks = leaks(earlier, &current);
        if leaks.is_empty() {
            return Ok(Ok((current, leaks)));
        }
        let summary = leaks.join("; ");
        leaking = Some((current, leaks));
        Ok(Err(summary))
    });
    leaking.map_or(result, Ok)
}

fn parse(output: &str) -> Result<Counters> {
    let counter = |line: &str| {
        let (name, number) = line.rsplit_once('=').with_context(|| format!("invalid counter: {line:?}"))?;
        Ok((name.to_owned(), number.trim().parse().with_context(|| format!("invalid number in {line:?}"))?))
    };
    output.lines().map(counter).collect()
}

/// Returns the counters that exceed what the earlier rounds allow. `earlier` starts with the first round on these
/// nodes.
pub fn leaks(earlier: &[&NodeCounters], current: &NodeCounters) -> Vec<String> {
    let mut problems = Vec::new();
    for (node, counters) in current {
        for (name, value) in counters {
            let value_in = |round: &&NodeCounters| {
                round.get(node).and_then(|counters| counters.get(name)).copied().unwrap_or(0)
            };
            if let Some((_, limit)) = ROTATED.iter().find(|(rotated, _)| rotated == name) {
                if value > limit {
                    problems.push(format!("{node}: {name}: {value}, limit {limit}"));
                }
            } else if earlier.len() < BASELINE_ROUNDS || IGNORED.contains(&name.as_str()) {
                // There is no baseline yet, or the counter is ignored.
            } else if LOGS.contains(&name.as_str()) {
                let values: Vec<u64> = earlier.iter().map(value_in).collect();
                let increase = |pair: &[u64]| pair[1].saturating_sub(pair[0]);
                let usual_growth = values[..BASELINE_ROUNDS].windows(2).map(increase).max().unwrap_or(0);
                let last = values.last().copied().unwrap_or(0);
                let growth = value.saturating_sub(last);
                if growth > usual_growth {
                    problems.push(format!(
                        "{node}: {name}: grew by {growth} in this round, usually by {usual_growth}"
                    ));
                }
            } else {
                let baseline = earlier[..BASELINE_ROUNDS].iter().map(value_in).max().unwrap_or(0);
                if *value > baseline {
                    problems.push(format!("{node}: {name}: {value}, baseline {baseline}"));
                }
            }
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters_of(counters: &[(&str, u64)]) -> NodeCounters {
        let counters = counters.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect();
        NodeCounters::from([("pve1".to_owned(), counters)])
    }

    fn find_leaks(earlier: &[NodeCounters], current: &NodeCounters) -> Vec<String> {
        leaks(&earlier.iter().collect::<Vec<_>>(), current)
    }

    #[test]
    fn counter_above_the_baseline_is_a_leak() {
        let round = |count| counters_of(&[("files /tmp", count)]);
        let baseline = [round(1), round(3), round(2)];
        assert!(find_leaks(&baseline, &round(3)).is_empty());
        assert_eq!(find_leaks(&baseline, &round(4)), ["pve1: files /tmp: 4, baseline 3"]);
        // Later rounds do not raise the baseline.
        let extended = [&baseline[..], &[round(4)]].concat();
        assert_eq!(find_leaks(&extended, &round(4)).len(), 1);
        // A counter that is missing from the first rounds has a baseline of zero.
        assert_eq!(
            find_leaks(&baseline, &counters_of(&[("processes pve", 1)])),
            ["pve1: processes pve: 1, baseline 0"]
        );
        // Nothing is reported until the baseline is complete.
        assert!(find_leaks(&baseline[..2], &round(9)).is_empty());
    }

    #[test]
    fn rotated_files_may_not_exceed_their_limit() {
        let round = |count| counters_of(&[("files /var/lib/sddc-pve/resets", count)]);
        let baseline = [round(1), round(2), round(3)];
        assert!(find_leaks(&baseline, &round(10)).is_empty());
        assert_eq!(find_leaks(&[], &round(11)), ["pve1: files /var/lib/sddc-pve/resets: 11, limit 10"]);
    }

    #[test]
    fn log_may_not_grow_faster_than_in_the_first_rounds() {
        let round = |count| counters_of(&[("lines of /var/log/pve-cluster-audit.jsonl", count)]);
        let baseline = [round(5), round(11), round(17), round(23)];
        assert!(find_leaks(&baseline, &round(29)).is_empty());
        assert_eq!(find_leaks(&baseline, &round(30)).len(), 1);
    }

    #[test]
    fn counter_lines_are_split_at_the_last_equals_sign() {
        let counters = parse("processes (sd-pam)=1\nlines of a=b=7\n").unwrap();
        assert_eq!(counters, Counters::from([("processes (sd-pam)".into(), 1), ("lines of a=b".into(), 7)]));
        assert!(parse("nothing").is_err() && parse("a=b").is_err());
    }
}
