//! `cargo xtask bench`: what a task costs, by each way that a module can reach a host, measured in the lab and written
//! to BENCHMARKS.md. Knows what to run and what to time, nothing of what the modules do.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;

use crate::calm::{self, IDLE};
use crate::lab::Node;
use crate::page::insert;
use crate::steps;
use xtask::project::Project;
use xtask::{stage, tree, venv};

const MARKS: [&str; 2] = ["<!-- bench:begin -->\n", "<!-- bench:end -->"];
const FOLDER: &str = "lab/proof/bench";
/// Measured this often, each round all ways one after the other, so that no way has a busy minute for itself.
const ROUNDS: usize = 5;
/// Hosts of each measurement, and tasks of each round besides the first, which opens the connection.
const SIZES: [(u8, usize); 2] = [(1, 15), (10, 5)];

/// A way to reach a host: the row's text, the task, whether it is pipelined.
struct Way {
    row: &'static str,
    action: &'static str,
    is_pipelined: bool,
}

/// In the order of the table.
const WAYS: [Way; 5] = [
    Way { row: "Python module", action: "small_plan", is_pipelined: false },
    Way { row: "Python module, pipelined", action: "small_plan", is_pipelined: true },
    Way { row: "our module, uploaded by Ansible", action: "pve_cluster_plan_info", is_pipelined: true },
    Way {
        row: "**our module, through the action plugin**",
        action: "sddc.pve.pve_cluster_plan_info",
        is_pipelined: true,
    },
    Way { row: "`raw`: Ansible's own floor", action: "ansible.builtin.raw", is_pipelined: true },
];
const PIPELINED_PYTHON: usize = 1;
const PLUGIN: usize = 3;
const RAW: usize = 4;

/// The command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let (is_write, rounds) = match args {
        [] => (false, ROUNDS),
        [flag] if flag == "--write" => (true, ROUNDS),
        [flag, rounds] if flag == "--write" => (true, rounds.parse().context("ROUNDS is a number")?),
        _ => bail!("usage: cargo xtask bench [--write [ROUNDS]]"),
    };
    stage::run(project, &[])?;
    venv::ensure(project)?;
    let lab = crate::lab::open(project)?;
    let bench = Bench::prepare(project)?;
    let mut columns = Vec::new();
    let mut idle = Vec::new();
    for (hosts, tasks) in SIZES {
        lab.up(hosts)?;
        let mut times: Vec<Vec<f64>> = WAYS.iter().map(|_| Vec::new()).collect();
        for round in 0..rounds {
            for (way, times) in WAYS.iter().zip(&mut times) {
                idle.push(calm::wait()?);
                let taken = bench.play(way, hosts, tasks)?;
                eprintln!("{hosts} hosts, round {}: {}: {:.1} ms", round + 1, way.row, median(&taken)?);
                times.extend(taken);
            }
        }
        columns.push(times.iter().map(|times| median(times)).collect::<Result<Vec<f64>>>()?);
    }
    let table = table(&columns);
    let conditions = conditions(project, rounds)?;
    let is_busy = idle.iter().filter(|idle| **idle >= IDLE).count() * 2 < idle.len();
    let warning = if is_busy { BUSY } else { "" };
    let verdict = verdict(&columns) + warning;
    print!("{table}\n{verdict}\n{conditions}");
    if is_write {
        let path = project.path("BENCHMARKS.md");
        let text = format!("{INTRODUCTION}\n{table}{warning}\n{conditions}");
        let document = insert(&fs::read_to_string(&path)?, MARKS, &text)?;
        fs::write(&path, document).with_context(|| format!("can't write {}", path.display()))?;
    }
    Ok(())
}

const BUSY: &str =
    "\n**The machine had other work most of the time: these numbers say little, measure again.**\n";
const INTRODUCTION: &str = "\
What one task costs: the median time from its start to the start of the next. Measured by `cargo xtask bench --write` on lab
nodes with real ssh, `ControlPersist`, and as many forks as hosts. Both modules do the same work; the Python one is in
`lab/proof/bench`. Controller and hosts share the machine, so trust the ratios rather than the milliseconds.
";

/// What the plays need, below target/bench.
struct Bench<'a> {
    project: &'a Project,
    place: PathBuf,
}

