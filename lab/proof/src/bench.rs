//! `cargo xtask bench`: uses the lab to measure how long a task takes with each way of delivering a module to a host,
//! and writes the results to BENCHMARKS.md. It does not depend on what the modules do.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;

use crate::idle_host::{self, IDLE_THRESHOLD};
use crate::lab::Node;
use crate::page::insert;
use xtask::project::Project;
use xtask::{stage, tree, venv};

const MARKERS: [&str; 2] = ["<!-- bench:begin -->\n", "<!-- bench:end -->"];
const SOURCE_DIR: &str = "lab/proof/bench";
/// Default number of rounds. Each round measures all delivery methods in sequence, so that a period of high load does
/// not affect just one of them.
const ROUNDS: usize = 5;
/// The number of hosts in each measurement, and the number of timed tasks per round. An additional first task opens the
/// connection.
const SIZES: [(u8, usize); 2] = [(1, 15), (10, 5)];

/// A way of delivering a module to a host: its table label, the task's action, and whether pipelining is on.
struct Method {
    label: &'static str,
    action: &'static str,
    is_pipelined: bool,
}

/// The delivery methods, in table order.
const METHODS: [Method; 5] = [
    Method { label: "Python module", action: "small_plan", is_pipelined: false },
    Method { label: "Python module, pipelined", action: "small_plan", is_pipelined: true },
    Method { label: "our module, uploaded by Ansible", action: "pve_cluster_plan_info", is_pipelined: true },
    Method {
        label: "**our module, through the action plugin**",
        action: "sddc.pve.pve_cluster_plan_info",
        is_pipelined: true,
    },
    Method { label: "`raw`: Ansible's baseline", action: "ansible.builtin.raw", is_pipelined: true },
];
const PIPELINED_PYTHON: usize = 1;
const PLUGIN: usize = 3;
const RAW: usize = 4;

/// Runs the benchmark and prints the results. With `--write`, also updates BENCHMARKS.md.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let (should_write, rounds) = match args {
        [] => (false, ROUNDS),
        [flag] if flag == "--write" => (true, ROUNDS),
        [flag, rounds] if flag == "--write" => (true, rounds.parse().context("ROUNDS must be a number")?),
        _ => bail!("usage: cargo xtask bench [--write [ROUNDS]]"),
    };
    stage::run(project, &[])?;
    venv::ensure(project)?;
    let lab = crate::lab::open(project)?;
    let bench = Bench::prepare(project)?;
    let mut columns = Vec::new();
    let mut idle_samples = Vec::new();
    for (hosts, tasks) in SIZES {
        lab.up(hosts)?;
        let mut times: Vec<Vec<f64>> = METHODS.iter().map(|_| Vec::new()).collect();
        for round in 0..rounds {
            for (method, times) in METHODS.iter().zip(&mut times) {
                idle_samples.push(idle_host::wait()?);
                let durations = bench.play(method, hosts, tasks)?;
                eprintln!(
                    "{hosts} hosts, round {}: {}: {:.1} ms",
                    round + 1,
                    method.label,
                    median(&durations)?
                );
                times.extend(durations);
            }
        }
        columns.push(times.iter().map(|times| median(times)).collect::<Result<Vec<f64>>>()?);
    }
    lab.down(false)?;
    let table = table(&columns);
    let conditions = conditions(project, rounds)?;
    let is_busy =
        idle_samples.iter().filter(|idle| **idle >= IDLE_THRESHOLD).count() * 2 < idle_samples.len();
    let warning = if is_busy { BUSY_WARNING } else { "" };
    let verdict = verdict(&columns) + warning;
    print!("{table}\n{verdict}\n{conditions}");
    if should_write {
        let path = project.path("BENCHMARKS.md");
        let text = format!("{INTRODUCTION}\n{table}{warning}\n{conditions}");
        let document = insert(&fs::read_to_string(&path)?, MARKERS, &text)?;
        fs::write(&path, document).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

const BUSY_WARNING: &str = "\n**The host was busy with other work most of the time, so these numbers are unreliable. Measure again.**\n";
const INTRODUCTION: &str = "\
A task's cost is the median time from its start to the start of the next. Measured by `cargo xtask bench --write` on lab nodes
with real SSH, `ControlPersist`, and one fork per host. Both modules do the same work; the Python one is in `lab/proof/bench`.
The controller and the hosts share one machine, so trust the ratios rather than the milliseconds.
";

/// The working directory of the benchmark's plays, `target/bench`.
struct Bench<'a> {
    project: &'a Project,
    dir: PathBuf,
}

