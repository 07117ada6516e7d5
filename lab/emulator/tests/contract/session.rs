//! A running scenario. It replays transcripts on the nodes and records a verdict for each.

use std::time::{Duration, Instant};

use crate::compare::{self, IssuedValues, fingerprint, run_ok, shell, wait_until};
use crate::containers::{Containers, address};
use crate::exceptions::{Exceptions, Kind};
use crate::normalise;
use crate::transcript::{Outcome, Transcript, all, glob_matches};

/// The result of replaying a transcript.
#[derive(Debug)]
pub enum Verdict {
    /// The node responded as recorded.
    Matches,
    /// The response differed, as `not_modelled.txt` predicts.
    KnownToDiffer,
    /// Any other result, with an explanation.
    Mismatch(String),
}

/// The state of a running scenario.
pub struct Session<'a> {
    pub lab: Containers,
    pub issued: IssuedValues,
    exceptions: &'a Exceptions,
    pub verdicts: Vec<(String, Verdict)>,
}

/// If this file exists, the status daemon reports no data about the node, as in transcripts 01 to 70.
pub const NO_STATUS: &str = "/var/lib/pve-lab/no-status";

/// If this file exists, a node's HA daemon waits before each round until something is written to the file.
pub const HA_STEPS: &str = "/var/lib/pve-lab/ha-steps";

/// Makes a lab node like the recorded ones, which had no corosync-qnetd and no gateway, and sourced `interfaces.d`.
const AS_RECORDED: &str = "rm -r /etc/corosync/qnetd && \
     sed -i -e /gateway/d -e '$a\\\\nsource /etc/network/interfaces.d/*' /etc/network/interfaces";

/// How long a node may take to reach an expected state, such as quorate membership.
pub const STATE_TIMEOUT: Duration = Duration::from_secs(60);

