//! A running scenario. It replays transcripts on its bench and records a verdict for each.

use std::time::{Duration, Instant};

use crate::bench::{Bench, address};
use crate::compare::{self, Issued, fingerprint, run_ok, shell, wait_until};
use crate::listing::{Kind, Listing};
use crate::normalise;
use crate::transcript::{Outcome, Transcript, all, glob_matches};

/// The result of replaying a transcript.
#[derive(Debug)]
pub enum Verdict {
    /// The node responded as recorded.
    Same,
    /// The response differed, as `not_modelled.txt` predicts.
    KnownToDiffer,
    /// Any other result, with an explanation.
    Wrong(String),
}

/// The state of a running scenario.
pub struct Session<'a> {
    pub bench: Box<dyn Bench + 'a>,
    pub issued: Issued,
    listing: &'a Listing,
    pub verdicts: Vec<(String, Verdict)>,
}

/// If this file exists, a node behaves like those in transcripts 01 to 70, whose status daemon reported no data about
/// them.
pub const NO_STATUS: &str = "/var/lib/pve-lab/no-status";

/// If this file exists, a node's HA daemon waits before each round until something is written to it.
pub const HA_STEPS: &str = "/var/lib/pve-lab/ha-steps";

/// How long a node may take to reach an expected state, such as quorate membership.
pub const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

