//! Runs several independent controllers concurrently, and inspects the nodes afterwards through their corosync files
//! and corosync's own tools.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::{Play, Run};
use crate::lab::Node;
use crate::wait;

/// Text that must not appear in the output of any run, whether it succeeds or fails.
const FORBIDDEN_OUTPUT: [&str; 6] = [
    "panicked",
    "Traceback",
    "MODULE FAILURE",
    "the rollback also failed",
    "separate clusters",
    "different CAs",
];
/// Prints a node's cluster state, one item per line: a key followed by its value.
const PRINT_CLUSTER_STATE: &str = "for file in /etc/corosync/authkey /etc/corosync/corosync.conf /etc/pve/corosync.conf /etc/pve/pve-root-ca.pem; do \
                    [ -e $file ] && echo \"$(basename $(dirname $file))/$(basename $file) $(sha256sum <$file)\"; done; \
                    corosync-quorumtool -s 2>/dev/null | grep -E '^(Quorate|Nodes|Expected votes):' | sed 's/ votes//; s/^/tool/'; \
                    corosync-cmapctl nodelist 2>/dev/null | awk '$1 ~ /[.](nodeid|name)$/ {print \"map\", $1, $NF}'; \
                    awk '$1 ~ /^(nodeid|name):$/ {print \"conf\", $1, $2}' /etc/corosync/corosync.conf 2>/dev/null; true";

/// One of several concurrent playbook runs, with an optional start delay.
pub struct ConcurrentRun {
    pub label: String,
    playbook: PathBuf,
    pub args: Vec<String>,
    /// The inventory to use instead of the lab's.
    pub inventory: Option<PathBuf>,
    pub delay: Duration,
}

impl ConcurrentRun {
    /// Creates a run of one of the project's playbooks against the lab's inventory, without a start delay.
    pub fn new(label: &str, playbook: &str) -> ConcurrentRun {
        let playbook = PathBuf::from("playbooks").join(playbook);
        ConcurrentRun {
            label: label.to_owned(),
            playbook,
            args: Vec::new(),
            inventory: None,
            delay: Duration::ZERO,
        }
    }

    /// Creates a run of a single task on one host.
    pub fn task(
        ctx: &ScenarioContext<'_>,
        label: &str,
        host: Node,
        module: &str,
        args: &Value,
    ) -> Result<ConcurrentRun> {
        let task = json!({ "name": label, format!("sddc.pve.{module}"): args });
        let plays = json!([{ "hosts": host.name(), "gather_facts": false, "tasks": [task] }]);
        let playbook = ctx.dir().join(format!("{label}.yml"));
        fs::write(&playbook, plays.to_string())?;
        Ok(ConcurrentRun { playbook, ..ConcurrentRun::new(label, "") })
    }

    pub fn delay(mut self, seconds: f64) -> ConcurrentRun {
        self.delay = Duration::from_secs_f64(seconds);
        self
    }

    pub fn with_inventory(mut self, inventory: PathBuf) -> ConcurrentRun {
        self.inventory = Some(inventory);
        self
    }

    pub fn var(mut self, var: &str) -> ConcurrentRun {
        self.args.extend(["-e".to_owned(), var.to_owned()]);
        self
    }
}

/// Runs the playbooks concurrently, each with its own connections and temporary files, and returns their results.
pub fn run_concurrently(ctx: &ScenarioContext<'_>, specs: &[ConcurrentRun]) -> Result<Vec<Run>> {
    let runs: Vec<Result<Run>> = thread::scope(|threads| {
        let handles: Vec<_> = specs.iter().map(|spec| threads.spawn(move || play(ctx, spec))).collect();
        let join = |handle: thread::ScopedJoinHandle<'_, Result<Run>>| {
            handle.join().unwrap_or_else(|_| Err(anyhow!("a playbook thread panicked")))
        };
        handles.into_iter().map(join).collect()
    });
    let runs = runs.into_iter().collect::<Result<Vec<_>>>()?;
    for (spec, run) in specs.iter().zip(&runs) {
        let messages = run.messages();
        let verdict = if run.is_success {
            "succeeded".to_owned()
        } else {
            format!("failed: {}", first_line(&messages))
        };
        println!(
            "  {}: {:.1} s, {} changes, {verdict}",
            spec.label,
            run.elapsed.as_secs_f64(),
            run.changed.len()
        );
        for fragment in FORBIDDEN_OUTPUT {
            ensure!(
                !run.output.contains(fragment),
                "the output of {} contains {fragment:?}: {messages}",
                spec.label
            );
        }
        ensure!(run.is_success || !messages.is_empty(), "{} failed without a message", spec.label);
    }
    Ok(runs)
}