impl<'a> Session<'a> {
    pub fn new(exceptions: &'a Exceptions) -> Session<'a> {
        Session { lab: Containers::open(), issued: IssuedValues::default(), exceptions, verdicts: Vec::new() }
    }

    /// Replays one transcript.
    pub fn replay(&mut self, path: &str) {
        self.compare(path, Duration::ZERO, |_| ());
    }

    /// Repeats a read-only transcript until it matches. Use this for a state that the nodes reach and then stay in.
    pub fn replay_until_match(&mut self, path: &str) {
        self.compare(path, STATE_TIMEOUT, |_| ());
    }

    /// Like `replay_until_match`, but for a transient state. Between two attempts, HA runs one round on each of these
    /// nodes.
    pub fn replay_stepping_ha(&mut self, path: &str, nodes: &[&str]) {
        self.compare(path, 3 * STATE_TIMEOUT, |session| {
            for node in nodes {
                session.run_ok(node, &format!("echo go >{HA_STEPS}"));
                session.wait_until(node, &format!("test ! -s {HA_STEPS}"));
            }
        });
    }

    fn compare(&mut self, path: &str, timeout: Duration, advance: impl Fn(&Self)) {
        assert!(
            self.exceptions.kind(path) != Some(Kind::OutOfScope),
            "{path} is listed as \"outside\" in not_modelled.txt, but a scenario replays it"
        );
        let transcript = Transcript::load(path);
        let recorded = normalise::outcome(path, &transcript.outcome());
        check_sensitivity(path, &transcript.outcome(), &recorded);
        let start = Instant::now();
        let actual = loop {
            let actual = normalise::outcome(path, &compare::run(&self.lab, &mut self.issued, &transcript));
            if actual == recorded || start.elapsed() >= timeout {
                break actual;
            }
            advance(self);
        };
        let elapsed = start.elapsed();
        let is_listed = self.exceptions.kind(path) == Some(Kind::KnownToDiffer);
        let verdict = match (actual == recorded, is_listed) {
            (true, false) => Verdict::Matches,
            (false, true) => Verdict::KnownToDiffer,
            (true, true) => Verdict::Mismatch(
                "matches, but not_modelled.txt lists it as \"deviates\": remove that entry".into(),
            ),
            (false, false) => Verdict::Mismatch(difference(&recorded, &actual)),
        };
        // Print the verdict immediately, so that an interrupted run still shows its results.
        let label = match &verdict {
            Verdict::Matches => "ok",
            Verdict::KnownToDiffer => "known to differ",
            Verdict::Mismatch(_) => "DIFFERS",
        };
        println!("{path}: {label} ({:.1} s)", elapsed.as_secs_f32());
        if let Verdict::Mismatch(explanation) = &verdict {
            println!("{}", explanation.trim_end_matches('\n'));
        }
        self.verdicts.push((path.to_owned(), verdict));
    }

    /// Replays the named transcripts in the given order.
    pub fn replay_in_order(&mut self, directory: &str, names: &str) {
        for name in names.split_whitespace() {
            self.replay(&format!("{directory}/{name}"));
        }
    }

    /// Replays every remaining transcript that matches the pattern and is not listed as `outside`. Use this for
    /// transcripts that do not change the nodes.
    pub fn replay_all(&mut self, pattern: &str) {
        let matching: Vec<String> = all().into_iter().filter(|path| glob_matches(pattern, path)).collect();
        assert!(!matching.is_empty(), "no transcript matches {pattern}");
        for path in matching {
            let is_replayed = self.verdicts.iter().any(|(replayed_path, _)| *replayed_path == path);
            if !is_replayed && self.exceptions.kind(&path) != Some(Kind::OutOfScope) {
                self.replay(&path);
            }
        }
    }

    /// Installs fresh nodes and waits until all of them serve requests.
    pub fn install_fresh(&mut self, nodes: &[&str]) {
        self.lab.install(nodes);
        self.issued.forget_tickets();
        for node in nodes {
            self.wait_for_api(node);
            self.run_ok(
                node,
                &format!("echo off >/var/lib/pve-lab/delays && touch {NO_STATUS} && {AS_RECORDED}"),
            );
        }
    }

    pub fn wait_for_api(&self, node: &str) {
        let start = Instant::now();
        while fingerprint(&self.lab, &address(node, 0)).is_none() {
            assert!(start.elapsed() < STATE_TIMEOUT, "{node} does not respond on port 8006");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub fn run_ok(&self, node: &str, command: &str) -> String {
        run_ok(&self.lab, node, command)
    }

    pub fn wait_until(&self, node: &str, condition: &str) {
        wait_until(&self.lab, node, condition, STATE_TIMEOUT);
    }

    /// Waits until a node is quorate, sees this many members online and can write to /etc/pve.
    pub fn wait_for_quorum(&self, node: &str, members: usize) {
        let condition = format!(
            "grep -q '\"quorate\": 1' /etc/pve/.members && test $(grep -c '\"online\": 1' /etc/pve/.members) = {members} \
             && corosync-quorumtool -s | grep -qx 'Nodes: *{members}' \
             && mkdir /etc/pve/priv/lock/contract 2>&1 && rmdir /etc/pve/priv/lock/contract"
        );
        self.wait_until(node, &condition);
    }

    /// Builds a cluster of fresh nodes. The first node creates it.
    pub fn form_cluster(&mut self, nodes: &[&str]) {
        self.form_cluster_with(nodes, |_| String::new());
    }

    /// Like `form_cluster`, but with per-node options for `pvecm create` and `pvecm add`.
    pub fn form_cluster_with(&mut self, nodes: &[&str], options: impl Fn(&str) -> String) {
        self.install_fresh(nodes);
        let (first, others) = nodes.split_first().expect("a cluster has at least one node");
        self.run_ok(first, &format!("pvecm create oracle {}", options(first)));
        self.wait_for_quorum(first, 1);
        for (index, node) in others.iter().enumerate() {
            self.join(node, first, &options(node));
            self.wait_for_quorum(first, index + 2);
        }
        self.issued.forget_tickets();
    }

    /// Allows or prevents pmxcfs's first connection to corosync, which the emulator makes with corosync-quorumtool.
    pub fn allow_corosync_connection(&self, nodes: &[&str], is_allowed: bool) {
        let command = format!("chmod {} /usr/sbin/corosync-quorumtool", if is_allowed { "+x" } else { "-x" });
        nodes.iter().for_each(|node| drop(self.run_ok(node, &command)));
    }

    /// Joins a node to the cluster with root's password and waits until it is a member.
    pub fn join(&self, node: &str, peer: &str, options: &str) {
        let peer = address(peer, 0);
        let fingerprint = fingerprint(&self.lab, &peer).expect("the peer responds on port 8006");
        let command = format!("pvecm add {peer} --fingerprint {fingerprint} {options}");
        let outcome = shell(&self.lab, node, &command, "Secret123!\n");
        let output = format!("{}{}", outcome.stdout, outcome.stderr);
        assert!(output.contains("successfully added node"), "{node}: {command}: {output}");
        self.wait_until(node, "grep -q '\"quorate\": 1' /etc/pve/.members");
    }
}

/// Verifies that the normalised comparison still detects a missing line, a different exit status and extra output.
/// A comparison that missed these would be meaningless.
fn check_sensitivity(path: &str, raw: &Outcome, recorded: &Outcome) {
    let is_detected = |changed: Outcome| normalise::outcome(path, &changed) != *recorded;
    assert!(
        is_detected(Outcome { exit: format!("{}1", raw.exit), ..raw.clone() }),
        "{path}: the comparison does not detect a different exit status"
    );
    let extra = format!("{}extra\n", raw.stdout);
    assert!(
        is_detected(Outcome { stdout: extra, ..raw.clone() }),
        "{path}: the comparison does not detect an extra line"
    );
    let extra = format!("{}extra\n", raw.stderr);
    assert!(
        is_detected(Outcome { stderr: extra, ..raw.clone() }),
        "{path}: the comparison does not detect an extra line"
    );
    let lines: Vec<&str> = raw.stdout.split_inclusive('\n').collect();
    for removed_index in (0..lines.len()).filter(|index| !lines[*index].trim().is_empty()).take(30) {
        let rest = [&lines[..removed_index], &lines[removed_index + 1..]].concat().concat();
        let line = lines[removed_index];
        if normalise::outcome(path, &Outcome { stdout: line.to_owned(), ..Outcome::default() })
            .stdout
            .is_empty()
        {
            continue;
        }
        assert!(
            is_detected(Outcome { stdout: rest, ..raw.clone() }),
            "{path}: the comparison does not detect the removal of {line:?}"
        );
    }
}

/// Formats the lines in which the two outcomes differ.
fn difference(recorded: &Outcome, actual: &Outcome) -> String {
    let mut out = String::new();
    if recorded.exit != actual.exit {
        out.push_str(&format!("  exit: recorded {}, actual {}\n", recorded.exit, actual.exit));
    }
    for (name, recorded, actual) in
        [("stdout", &recorded.stdout, &actual.stdout), ("stderr", &recorded.stderr, &actual.stderr)]
    {
        if recorded == actual {
            continue;
        }
        out.push_str(&format!("  {name}:\n"));
        let (recorded_lines, actual_lines): (Vec<&str>, Vec<&str>) =
            (recorded.lines().collect(), actual.lines().collect());
        let common_prefix = recorded_lines.iter().zip(&actual_lines).take_while(|(a, b)| a == b).count();
        let common_suffix = recorded_lines[common_prefix..]
            .iter()
            .rev()
            .zip(actual_lines[common_prefix..].iter().rev())
            .take_while(|(a, b)| a == b)
            .count();
        recorded_lines[..recorded_lines.len() - common_suffix][common_prefix..]
            .iter()
            .for_each(|line| out.push_str(&format!("    - {line}\n")));
        actual_lines[..actual_lines.len() - common_suffix][common_prefix..]
            .iter()
            .for_each(|line| out.push_str(&format!("    + {line}\n")));
        if recorded_lines == actual_lines {
            let last_chars = |text: &str| format!("{:?}", text.chars().rev().take(20).collect::<Vec<_>>());
            out.push_str(&format!(
                "    last characters (reversed): recorded {}, actual {}\n",
                last_chars(recorded),
                last_chars(actual)
            ));
        }
    }
    out
}