impl<'a> Session<'a> {
    pub fn new(bench: Box<dyn Bench + 'a>, listing: &'a Listing) -> Session<'a> {
        Session { bench, issued: Issued::default(), listing, verdicts: Vec::new() }
    }

    /// Replays one transcript.
    pub fn case(&mut self, path: &str) {
        self.compare(path, Duration::ZERO, |_| ());
    }

    /// Repeats a read-only transcript until it matches. Use this for a state that the nodes reach and then stay in.
    pub fn eventually(&mut self, path: &str) {
        self.compare(path, SETTLE_TIMEOUT, |_| ());
    }

    /// Like `eventually`, but for a transient state. Between two attempts, HA runs one round on each of these nodes.
    pub fn step_until(&mut self, path: &str, nodes: &[&str]) {
        self.compare(path, 3 * SETTLE_TIMEOUT, |session| {
            for node in nodes {
                session.run_ok(node, &format!("echo go >{HA_STEPS}"));
                session.wait_until(node, &format!("test ! -s {HA_STEPS}"));
            }
        });
    }

    fn compare(&mut self, path: &str, timeout: Duration, advance: impl Fn(&Self)) {
        match self.listing.kind(path) {
            Some(Kind::Genuine) if !self.bench.is_genuine() => return,
            Some(Kind::Outside) => panic!("{path} is listed as \"outside\" in not_modelled.txt, but a scenario replays it"),
            _ => {}
        }
        let transcript = Transcript::load(path);
        let recorded = normalise::outcome(path, &transcript.outcome());
        check_sensitivity(path, &transcript.outcome(), &recorded);
        let start = Instant::now();
        let found = loop {
            let found =
                normalise::outcome(path, &compare::run(self.bench.as_ref(), &mut self.issued, &transcript));
            if found == recorded || start.elapsed() >= timeout {
                break found;
            }
            advance(self);
        };
        let took = start.elapsed();
        let is_listed = self.listing.kind(path) == Some(Kind::Deviates);
        let verdict = match (found == recorded, is_listed) {
            (true, false) => Verdict::Same,
            (false, true) => Verdict::KnownToDiffer,
            (true, true) => {
                Verdict::Wrong("matches, but not_modelled.txt lists it as \"deviates\": remove that entry".into())
            }
            (false, false) => Verdict::Wrong(difference(&recorded, &found)),
        };
        // Print the verdict immediately, so that an interrupted run still shows its results.
        let label = match &verdict {
            Verdict::Same => "ok",
            Verdict::KnownToDiffer => "known to differ",
            Verdict::Wrong(_) => "DIFFERS",
        };
        println!("{path}: {label} ({:.1} s)", took.as_secs_f32());
        if let Verdict::Wrong(why) = &verdict {
            println!("{}", why.trim_end_matches('\n'));
        }
        self.verdicts.push((path.to_owned(), verdict));
    }

    /// Replays the named transcripts in the given order.
    pub fn sequence(&mut self, directory: &str, names: &str) {
        for name in names.split_whitespace() {
            self.case(&format!("{directory}/{name}"));
        }
    }

    /// Replays every remaining transcript that matches the pattern and is not listed as `outside`. Use this for
    /// transcripts that do not change the nodes.
    pub fn all(&mut self, pattern: &str) {
        let matching: Vec<String> = all().into_iter().filter(|path| glob_matches(pattern, path)).collect();
        assert!(!matching.is_empty(), "no transcript matches {pattern}");
        for path in matching {
            let is_done = self.verdicts.iter().any(|(done, _)| *done == path);
            if !is_done && self.listing.kind(&path) != Some(Kind::Outside) {
                self.case(&path);
            }
        }
    }

    /// Installs fresh nodes and waits until all of them serve requests.
    pub fn fresh(&mut self, nodes: &[&str]) {
        self.install(nodes, false);
    }

    /// Replaces a node with a new installation that has the same name but new keys.
    pub fn reinstall(&mut self, node: &str) {
        self.install(&[node], true);
    }

    fn install(&mut self, nodes: &[&str], with_new_keys: bool) {
        for node in nodes {
            self.bench.install(node, with_new_keys);
        }
        self.issued.forget_tickets();
        for node in nodes {
            self.wait_for_api(node);
            self.bench.mark_ready(node);
            self.run_ok(node, &format!("touch {NO_STATUS}"));
        }
    }

    pub fn wait_for_api(&self, node: &str) {
        let start = Instant::now();
        while fingerprint(self.bench.as_ref(), &address(node, 0)).is_none() {
            assert!(start.elapsed() < SETTLE_TIMEOUT, "{node} does not respond on port 8006");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub fn run_ok(&self, node: &str, command: &str) -> String {
        run_ok(self.bench.as_ref(), node, command)
    }

    pub fn wait_until(&self, node: &str, condition: &str) {
        wait_until(self.bench.as_ref(), node, condition, SETTLE_TIMEOUT);
    }

    /// Waits until a node is quorate, sees this many members online and can write to /etc/pve.
    pub fn wait_for_quorum(&self, node: &str, members: usize) {
        let condition = format!(
            "grep -q '\"quorate\": 1' /etc/pve/.members && test $(grep -c '\"online\": 1' /etc/pve/.members) = {members} \
             && mkdir /etc/pve/priv/lock/contract 2>&1 && rmdir /etc/pve/priv/lock/contract"
        );
        self.wait_until(node, &condition);
    }

    /// Builds a cluster of fresh nodes. The first node creates it.
    pub fn cluster(&mut self, nodes: &[&str]) {
        self.cluster_with(nodes, |_| String::new());
    }

    /// Like `cluster`, but with per-node options for `pvecm create` and `pvecm add`.
    pub fn cluster_with(&mut self, nodes: &[&str], options: impl Fn(&str) -> String) {
        self.fresh(nodes);
        let (first, others) = nodes.split_first().expect("a cluster has at least one node");
        self.run_ok(first, &format!("pvecm create oracle {}", options(first)));
        self.wait_for_quorum(first, 1);
        for (index, node) in others.iter().enumerate() {
            self.join(node, first, &options(node));
            self.wait_for_quorum(first, index + 2);
        }
        self.issued.forget_tickets();
    }

    /// Turns the emulation of PVE's delays on or off for these nodes.
    pub fn set_delays(&self, nodes: &[&str], is_on: bool) {
        let command = if is_on { "rm /var/lib/pve-lab/delays" } else { "echo off >/var/lib/pve-lab/delays" };
        nodes.iter().for_each(|node| drop(self.run_ok(node, command)));
    }

    /// Joins a node to the cluster with root's password and waits until it is a member.
    pub fn join(&self, node: &str, peer: &str, options: &str) {
        let peer = address(peer, 0);
        let fingerprint = fingerprint(self.bench.as_ref(), &peer).expect("the peer responds on port 8006");
        let command = format!("pvecm add {peer} --fingerprint {fingerprint} {options}");
        let outcome = shell(self.bench.as_ref(), node, &command, "Secret123!\n");
        let output = format!("{}{}", outcome.stdout, outcome.stderr);
        assert!(output.contains("successfully added node"), "{node}: {command}: {output}");
        self.wait_until(node, "grep -q '\"quorate\": 1' /etc/pve/.members");
    }
}

/// Verifies that the normalised comparison still detects a missing line, a different exit status and extra output.
/// Otherwise it would be meaningless.
fn check_sensitivity(path: &str, raw: &Outcome, recorded: &Outcome) {
    let noticed = |changed: Outcome| normalise::outcome(path, &changed) != *recorded;
    assert!(
        noticed(Outcome { exit: format!("{}1", raw.exit), ..raw.clone() }),
        "{path}: the comparison does not detect a different exit status"
    );
    let extra = format!("{}extra\n", raw.stdout);
    assert!(noticed(Outcome { stdout: extra, ..raw.clone() }), "{path}: the comparison does not detect an extra line");
    let extra = format!("{}extra\n", raw.stderr);
    assert!(noticed(Outcome { stderr: extra, ..raw.clone() }), "{path}: the comparison does not detect an extra line");
    let lines: Vec<&str> = raw.stdout.split_inclusive('\n').collect();
    for lost in (0..lines.len()).filter(|at| !lines[*at].trim().is_empty()).take(30) {
        let rest = [&lines[..lost], &lines[lost + 1..]].concat().concat();
        let line = lines[lost];
        if normalise::outcome(path, &Outcome { stdout: line.to_owned(), ..Outcome::default() })
            .stdout
            .is_empty()
        {
            continue;
        }
        assert!(
            noticed(Outcome { stdout: rest, ..raw.clone() }),
            "{path}: the comparison does not detect the removal of {line:?}"
        );
    }
}

/// Formats the lines in which the two outcomes differ.
fn difference(recorded: &Outcome, found: &Outcome) -> String {
    let mut out = String::new();
    if recorded.exit != found.exit {
        out.push_str(&format!("  exit: recorded {}, found {}\n", recorded.exit, found.exit));
    }
    for (name, recorded, found) in
        [("stdout", &recorded.stdout, &found.stdout), ("stderr", &recorded.stderr, &found.stderr)]
    {
        if recorded == found {
            continue;
        }
        out.push_str(&format!("  {name}:\n"));
        let (before, after): (Vec<&str>, Vec<&str>) = (recorded.lines().collect(), found.lines().collect());
        let same = before.iter().zip(&after).take_while(|(a, b)| a == b).count();
        let tail =
            before[same..].iter().rev().zip(after[same..].iter().rev()).take_while(|(a, b)| a == b).count();
        before[..before.len() - tail][same..]
            .iter()
            .for_each(|line| out.push_str(&format!("    - {line}\n")));
        after[..after.len() - tail][same..].iter().for_each(|line| out.push_str(&format!("    + {line}\n")));
        if before == after {
            let end = |text: &str| format!("{:?}", text.chars().rev().take(20).collect::<Vec<_>>());
            out.push_str(&format!(
                "    last characters (reversed): recorded {}, found {}\n",
                end(recorded),
                end(found)
            ));
        }
    }
    out
}