impl<'a> Bench<'a> {
    /// Creates a module library with the Python module and a standalone copy of our module. Without its action plugin,
    /// Ansible uploads our module for each task.
    fn prepare(project: &'a Project) -> Result<Bench<'a>> {
        let dir = project.target().join("bench");
        let library = dir.join("library");
        if library.exists() {
            fs::remove_dir_all(&library)?;
        }
        fs::create_dir_all(&library)?;
        for file in tree::list(&project.path(SOURCE_DIR).join("library"))? {
            fs::copy(&file, library.join(file.file_name().unwrap_or_default()))?;
        }
        let module = project.staged().join("plugins/modules/pve_cluster_plan_info");
        fs::copy(&module, library.join("pve_cluster_plan_info")).context("cannot copy the staged module")?;
        Ok(Bench { project, dir })
    }

    /// Runs one play and returns the duration of each task in milliseconds.
    fn play(&self, method: &Method, hosts: u8, tasks: usize) -> Result<Vec<f64>> {
        let names: Vec<String> = Node::first(hosts).iter().map(|node| node.name()).collect();
        let arguments = match method.action {
            "ansible.builtin.raw" => json!("true"),
            _ => json!({
                "cluster_name": "bench", "fail_on_refuse": false,
                "nodes": [{ "name": "pve1", "address": "10.10.1.21" }],
            }),
        };
        let task = json!({ "name": "Measured", method.action: arguments });
        let plays = json!([{
            "hosts": names.join(","), "gather_facts": false, "tasks": vec![task; tasks + 1],
        }]);
        let (playbook, log) = (self.dir.join("play.yml"), self.dir.join("play.log"));
        fs::write(&playbook, serde_json::to_string(&plays)?)?;
        let log_file = fs::File::create(&log)?;
        let timings = tempfile::NamedTempFile::new()?;
        let play = venv::program(self.project, "ansible-playbook")
            .args(["--forks", &hosts.to_string(), "-i"])
            .arg(self.project.lab_inventory())
            .arg(&playbook)
            .env("ANSIBLE_CALLBACK_PLUGINS", self.project.path("lab/proof/bench/callback"))
            .env("ANSIBLE_CALLBACKS_ENABLED", "task_times")
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("TASK_TIMES", timings.path())
            .env("ANSIBLE_LIBRARY", self.dir.join("library"))
            .env("ANSIBLE_PIPELINING", if method.is_pipelined { "1" } else { "0" });
        ensure!(play.log(&log_file)?.success(), "{}: the play failed, see {}", method.label, log.display());
        let durations =
            fs::read_to_string(timings.path())?.lines().map(str::parse).collect::<Result<Vec<f64>, _>>()?;
        ensure!(
            durations.len() == tasks + 1,
            "{}: unexpected number of timed tasks: {}",
            method.label,
            durations.len()
        );
        Ok(durations[1..].to_vec())
    }
}

fn median(values: &[f64]) -> Result<f64> {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().context("no task was timed")
}

/// Renders the table, with one row per delivery method. Each host count has a column for the time and one for its ratio
/// to `raw`.
fn table(columns: &[Vec<f64>]) -> String {
    let mut table = String::from("| delivery method |");
    for (hosts, _) in SIZES {
        let _ = write!(table, " {hosts} host{} | × `raw` |", if hosts == 1 { "" } else { "s in parallel" });
    }
    table.push_str(&format!("\n|---|{}\n", "---|---|".repeat(SIZES.len())));
    for (index, method) in METHODS.iter().enumerate() {
        let _ = write!(table, "| {} |", method.label);
        for column in columns {
            let _ = write!(table, " {:.0} ms | {:.2} |", column[index], column[index] / column[RAW]);
        }
        table.push('\n');
    }
    table
}

/// Describes whether the performance goals are met.
fn verdict(columns: &[Vec<f64>]) -> String {
    let label = |is_met: bool| if is_met { "met" } else { "**missed**" };
    let is_close_to_raw = columns.iter().all(|column| column[PLUGIN] / column[RAW] <= 1.2);
    let speedups = columns.iter().map(|column| column[PIPELINED_PYTHON] / column[PLUGIN]);
    let is_fast_enough = speedups.clone().all(|speedup| speedup >= 4.0);
    let speedups: Vec<String> = speedups.map(|speedup| format!("{speedup:.1} ×")).collect();
    format!(
        "Goals:\n\n- at most 1.2 × `raw`: {}\n- at least 4 × faster than the pipelined Python module: {} ({})\n",
        label(is_close_to_raw),
        label(is_fast_enough),
        speedups.join(" and ")
    )
}

fn conditions(project: &Project, rounds: usize) -> Result<String> {
    let first_line = |text: String| text.lines().next().unwrap_or_default().trim().to_owned();
    let cpuinfo = fs::read_to_string("/proc/cpuinfo")?;
    let model =
        cpuinfo.lines().find_map(|line| line.strip_prefix("model name")).unwrap_or("an unknown processor");
    let ansible_version = venv::program(project, "ansible-playbook").arg("--version").read()?;
    Ok(format!(
        "Version {} on {} × {}, with {}. Rounds: {rounds}.\n",
        env!("CARGO_PKG_VERSION"),
        thread::available_parallelism()?,
        model.trim_start_matches(['\t', ' ', ':']),
        first_line(ansible_version)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_a_row_per_method_and_goals_are_evaluated() {
        let columns = [vec![400.0, 330.0, 160.0, 60.0, 55.0], vec![2400.0, 1900.0, 1000.0, 600.0, 300.0]];
        let table = table(&columns);
        assert_eq!(table.lines().count(), 2 + METHODS.len());
        assert!(
            table.contains("| **our module, through the action plugin** | 60 ms | 1.09 | 600 ms | 2.00 |"),
            "{table}"
        );
        let verdict = verdict(&columns);
        assert!(verdict.contains("`raw`: **missed**\n"), "{verdict}");
        assert!(verdict.contains("module: **missed** (5.5 × and 3.2 ×)\n"), "{verdict}");
    }
}
