//! `cargo xtask measure [--write]`: measures the durations for BENCHMARKS.md in the lab, with PVE's delays on, and
//! reports where the time is spent. `independent_check` decides whether the cluster is healthy, and `compare`
//! implements the comparison with another commit.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::demo::playbook;
use crate::lab::{CLUSTER, LINKS, Lab, Node};
use crate::page::insert_or_append;
use crate::steps::{self, Step};
use crate::{compare, formation, independent_check};
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::{build, stage, venv};

const NODES: u8 = 3;
/// The markers around the table in BENCHMARKS.md.
const MARKERS: [&str; 2] = ["<!-- measured:begin -->\n", "<!-- measured:end -->"];
/// The root password on every lab node. The `brokered` method does not need it.
const PASSWORD: &str = "Secret123!";
/// The number of runs from which the median of a short duration is taken.
const RUNS: usize = 51;
/// Time limit for all preflight checks together, excluding the link probe.
const PREFLIGHT_LIMIT: Duration = Duration::from_secs(1);
/// Script that runs a module repeatedly and prints each duration in microseconds, with only shell overhead between the
/// two clock readings. The last line is the CPU time of all runs in seconds, including their child processes.
const TIMING_SCRIPT: &str = r#"TIMEFORMAT='%3U %3S'
run_once() { /root/pve "$2" - </root/pve.args >/root/pve.out; }
all() {
  for i in $(seq "$1"); do
    a=$EPOCHREALTIME
    run_once "$@" || exit 1
    b=$EPOCHREALTIME
    echo $((${b/./} - ${a/./}))
  done
}
{ time all "$@"; } 2>&1
grep -q '"changed"' /root/pve.out"#;

