//! `cargo xtask soak [--rounds N] [--restart]`: checks for leaks on three nodes. Each round forms a cluster,
//! adds a node, rejoins it, removes it, and resets the cluster. Results are stored, so an interrupted run resumes with
//! the next round. `counters` defines what counts as a leak.

mod counters;
mod record;

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};

use crate::independent_check;
use crate::lab::{Lab, Node};
use counters::NodeCounters;
use record::{Record, Round};
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::{stage, venv};

const USAGE: &str = "usage: cargo xtask soak [--rounds N] [--restart]";
const ROUNDS: usize = 50;
/// The number of rounds in the short run. Its last round is the first that can show a leak.
const SHORT_RUN_ROUNDS: usize = counters::BASELINE_ROUNDS + 1;
const NODES: u8 = 3;
const LINKS: u8 = 2;
/// Command that prints the CPU time of a whole container in nanoseconds, with either version of control groups.
const CPU_TIME_COMMAND: &str = "cat /sys/fs/cgroup/cpuacct/cpuacct.usage 2>/dev/null || \
                            awk '$1 == \"usage_usec\" {print $2 \"000\"}' /sys/fs/cgroup/cpu.stat";

/// The command-line options.
#[derive(Debug, PartialEq, Eq)]
struct Options {
    rounds: usize,
    should_restart: bool,
}

/// Runs the soak test with the options given in `args`.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let options = parse(args)?;
    stage::run(project, &[])?;
    soak(project, &options)
}

/// Runs the short soak test that is part of `cargo xtask test`.
pub fn run_short(project: &Project) -> Result<()> {
    stage::for_tests(project)?;
    soak(project, &Options { rounds: SHORT_RUN_ROUNDS, should_restart: true })
}

fn parse(args: &[String]) -> Result<Options> {
    let mut options = Options { rounds: ROUNDS, should_restart: false };
    let mut remaining = args.iter();
    while let Some(arg) = remaining.next() {
        match arg.as_str() {
            "--restart" => options.should_restart = true,
            "--rounds" => options.rounds = remaining.next().context(USAGE)?.parse().context(USAGE)?,
            _ => bail!(USAGE),
        }
    }
    ensure!(options.rounds > 0, USAGE);
    Ok(options)
}

fn soak(project: &Project, options: &Options) -> Result<()> {
    venv::ensure(project)?;
    let lab = crate::lab::open(project)?;
    let setup = Setup::prepare(project, &lab)?;
    let mut record =
        Record::open(setup.dir.join("record.json"), &collection_checksum(project)?, options.should_restart)?;
    let outcome = if record.rounds.len() < options.rounds {
        run_remaining_rounds(options, &setup, &mut record)
    } else {
        Ok(())
    };
    lab.set_delays(true)?;
    outcome?;
    let problems = record.problems();
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    println!("{} rounds completed without leaks", record.rounds.len());
    Ok(())
}

/// Runs the remaining rounds.
fn run_remaining_rounds(options: &Options, setup: &Setup<'_>, record: &mut Record) -> Result<()> {
    setup.reset_nodes()?;
    let machine_ids = setup.machine_ids()?;
    while record.rounds.len() < options.rounds {
        let number = record.rounds.len() + 1;
        let round = setup.run_round(number, &machine_ids, record).or_else(|error| {
            record.fail(number, &format!("{error:#}"))?;
            Err(error.context(format!("round {number} failed; see the logs in {}", setup.dir.display())))
        })?;
        println!("round {number}: {}", round.summary());
        record.add(round)?;
    }
    Ok(())
}

/// Returns a checksum over the staged collection. Stored rounds are only valid for the build that produced them.
fn collection_checksum(project: &Project) -> Result<String> {
    let script = "find . -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum";
    let sum = Cmd::new("sh").args(["-c", script]).dir(project.staged()).read()?;
    Ok(sum.split_whitespace().next().unwrap_or_default().to_owned())
}

/// The nodes and files that the rounds use.
struct Setup<'a> {
    project: &'a Project,
    lab: &'a Lab<'a>,
    nodes: Vec<Node>,
    dir: PathBuf,
    /// A copy of the inventory without the last node.
    two_node_inventory: PathBuf,
}