fn play(ctx: &ScenarioContext<'_>, spec: &ConcurrentRun) -> Result<Run> {
    let home = ctx.dir().join(&spec.label);
    let sockets = home.join("cp");
    fs::create_dir_all(&sockets).with_context(|| format!("cannot create {}", sockets.display()))?;
    let log = ctx.dir().join(format!("{}.log", spec.label));
    let mut play = Play::new(ctx.project, &spec.playbook, log)
        .args(spec.args.iter().cloned())
        .args(["-e".to_owned(), format!("ansible_control_path_dir={}", sockets.display())])
        .env("ANSIBLE_HOME", &home.display().to_string())
        .env("ANSIBLE_LOCAL_TEMP", &home.join("tmp").display().to_string());
    if let Some(inventory) = &spec.inventory {
        play = play.inventory(inventory.clone());
    }
    thread::sleep(spec.delay);
    play.concurrent().run()
}

fn first_line(output: &str) -> &str {
    output.lines().next().unwrap_or_default()
}

/// Writes a copy of the lab's inventory that contains only the given nodes, in the given order, and returns its path.
pub fn inventory(ctx: &ScenarioContext<'_>, name: &str, nodes: &[Node]) -> Result<PathBuf> {
    let text = fs::read_to_string(ctx.project.lab_inventory())?;
    let line_of = |node: &Node| {
        let prefix = format!("{node} ");
        text.lines()
            .find(|line| line.starts_with(&prefix))
            .with_context(|| format!("{node} is not in the inventory"))
    };
    let hosts = nodes.iter().map(line_of).collect::<Result<Vec<_>>>()?.join("\n");
    let vars = text.split_once("\n[proxmox_nodes:vars]").context("the inventory has no variables")?.1;
    let path = ctx.dir().join(format!("{name}.ini"));
    fs::write(&path, format!("[proxmox_nodes]\n{hosts}\n\n[proxmox_nodes:vars]{vars}"))?;
    Ok(path)
}

/// The cluster state of one node.
#[derive(Debug, Default, PartialEq, Eq)]
struct NodeState {
    files: BTreeMap<String, String>,
    quorate: Option<String>,
    members: Option<String>,
    expected_votes: Option<String>,
    /// The node IDs and names in corosync.conf. `running` holds those of the running corosync.
    configured: Vec<String>,
    running: Vec<String>,
}