/// A table row: what was measured, the value, and the method.
struct Row(&'static str, String, String);

/// Takes the measurements and prints the table. With `--write`, also updates BENCHMARKS.md.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let should_write = match args {
        [] => false,
        [flag] if flag == "--write" => true,
        [flag, commit] if flag == "--against" => return compare::run(project, commit, compare::ROUNDS),
        [flag, commit, rounds] if flag == "--against" => {
            return compare::run(project, commit, rounds.parse().context("ROUNDS must be a number")?);
        }
        _ => bail!("usage: cargo xtask measure [--write | --against COMMIT [ROUNDS]]"),
    };
    stage::run(project, &[])?;
    venv::ensure(project)?;
    let binary = build::build(project, None)?;
    let lab = crate::lab::open(project)?;
    let nodes = Node::first(NODES);
    lab.up(NODES)?;
    lab.set_delays(true)?;

    let mut rows = vec![Row(
        "size of the binary",
        format!("{:.2} MB", binary.size as f64 / 1e6),
        "one statically linked file".into(),
    )];
    eprintln!("== before joining: prepared standalone nodes");
    lab.reset(&nodes)?;
    formation::prepare(project, NODES)?;
    copy_binary(&binary.path, &nodes)?;
    let args = preflight_args(&lab, &nodes)?;
    let labels = ["`pve_preflight` before a join, CPU time", "`pve_preflight` before a join, elapsed time"];
    rows.extend(module_rows(
        &lab,
        nodes[2],
        "pve_preflight",
        "a prepared node",
        labels,
        &args,
        Some(PREFLIGHT_LIMIT),
    )?);
    for method in ["brokered", "api"] {
        eprintln!("== {method}: fresh nodes");
        lab.reset(&nodes)?;
        let (first_run, steps) = run_site(project, method)?;
        eprintln!(
            "== {method}: breakdown of the {} by file and step\n{}",
            seconds(first_run),
            steps::report(&steps)
        );
        independent_check::await_healthy(&lab, &nodes, LINKS.len() as u8)?;
        let joins = join_durations(&lab, &nodes, method)?;
        let (label, join_label) = match method {
            "brokered" => {
                ("`site.yml`, three fresh nodes to a validated cluster", "join of one node, `brokered`")
            }
            _ => ("the same with `pve_join_method: api`", "join of one node, `api`"),
        };
        rows.push(Row(label, seconds(first_run), "elapsed time of `ansible-playbook`".into()));
        let durations: Vec<String> = joins.iter().map(|duration| seconds(*duration)).collect();
        let description = match method {
            "brokered" => {
                "duration in each joining node's audit log; its API restarts while the next batch joins"
            }
            _ => "duration in each joining node's audit log, including the API restart",
        };
        rows.push(Row(join_label, durations.join(", "), description.into()));
        if method == "brokered" {
            let (second_run, _) = run_site(project, method)?;
            rows.push(Row(
                "`site.yml`, second run with nothing to do",
                seconds(second_run),
                "elapsed time of `ansible-playbook`".into(),
            ));
        }
    }
    copy_binary(&binary.path, &nodes)?;
    let preflight = preflight_args(&lab, &nodes)?;
    for (module, labels, args, limit) in [
        (
            "pve_cluster_info",
            ["`pve_cluster_info`, CPU time", "`pve_cluster_info`, elapsed time"],
            json!({}),
            None,
        ),
        (
            "pve_preflight",
            ["`pve_preflight`, CPU time", "`pve_preflight`, elapsed time"],
            preflight,
            Some(PREFLIGHT_LIMIT),
        ),
    ] {
        rows.extend(module_rows(
            &lab,
            nodes[0],
            module,
            "a member of a three-node cluster",
            labels,
            &args,
            limit,
        )?);
    }

    let table = table(&rows, &conditions()?);
    print!("{table}");
    if should_write {
        let path = project.path("BENCHMARKS.md");
        let page =
            insert_or_append(&fs::read_to_string(&path)?, MARKERS, "\n## Durations in the lab\n\n", &table)?;
        fs::write(&path, page).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

fn run_site(project: &Project, method: &str) -> Result<(Duration, Vec<Step>)> {
    // Pass the variables in a file, because every user can read a command line.
    let vars_file = project.lab().join("measure.json");
    let content = json!({"pve_join_method": method, "pve_join_password": PASSWORD});
    fs::write(&vars_file, content.to_string())
        .with_context(|| format!("cannot write {}", vars_file.display()))?;
    let play = playbook(project, "site.yml", &["-e", &format!("@{}", vars_file.display())]);
    let start = Instant::now();
    let steps = steps::timed(project, play, Cmd::run)?;
    Ok((start.elapsed(), steps))
}

fn copy_binary(binary: &Path, nodes: &[Node]) -> Result<()> {
    nodes.iter().try_for_each(|node| {
        let destination = format!("{}:/root/pve", node.container());
        Cmd::new("docker").arg("cp").arg(binary).arg(destination).read().map(drop)
    })
}

/// Measures a module and returns its two table rows. Fails if the elapsed time exceeds `limit`.
fn module_rows(
    lab: &Lab<'_>,
    node: Node,
    module: &str,
    node_description: &str,
    labels: [&'static str; 2],
    args: &Value,
    limit: Option<Duration>,
) -> Result<[Row; 2]> {
    let (cpu_time, elapsed) = time_module(lab, node, module, args)?;
    if let Some(limit) = limit {
        ensure!(
            elapsed <= limit,
            "{module} took {elapsed:?} on {node_description}, which exceeds the limit of {limit:?}"
        );
    }
    let description =
        format!("user and system time, including child processes; mean of {RUNS} runs on {node_description}");
    let milliseconds = |time: Duration| format!("{:.1} ms", time.as_secs_f64() * 1e3);
    Ok([
        Row(labels[0], milliseconds(cpu_time), description),
        Row(labels[1], milliseconds(elapsed), format!("median of the same {RUNS} runs")),
    ])
}

/// Returns the CPU time and the elapsed time of a module, run without Ansible or SSH.
fn time_module(lab: &Lab<'_>, node: Node, module: &str, args: &Value) -> Result<(Duration, Duration)> {
    lab.write(node, "/root/pve.args", &json!({ "ANSIBLE_MODULE_ARGS": args }).to_string())?;
    let output =
        lab.exec_checked(node, &["bash", "-c", TIMING_SCRIPT, "run_once", &RUNS.to_string(), module])?;
    let (runs, total) = output.trim_end().rsplit_once('\n').context("no run was timed")?;
    let durations = runs.lines().map(|line| Ok(Duration::from_micros(line.trim().parse()?)));
    let elapsed = median(durations.collect::<Result<_>>()?).context("no run was timed")?;
    let cpu_time = total.split(' ').map(|seconds| Ok(seconds.parse::<f64>()?)).sum::<Result<f64>>()?;
    Ok((Duration::from_secs_f64(cpu_time / RUNS as f64), elapsed))
}

/// Returns `pve_preflight` arguments that run all checks, including the facts about the other nodes that a play would
/// supply.
fn preflight_args(lab: &Lab<'_>, nodes: &[Node]) -> Result<Value> {
    let mut node_facts = Vec::new();
    for node in nodes {
        let command = "echo '{}' | /root/pve pve_cluster_info -";
        let output: Value = serde_json::from_str(&lab.exec_checked(*node, &["sh", "-c", command])?)?;
        let links: Vec<Value> =
            LINKS.iter().map(|link| json!({ "number": link.0, "address": node.address(*link) })).collect();
        let address = node.address(LINKS[0]);
        node_facts
            .push(json!({ "name": node.name(), "address": address, "links": links, "info": output["info"] }));
    }
    // The lab nodes have no Proxmox VE repository. A check reports this, but it must not fail the module.
    Ok(
        json!({ "cluster_name": CLUSTER, "nodes": node_facts, "bridges": [LINKS[0].nic()], "report_only": true }),
    )
}

/// Returns the duration of each join, as recorded in the node's audit log.
fn join_durations(lab: &Lab<'_>, nodes: &[Node], method: &str) -> Result<Vec<Duration>> {
    let mut durations = Vec::new();
    for node in nodes {
        let log = lab.exec(*node, &["cat", "/var/log/pve-cluster-audit.jsonl"])?;
        for line in String::from_utf8_lossy(&log.stdout).lines() {
            durations.extend(parse_join_duration(line, method)?);
        }
    }
    ensure!(
        durations.len() + 1 == nodes.len(),
        "unexpected number of joins: {} {method} joins are recorded on {} nodes",
        durations.len(),
        nodes.len()
    );
    Ok(durations)
}

fn parse_join_duration(line: &str, method: &str) -> Result<Option<Duration>> {
    let entry: Value =
        serde_json::from_str(line).with_context(|| format!("invalid audit log line {line:?}"))?;
    let is_match =
        entry["operation"] == "join" && entry["method"] == method && entry["result"] == "succeeded";
    let duration = entry["duration"].as_f64().filter(|_| is_match);
    Ok(duration.map(Duration::from_secs_f64))
}

fn median(mut values: Vec<Duration>) -> Option<Duration> {
    values.sort();
    values.get(values.len() / 2).copied()
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

fn conditions() -> Result<String> {
    let date = Cmd::new("date").arg("+%F").read()?;
    let cores = std::thread::available_parallelism()?;
    Ok(format!(
        "Measured on {} by `cargo xtask measure --write`: three lab nodes with PVE's delays, all on {cores} cores.",
        date.trim()
    ))
}

fn table(rows: &[Row], conditions: &str) -> String {
    let mut table = format!("{conditions}\n\n| what | measured | how |\n|---|---|---|\n");
    for Row(label, value, description) in rows {
        let _ = writeln!(table, "| {label} | {value} | {description} |");
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_successful_joins_with_the_given_method_are_counted() {
        let line = |operation: &str, method: &str, result: &str| {
            format!(r#"{{"operation":"{operation}","method":"{method}","result":"{result}","duration":1.5}}"#)
        };
        let parse = |line: &str| parse_join_duration(line, "api").unwrap();
        assert_eq!(parse(&line("join", "api", "succeeded")), Some(Duration::from_millis(1500)));
        for other in [
            line("admit", "api", "succeeded"),
            line("join", "ssh", "succeeded"),
            line("join", "api", "failed"),
        ] {
            assert_eq!(parse(&other), None);
        }
        assert!(parse_join_duration("half a li", "api").is_err());
    }

    #[test]
    fn median_is_the_middle_value() {
        let milliseconds = |values: &[u64]| values.iter().copied().map(Duration::from_millis).collect();
        assert_eq!(median(milliseconds(&[9, 1, 2])), Some(Duration::from_millis(2)));
        assert_eq!(median(Vec::new()), None);
    }
}
