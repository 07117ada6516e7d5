//! Runs a watcher on each node that continuously records corosync's quorum state, and evaluates the samples.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::lab::{Lab, Node};

/// A sampling interval short enough to catch a state that lasts only as long as corosync needs to form a new
/// membership.
pub const FAST_INTERVAL: Duration = Duration::from_millis(200);
/// Script that records samples until the flag file is removed. A sample has the seconds since boot, the node count, the
/// expected votes and the quorate flag. If corosync fails to respond twice in a row, the sample counts as not quorate.
const WATCH_SCRIPT: &str = "while [ -e /run/watching ]; do \
                     said=$(corosync-quorumtool -s 2>/dev/null); [ -n \"$said\" ] || said=$(corosync-quorumtool -s 2>/dev/null); \
                     read up idle </proc/uptime; \
                     echo \"$said\" | awk -v up=\"$up\" '/^Nodes:/ {n = $2} /^Quorate:/ {q = $2} /^Expected votes:/ {print up, n, $3, q; \
                     reported = 1} END {if (!reported) print up, 0, 0, \"down\"}' >>/run/seen; sleep \"$1\"; done";
/// The gap between samples, in seconds, at which the watcher is considered to have failed. It is generous because many
/// nodes on few CPUs are slow.
const MAX_GAP_SECONDS: f64 = 30.0;

/// The quorum state of a node at one point in time.
#[derive(Debug, PartialEq)]
struct Sample {
    uptime: f64,
    members: u32,
    expected_votes: u32,
    is_quorate: bool,
}

/// Starts the watcher on each of the nodes.
pub fn start(lab: &Lab<'_>, nodes: &[Node], interval: Duration) -> Result<()> {
    for node in nodes {
        lab.write(*node, "/run/watch.sh", WATCH_SCRIPT)?;
        let command = format!(
            "rm -f /run/seen; touch /run/watching /run/seen; setsid sh /run/watch.sh {} </dev/null >/dev/null 2>&1 &",
            interval.as_secs_f64()
        );
        lab.exec_checked(*node, &["sh", "-c", &command])?;
    }
    Ok(())
}

/// Stops the watcher on a node and returns its log. The log is empty if the node lost power in the meantime.
fn stop(lab: &Lab<'_>, node: Node) -> Result<String> {
    lab.exec_checked(node, &["sh", "-c", "rm -f /run/watching; cat /run/seen 2>/dev/null; true"])
}

/// Parses a watcher's log.
fn samples(log: &str) -> Result<Vec<Sample>> {
    log.lines().map(parse_sample).collect()
}

/// Stops the watchers and verifies that each node was watched throughout and never lost quorum once it had it, except
/// while the cluster's second node was joining. Returns the total number of samples.
pub fn stop_and_verify(lab: &Lab<'_>, nodes: &[Node]) -> Result<usize> {
    let mut count = 0;
    for node in nodes {
        let samples = samples(&stop(lab, *node)?)?;
        let quorate_count = samples.iter().filter(|sample| sample.is_quorate).count();
        ensure!(quorate_count > 3, "{node} was quorate in only {quorate_count} samples: {samples:?}");
        let lost = losses(&samples);
        ensure!(lost.is_empty(), "{node} lost quorum in the samples {lost:?}; all samples: {samples:?}");
        let gap = longest_gap(&samples);
        ensure!(gap < MAX_GAP_SECONDS, "the samples from {node} have a gap of {gap:.0} s");
        println!(
            "  {node}: {} samples, {quorate_count} of them quorate, at most {gap:.1} s apart",
            samples.len()
        );
        count += samples.len();
    }
    Ok(count)
}

fn parse_sample(line: &str) -> Result<Sample> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [uptime, members, expected, quorate_flag] = fields[..] else { bail!("invalid sample: {line:?}") };
    let number = |field: &str| field.parse().with_context(|| format!("invalid number in {line:?}"));
    let uptime = uptime.parse().with_context(|| format!("invalid time in {line:?}"))?;
    Ok(Sample {
        uptime,
        members: number(members)?,
        expected_votes: number(expected)?,
        is_quorate: quorate_flag == "Yes",
    })
}

/// Returns the samples without quorum that follow the first quorate one. One case is exempt: while the first node is
/// still alone in its cluster, it has no quorum until the first batch of two nodes has joined.
fn losses(samples: &[Sample]) -> Vec<&Sample> {
    let was_always_alone = |index: usize| {
        let mut earlier = samples[..index].iter().filter(|sample| sample.is_quorate);
        // For a moment, corosync already expects the second vote but still reports quorum.
        earlier.all(|sample| sample.members == 1)
    };
    let is_waiting =
        |index, sample: &Sample| sample.members == 1 && sample.expected_votes <= 3 && was_always_alone(index);
    let since_first_quorum = samples.iter().enumerate().skip_while(|(_, sample)| !sample.is_quorate);
    let lost = since_first_quorum.filter(|(index, sample)| !sample.is_quorate && !is_waiting(*index, sample));
    lost.map(|(_, sample)| sample).collect()
}

fn longest_gap(samples: &[Sample]) -> f64 {
    samples.windows(2).map(|pair| pair[1].uptime - pair[0].uptime).fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_may_only_be_lost_while_the_second_node_joins() {
        let samples = |text: &str| {
            let timed = text.lines().enumerate().map(|(second, line)| format!("{second}.5 {line}\n"));
            samples(&timed.collect::<String>()).unwrap()
        };
        assert!(losses(&samples("1 1 Yes\n1 2 No\n2 2 Yes\n2 3 Yes\n3 3 Yes")).is_empty());
        assert!(losses(&samples("1 1 Yes\n1 2 Yes\n1 2 No\n2 2 Yes")).is_empty());
        assert!(losses(&samples("1 1 Yes\n1 3 No\n3 3 Yes")).is_empty());
        assert_eq!(losses(&samples("1 1 Yes\n1 4 No\n4 4 Yes")).len(), 1);
        assert!(losses(&samples("1 5 No\n3 5 Yes")).is_empty());
        assert_eq!(losses(&samples("3 3 Yes\n3 6 No\n6 6 Yes")).len(), 1);
        assert_eq!(losses(&samples("0 0 down\n3 3 Yes\n0 0 down\n3 3 Yes")).len(), 1);
        // The node is left alone after the cluster has had a second member.
        assert_eq!(losses(&samples("2 2 Yes\n1 2 No\n2 2 Yes")).len(), 1);
        assert_eq!(losses(&samples("1 1 Yes\n1 2 No\n2 2 Yes\n1 2 No")).len(), 1);
        assert!(parse_sample("Quorate: Yes").is_err() && parse_sample("1 1 Yes").is_err());
    }

    #[test]
    fn gap_between_samples_is_detected() {
        let gap = longest_gap(&samples("10.5 1 1 Yes\n11.0 1 1 Yes\n52.0 1 1 Yes\n52.5 1 1 Yes\n").unwrap());
        assert!(gap == 41.0 && gap > MAX_GAP_SECONDS, "{gap}");
        assert!(longest_gap(&samples("10.5 1 1 Yes\n").unwrap()) == 0.0);
    }
}