impl<'a> Bench<'a> {
    /// A library with the Python module and ours as one file: without its action plugin, Ansible uploads it.
    fn prepare(project: &'a Project) -> Result<Bench<'a>> {
        let place = project.target().join("bench");
        let library = place.join("library");
        if library.exists() {
            fs::remove_dir_all(&library)?;
        }
        fs::create_dir_all(&library)?;
        for file in tree::list(&project.path(FOLDER).join("library"))? {
            fs::copy(&file, library.join(file.file_name().unwrap_or_default()))?;
        }
        let module = project.staged().join("plugins/modules/pve_cluster_plan_info");
        fs::copy(&module, library.join("pve_cluster_plan_info")).context("the staged module")?;
        Ok(Bench { project, place })
    }

    /// Milliseconds of each task of one play.
    fn play(&self, way: &Way, hosts: u8, tasks: usize) -> Result<Vec<f64>> {
        let names: Vec<String> = Node::first(hosts).iter().map(|node| node.name()).collect();
        let arguments = match way.action {
            "ansible.builtin.raw" => json!("true"),
            _ => json!({
                "cluster_name": "bench", "fail_on_refuse": false,
                "nodes": [{ "name": "pve1", "address": "10.10.1.21" }],
            }),
        };
        let task = json!({ "name": "Measured", way.action: arguments });
        let plays = json!([{
            "hosts": names.join(","), "gather_facts": false, "tasks": vec![task; tasks + 1],
        }]);
        let (playbook, log) = (self.place.join("play.yml"), self.place.join("play.log"));
        fs::write(&playbook, serde_json::to_string(&plays)?)?;
        let log_file = fs::File::create(&log)?;
        let play = venv::program(self.project, "ansible-playbook")
            .args(["--forks", &hosts.to_string(), "-i"])
            .arg(self.project.lab_inventory())
            .arg(&playbook)
            .env("ANSIBLE_LIBRARY", self.place.join("library"))
            .env("ANSIBLE_PIPELINING", if way.is_pipelined { "1" } else { "0" });
        let all = steps::timed(self.project, play, |play| {
            ensure!(play.log(&log_file)?.success(), "{}: the play failed, see {}", way.row, log.display());
            Ok(())
        })?;
        let all: Vec<f64> = all.iter().map(|step| step.took.as_secs_f64() * 1e3).collect();
        ensure!(all.len() == tasks + 1, "{}: {} tasks were timed", way.row, all.len());
        Ok(all[1..].to_vec())
    }
}

fn median(values: &[f64]) -> Result<f64> {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().context("nothing was timed")
}

/// A row a way, a column a size and its ratio to the floor.
fn table(columns: &[Vec<f64>]) -> String {
    let mut table = String::from("| what reaches the host |");
    for (hosts, _) in SIZES {
        let _ = write!(table, " {hosts} host{} | × `raw` |", if hosts == 1 { "" } else { "s at once" });
    }
    table.push_str(&format!("\n|---|{}\n", "---|---|".repeat(SIZES.len())));
    for (index, way) in WAYS.iter().enumerate() {
        let _ = write!(table, "| {} |", way.row);
        for column in columns {
            let _ = write!(table, " {:.0} ms | {:.2} |", column[index], column[index] / column[RAW]);
        }
        table.push('\n');
    }
    table
}

/// Whether the goals are met, in words.
fn verdict(columns: &[Vec<f64>]) -> String {
    let word = |is_met: bool| if is_met { "met" } else { "**missed**" };
    let is_near = columns.iter().all(|column| column[PLUGIN] / column[RAW] <= 1.2);
    let faster = columns.iter().map(|column| column[PIPELINED_PYTHON] / column[PLUGIN]);
    let is_fast = faster.clone().all(|times| times >= 4.0);
    let faster: Vec<String> = faster.map(|times| format!("{times:.1} ×")).collect();
    format!(
        "Goals:\n\n- at most 1.2 × `raw`: {}\n- at least 4 × faster than the pipelined Python module: {} ({})\n",
        word(is_near),
        word(is_fast),
        faster.join(" and ")
    )
}

fn conditions(project: &Project, rounds: usize) -> Result<String> {
    let first_line = |text: String| text.lines().next().unwrap_or_default().trim().to_owned();
    let cpu = fs::read_to_string("/proc/cpuinfo")?;
    let model =
        cpu.lines().find_map(|line| line.strip_prefix("model name")).unwrap_or("an unnamed processor");
    let core = venv::program(project, "ansible-playbook").arg("--version").read()?;
    Ok(format!(
        "Version {} on {} × {}, with {}. Rounds: {rounds}.\n",
        env!("CARGO_PKG_VERSION"),
        thread::available_parallelism()?,
        model.trim_start_matches(['\t', ' ', ':']),
        first_line(core)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_a_row_a_way_and_the_goals_are_judged() {
        let columns = [vec![400.0, 330.0, 160.0, 60.0, 55.0], vec![2400.0, 1900.0, 1000.0, 600.0, 300.0]];
        let table = table(&columns);
        assert_eq!(table.lines().count(), 2 + WAYS.len());
        assert!(
            table.contains("| **our module, through the action plugin** | 60 ms | 1.09 | 600 ms | 2.00 |"),
            "{table}"
        );
        let verdict = verdict(&columns);
        assert!(verdict.contains("`raw`: **missed**\n"), "{verdict}");
        assert!(verdict.contains("module: **missed** (5.5 × and 3.2 ×)\n"), "{verdict}");
    }
}
