//! `cargo xtask formation [--nodes N,N…] [--write]`: measures how long it takes to form clusters of various sizes,
//! with nodes joining one at a time and in batches, for a table in BENCHMARKS.md.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;

use crate::demo::playbook;
use crate::lab::Node;
use crate::page::insert_or_append;
use crate::{independent_check, quorum_watch};
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::{stage, venv};

const USAGE: &str = "usage: cargo xtask formation [--nodes N,N…] [--write]";
const SIZES: [u8; 5] = [3, 5, 9, 17, 33];
const LINKS: u8 = 2;
/// Interval between quorum samples. It is long enough to add almost no load to a host that runs many nodes.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const FILE: &str = "BENCHMARKS.md";
const MARKERS: [&str; 2] = ["<!-- formation:begin -->\n", "<!-- formation:end -->\n"];
/// The heading that is added if the document does not contain the table yet.
const SECTION: &str = "\n## Formation: one node at a time and in batches\n\n";

/// The measurements for one cluster size.
struct Row {
    nodes: u8,
    serial: Duration,
    batched: Duration,
    /// The host's load average before each measurement. Results from a busy host are unreliable.
    loads: [String; 2],
    /// The date of the measurement, in the format of `date +%F`.
    date: String,
}

/// Measures each cluster size and prints the table, or writes it to BENCHMARKS.md with `--write`.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let (sizes, should_write) = parse(args)?;
    stage::run(project, &[])?;
    venv::ensure(project)?;
    let path = project.path(FILE);
    let document = fs::read_to_string(&path).unwrap_or_else(|_| "# Benchmarks\n".to_owned());
    // Keep the existing rows for sizes that this run does not measure.
    let mut lines = existing_rows(&document);
    for nodes in sizes {
        let (serial, serial_load) =
            form(project, nodes, &json!({"pve_join_wave": 1, "pve_validate_stable_for": 0}))?;
        let (batched, batched_load) = form(project, nodes, &json!({"pve_validate_stable_for": 0}))?;
        eprintln!("== {nodes} nodes: {} one at a time, {} in batches", seconds(serial), seconds(batched));
        let date = Cmd::new("date").arg("+%F").read()?.trim().to_owned();
        lines.insert(nodes, Row { nodes, serial, batched, loads: [serial_load, batched_load], date }.line());
        // Output the table after each size, so that the results survive if the host is too small for the next one.
        let table = table(&lines, &conditions()?);
        if should_write {
            fs::write(&path, insert_or_append(&document, MARKERS, SECTION, &table)?)
                .with_context(|| format!("cannot write {}", path.display()))?;
        } else {
            print!("{table}");
        }
    }
    Ok(())
}

fn parse(args: &[String]) -> Result<(Vec<u8>, bool)> {
    let (mut sizes, mut should_write) = (SIZES.to_vec(), false);
    let mut remaining = args.iter();
    while let Some(arg) = remaining.next() {
        match (arg.as_str(), remaining.as_slice().first()) {
            ("--write", _) => should_write = true,
            ("--nodes", Some(list)) => {
                sizes = list.split(',').map(|size| size.parse().context(USAGE)).collect::<Result<_>>()?;
                remaining.next();
            }
            _ => bail!(USAGE),
        }
    }
    ensure!(
        sizes.iter().all(|size| (2..=89).contains(size)),
        "a cluster size must be between 2 and 89 nodes"
    );
    Ok((sizes, should_write))
}

/// Creates and prepares fresh nodes, then times how long site.yml takes to form a cluster from them. Also returns the
/// load average at the start.
fn form(project: &Project, count: u8, vars: &serde_json::Value) -> Result<(Duration, String)> {
    let lab = crate::lab::open(project)?;
    let nodes = Node::first(count);
    lab.down(false)?;
    lab.up(count)?;
    lab.set_delays(true)?;
    prepare(project, count)?;
    let vars_file = project.lab().join("formation.json");
    write_json(&vars_file, vars)?;
    let forks = count.to_string();
    quorum_watch::start(&lab, &nodes, SAMPLE_INTERVAL)?;
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = load.split(' ').next().unwrap_or("?").to_owned();
    let start = Instant::now();
    playbook(project, "site.yml", &["--forks", &forks, "-e", &format!("@{}", vars_file.display())]).run()?;
    let elapsed = start.elapsed();
    independent_check::await_healthy(&lab, &nodes, LINKS)?;
    let samples = quorum_watch::stop_and_verify(&lab, &nodes)?;
    eprintln!("== {count} nodes: none of {samples} corosync-quorumtool samples shows a loss of quorum");
    Ok((elapsed, load))
}