/// Waits until every node that has any cluster state is a quorate member of the same single cluster, and returns the
/// members.
pub fn await_single_cluster(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<Vec<Node>> {
    let states = wait::until("the nodes form a single cluster", || {
        let inspect = |node: &Node| Ok((*node, parse_state(&ctx.sh(*node, PRINT_CLUSTER_STATE)?)));
        let states = nodes.iter().map(inspect).collect::<Result<Vec<_>>>()?;
        let problems = find_problems(&states);
        Ok(if problems.is_empty() { Ok(states) } else { Err(problems.join("\n")) })
    })?;
    let is_member = |state: &NodeState| state.files.contains_key("corosync/corosync.conf");
    Ok(states.iter().filter(|(_, state)| is_member(state)).map(|(node, _)| *node).collect())
}

fn parse_state(output: &str) -> NodeState {
    let mut state = NodeState::default();
    for line in output.lines() {
        let fields: Vec<&str> = line.split_whitespace().collect();
        match fields[..] {
            ["toolQuorate:", value] => state.quorate = Some(value.to_owned()),
            ["toolNodes:", value] => state.members = Some(value.to_owned()),
            ["toolExpected:", value] => state.expected_votes = Some(value.to_owned()),
            ["map", _, value] => state.running.push(value.to_owned()),
            ["conf", _, value] => state.configured.push(value.to_owned()),
            [file, checksum, ..] => drop(state.files.insert(file.to_owned(), checksum.to_owned())),
            _ => {}
        }
    }
    state.configured.sort();
    state.running.sort();
    state
}

fn find_problems(states: &[(Node, NodeState)]) -> Vec<String> {
    let mut problems = Vec::new();
    let members: Vec<&(Node, NodeState)> = states
        .iter()
        .filter(|(_, state)| state.files.keys().any(|file| file != "pve/pve-root-ca.pem"))
        .collect();
    for file in ["corosync/authkey", "corosync/corosync.conf", "pve/corosync.conf", "pve/pve-root-ca.pem"] {
        let checksums: BTreeSet<Option<&String>> =
            members.iter().map(|(_, state)| state.files.get(file)).collect();
        if checksums.len() > 1 || checksums.contains(&None) {
            problems.push(format!("{file} differs between the members or is missing: {checksums:?}"));
        }
    }
    for (node, state) in members.iter().copied() {
        let distinct: BTreeSet<&String> = state.configured.iter().collect();
        if distinct.len() < state.configured.len() {
            problems.push(format!("{node} lists a node ID or a name twice: {:?}", state.configured));
        }
        if state.configured != state.running {
            problems.push(format!(
                "corosync on {node} runs with {:?}, but its file contains {:?}",
                state.running, state.configured
            ));
        }
        if state.quorate.as_deref() != Some("Yes") {
            problems.push(format!("{node} is not quorate"));
        }
        let count = Some((state.configured.len() / 2).to_string());
        if state.members != count
            || state.expected_votes != count
            || members.len() * 2 != state.configured.len()
        {
            problems.push(format!(
                "{node} lists {:?}, sees {:?} nodes and expects {:?} votes; {} nodes have cluster state",
                state.configured,
                state.members,
                state.expected_votes,
                members.len()
            ));
        }
    }
    problems
}

/// Verifies that site.yml, run by a single controller, turns the nodes into one healthy cluster, and that the next run
/// changes nothing.
pub fn ensure_converges(ctx: &ScenarioContext<'_>, label: &str, nodes: &[Node]) -> Result<()> {
    ctx.site(&format!("{label}-after"), &[])?;
    let last_run = ctx.site(&format!("{label}-again"), &[])?;
    ensure_eq("changes in the last run", &Vec::<String>::new(), &last_run.changed)?;
    ctx.await_healthy(nodes)?;
    ensure_eq("members", &nodes.to_vec(), &await_single_cluster(ctx, nodes)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBER: &str = "corosync/authkey aa  -\ncorosync/corosync.conf bb  -\npve/corosync.conf bb  -\npve/pve-root-ca.pem cc  -\n\
                          toolNodes:            2\ntoolQuorate:          Yes\ntoolExpected:   2\n\
                          map nodelist.node.0.name pve1\nmap nodelist.node.0.nodeid 1\nmap nodelist.node.1.name pve2\n\
                          map nodelist.node.1.nodeid 2\nconf name: pve1\nconf nodeid: 1\nconf name: pve2\nconf nodeid: 2\n";

    fn problems_in(texts: &[&str]) -> Vec<String> {
        let states: Vec<(Node, NodeState)> =
            Node::first(9).into_iter().zip(texts).map(|(node, text)| (node, parse_state(text))).collect();
        find_problems(&states)
    }

    #[test]
    fn split_clusters_duplicate_ids_and_unlisted_nodes_are_detected() {
        let standalone = "pve/pve-root-ca.pem dd  -\n";
        assert!(
            problems_in(&[MEMBER, MEMBER, standalone]).is_empty(),
            "{:?}",
            problems_in(&[MEMBER, MEMBER, standalone])
        );
        assert!(problems_in(&[standalone, standalone]).is_empty());
        let is_reported = |texts: &[&str], fragment: &str| {
            problems_in(texts).iter().any(|problem| problem.contains(fragment))
        };
        assert!(is_reported(&[MEMBER, &MEMBER.replace("aa", "ee")], "corosync/authkey"));
        assert!(is_reported(&[MEMBER, &MEMBER.replace("cc", "ee")], "pve-root-ca"));
        assert!(is_reported(&[MEMBER, &MEMBER.replace("nodeid: 2", "nodeid: 1")], "twice"));
        assert!(is_reported(&[MEMBER, &MEMBER.replace("Yes", "No")], "not quorate"));
        assert!(is_reported(&[MEMBER, MEMBER, MEMBER], "3 nodes have cluster state"));
        assert!(is_reported(&[MEMBER, "corosync/authkey aa  -\n"], "is missing"));
    }
}