impl<'a> Setup<'a> {
    fn prepare(project: &'a Project, lab: &'a Lab<'a>) -> Result<Setup<'a>> {
        let dir = project.target().join("soak");
        fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let two_node_inventory = dir.join("two.ini");
        Ok(Setup { project, lab, nodes: Node::first(NODES), dir, two_node_inventory })
    }

    /// Brings the nodes into the state in which a round starts: running and standalone. An interrupted round may have
    /// left them in any state.
    fn reset_nodes(&self) -> Result<()> {
        if Lab::nodes()?.len() > self.nodes.len() {
            self.lab.down(false)?;
        }
        self.lab.up(NODES)?;
        self.lab.set_delays(false)?;
        let inventory = fs::read_to_string(self.project.lab_inventory())?;
        let last_node_prefix = format!("{} ", self.nodes[2]);
        let lines: Vec<&str> =
            inventory.lines().filter(|line| !line.starts_with(&last_node_prefix)).collect();
        fs::write(&self.two_node_inventory, lines.join("\n") + "\n")?;
        if self.run_playbook("begin", "reset.yml", 3, &[CONFIRM]).is_err() {
            println!("resetting the nodes failed, so they are being recreated");
            self.lab.reset(&self.nodes)?;
        }
        Ok(())
    }

    /// Returns the nodes' machine IDs, which distinguish them from earlier nodes with the same names. Counters are only
    /// comparable on the same nodes.
    fn machine_ids(&self) -> Result<String> {
        let ids = self.nodes.iter().map(|node| self.lab.exec_checked(*node, &["cat", "/etc/machine-id"]));
        Ok(ids.collect::<Result<Vec<_>>>()?.concat().split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Runs one round, which starts and ends with standalone nodes.
    fn run_round(&self, number: usize, machine_ids: &str, record: &Record) -> Result<Round> {
        let nodes = &self.nodes;
        let cpu_before = self.cpu_time()?;
        let mut round = Round {
            number,
            machine_ids: machine_ids.to_owned(),
            load_before: load_average()?,
            ..Round::default()
        };
        let start = Instant::now();
        let mut timed = |label: &str, playbook: &str, host_count: u8, vars: &[&str]| -> Result<()> {
            let start = Instant::now();
            self.run_playbook(label, playbook, host_count, vars)?;
            round.plays.push((label.to_owned(), start.elapsed().as_secs_f64()));
            Ok(())
        };
        timed("form", "site.yml", 2, &[])?;
        independent_check::await_healthy(self.lab, &nodes[..2], LINKS)?;
        timed("add", "site.yml", 3, &[])?;
        independent_check::await_healthy(self.lab, nodes, LINKS)?;
        timed("rejoin", "rejoin.yml", 3, &["pve_rejoin=pve3"])?;
        independent_check::await_healthy(self.lab, nodes, LINKS)?;
        let clustered = self.collect_counters(record, machine_ids, |round| &round.clustered)?;
        timed("remove", "remove.yml", 3, &["pve_remove=pve3"])?;
        independent_check::await_healthy(self.lab, &nodes[..2], LINKS)?;
        timed("reset", "reset.yml", 3, &[CONFIRM])?;
        self.verify_standalone()?;
        let standalone = self.collect_counters(record, machine_ids, |round| &round.standalone)?;
        round.seconds = start.elapsed().as_secs_f64();
        round.cpu_seconds = self.cpu_time()? - cpu_before;
        round.load_after = load_average()?;
        let with_phase = |phase: &'static str, leaks: Vec<String>| {
            leaks.into_iter().map(move |leak| format!("{phase}: {leak}"))
        };
        round.leaks = with_phase("in the cluster", clustered.1)
            .chain(with_phase("after the reset", standalone.1))
            .collect();
        (round.clustered, round.standalone) = (clustered.0, standalone.0);
        Ok(round)
    }

    /// Collects the current counters and compares them with earlier rounds on the same nodes. Our own connections are
    /// closed first, so that they are not counted.
    fn collect_counters(
        &self,
        record: &Record,
        machine_ids: &str,
        select: impl Fn(&Round) -> &NodeCounters,
    ) -> Result<(NodeCounters, Vec<String>)> {
        for node in &self.nodes {
            self.lab.close_connections(*node)?;
        }
        let earlier: Vec<&NodeCounters> =
            record.rounds.iter().filter(|round| round.machine_ids == machine_ids).map(select).collect();
        counters::collect(self.lab, &self.nodes, &earlier)
    }

    /// Verifies that no node has cluster files or a running corosync.
    fn verify_standalone(&self) -> Result<()> {
        for node in &self.nodes {
            let command =
                format!("{}; ls /etc/pve/nodes; pgrep -x corosync", independent_check::LIST_CLUSTER_FILES);
            let output = self.lab.exec(*node, &["sh", "-c", &command])?;
            let output = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            ensure!(output == node.name(), "{node} has leftovers after its reset: {output:?}");
        }
        Ok(())
    }

    /// Runs a playbook on the first `host_count` lab nodes, and fails if the playbook fails.
    fn run_playbook(&self, label: &str, playbook: &str, host_count: u8, vars: &[&str]) -> Result<()> {
        let path = self.dir.join(format!("{label}.log"));
        let log = fs::File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
        let inventory =
            if host_count == 2 { self.two_node_inventory.clone() } else { self.project.lab_inventory() };
        let vars = vars.iter().flat_map(|var| ["-e", var]);
        let status = venv::program(self.project, "ansible-playbook")
            .arg("-i")
            .arg(inventory)
            .arg(format!("playbooks/{playbook}"))
            .args(vars)
            .env("ANSIBLE_NOCOLOR", "1")
            .log(&log)?;
        ensure!(
            status.success(),
            "{label} ({playbook}): {status}\n{}",
            xtask::command::tail(&fs::read_to_string(&path)?)
        );
        Ok(())
    }

    /// Returns the CPU time in seconds used by the nodes and by our child processes.
    fn cpu_time(&self) -> Result<f64> {
        let mut seconds = child_cpu_time()?;
        for node in &self.nodes {
            let output = self.lab.exec_checked(*node, &["sh", "-c", CPU_TIME_COMMAND])?;
            seconds += output.trim().parse::<f64>().context("invalid CPU time from a node")? / 1e9;
        }
        Ok(seconds)
    }
}

const CONFIRM: &str = "pve_reset_confirm=sddc-cluster";

/// Returns the CPU time in seconds of our child processes that have exited. proc(5) counts it in hundredths of a
/// second.
fn child_cpu_time() -> Result<f64> {
    let stat = fs::read_to_string("/proc/self/stat").context("/proc/self/stat")?;
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap_or_default().split(' ').collect();
    let ticks = |index: usize| fields.get(index).and_then(|field| field.parse::<f64>().ok());
    // These are cutime and cstime. The indexes count from the state, which is the first field after the name.
    Ok((ticks(13).context("cutime")? + ticks(14).context("cstime")?) / 100.0)
}

fn load_average() -> Result<f64> {
    let text = fs::read_to_string("/proc/loadavg").context("/proc/loadavg")?;
    text.split(' ').next().unwrap_or_default().parse().context("/proc/loadavg")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_is_parsed() {
        let split = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let expected = Options { rounds: 7, should_restart: true };
        assert_eq!(parse(&split("--rounds 7 --restart")).unwrap(), expected);
        assert_eq!(parse(&[]).unwrap().rounds, ROUNDS);
        for invalid in ["--rounds", "--rounds x", "--rounds 0", "more"] {
            assert!(parse(&split(invalid)).is_err(), "{invalid}");
        }
    }

    #[test]
    fn cpu_time_includes_exited_child_processes() {
        let before = child_cpu_time().unwrap();
        let busy = Cmd::new("sh").args(["-c", "i=0; while [ $i -lt 200000 ]; do i=$((i + 1)); done"]);
        busy.read().unwrap();
        assert!(child_cpu_time().unwrap() > before);
    }
}