/// Runs the `node_prepare` role on all lab nodes.
pub fn prepare(project: &Project, count: u8) -> Result<()> {
    let path = project.lab().join("prepare.yml");
    let play = json!([{"hosts": "proxmox_nodes", "gather_facts": false, "roles": ["sddc.pve.node_prepare"]}]);
    write_json(&path, &play)?;
    venv::program(project, "ansible-playbook")
        .args(["--forks", &count.to_string(), "-i"])
        .arg(project.lab_inventory())
        .arg(&path)
        .dir(project.root())
        .run()
}

fn write_json(path: &Path, value: &serde_json::Value) -> Result<()> {
    fs::write(path, value.to_string()).with_context(|| format!("cannot write {}", path.display()))
}

fn conditions() -> Result<String> {
    let cores = std::thread::available_parallelism()?;
    Ok(format!(
        "Measured by `cargo xtask formation --write`: the elapsed time of `site.yml` on prepared lab nodes with \
         PVE's delays and `pve_validate_stable_for: 0`. All nodes and the controller share {cores} cores. The batches \
         have 2, 2, 4, 8 … nodes. Real nodes work in parallel, so large clusters form faster than they do here."
    ))
}

impl Row {
    fn line(&self) -> String {
        format!(
            "| {} | {} | {} | {} | {:.1} | {} | {} |\n",
            self.nodes,
            seconds(self.serial),
            seconds(self.batched),
            batch_count(self.nodes),
            self.serial.as_secs_f64() / self.batched.as_secs_f64(),
            self.loads.join(", "),
            self.date
        )
    }
}

/// Returns the table rows already in the document, keyed by the number of nodes.
fn existing_rows(document: &str) -> BTreeMap<u8, String> {
    let section = document.split_once(MARKERS[0]).and_then(|(_, rest)| rest.split_once(MARKERS[1]));
    let lines = section.map_or("", |(section, _)| section).lines();
    lines
        .filter_map(|line| {
            let nodes = line.strip_prefix("| ")?.split(' ').next()?.parse().ok()?;
            Some((nodes, format!("{line}\n")))
        })
        .collect()
}

fn table(lines: &BTreeMap<u8, String>, conditions: &str) -> String {
    let lines: String = lines.values().map(String::as_str).collect();
    format!(
        "{conditions}\n\n| nodes | one at a time | in batches | batches | speed-up | load before each | measured |\n\
         |---|---|---|---|---|---|---|\n{lines}"
    )
}

/// Returns the number of batches in which the nodes after the first one join. The first batch has two nodes, and
/// each later batch has one node fewer than the cluster has members.
fn batch_count(nodes: u8) -> u32 {
    let (mut members, mut count) = (1_u32, 0);
    while members < u32::from(nodes) {
        members += (members - 1).max(2);
        count += 1;
    }
    count
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_batches_grows_logarithmically() {
        assert_eq!([2, 3, 5, 9, 17, 33].map(batch_count), [1, 1, 2, 3, 4, 5]);
        assert_eq!([4, 6].map(batch_count), [2, 3]);
    }

    #[test]
    fn rows_of_unmeasured_sizes_are_kept() {
        let one_second = Duration::from_secs(1);
        let row = |nodes, date: &str| Row {
            nodes,
            serial: 2 * one_second,
            batched: one_second,
            loads: ["0.10".to_owned(), "0.20".to_owned()],
            date: date.to_owned(),
        };
        let lines: BTreeMap<u8, String> = [3, 17].map(|nodes| (nodes, row(nodes, "then").line())).into();
        let document = insert_or_append("", MARKERS, SECTION, &table(&lines, "as measured")).unwrap();
        let mut rows = existing_rows(&document);
        assert_eq!(rows, lines);
        rows.insert(17, row(17, "now").line());
        let text = table(&rows, "as measured");
        assert!(text.contains("| 3 | 2.0 s | 1.0 s | 1 | 2.0 | 0.10, 0.20 | then |\n"), "{text}");
        assert!(text.contains("| 17 | 2.0 s | 1.0 s | 4 | 2.0 | 0.10, 0.20 | now |\n"), "{text}");
    }

    #[test]
    fn sizes_are_parsed() {
        let split = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(parse(&split("--nodes 3,17 --write")).unwrap(), (vec![3, 17], true));
        assert!(parse(&split("--nodes 1")).is_err() && parse(&split("more")).is_err());
    }
}
