//! Renders the results of the soak test, and prints them or writes them to BENCHMARKS.md.

use std::fmt::Write as _;
use std::fs;

use anyhow::{Context, Result};

use super::record::{COMPARED_ROUNDS, Record, TOLERANCE};
use crate::page::insert_or_append;
use xtask::command::Cmd;
use xtask::project::Project;

const FILE: &str = "BENCHMARKS.md";
const MARKERS: [&str; 2] = ["<!-- soak:begin -->\n", "<!-- soak:end -->\n"];
/// The heading that is added if the document does not contain the table yet.
const SECTION: &str = "\n## Soak test: repeated rounds on the same nodes\n\n";
/// The maximum number of leaks that are listed.
const MAX_LISTED_LEAKS: usize = 10;

/// Prints the results, or replaces those in BENCHMARKS.md if `should_write` is set.
pub fn write(project: &Project, record: &Record, should_write: bool) -> Result<()> {
    let date = Cmd::new("date").arg("+%F").read()?;
    let text = render(record, date.trim());
    if !should_write {
        print!("{text}");
        return Ok(());
    }
    let path = project.path(FILE);
    let document = fs::read_to_string(&path).unwrap_or_else(|_| "# Benchmarks\n".to_owned());
    fs::write(&path, insert_or_append(&document, MARKERS, SECTION, &text)?)
        .with_context(|| format!("cannot write {}", path.display()))
}

fn render(record: &Record, date: &str) -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let mut text = format!(
        "Measured on {date} by `cargo xtask soak --write`: three lab nodes without PVE's delays, all on {cores} cores.\n\n\
         - **A round** runs `site.yml` for two nodes, `site.yml` for a third, `rejoin.yml`, `remove.yml` and `reset.yml`. After \
         each playbook, corosync must show the expected cluster.\n\
         - **A leak** means that a node has more processes, files, keys, locks, units, timers, sockets or mounts than in the \
         first three rounds. They are counted in the three-node cluster and again after the reset.\n\
         - **CPU time** may grow by {:.0} %. The elapsed time depends on the host's other load.\n\n",
        TOLERANCE * 100.0
    );
    let Some(comparison) = record.comparison() else {
        let _ = writeln!(text, "{} rounds: too few to compare.", record.rounds.len());
        return text;
    };
    let row = |label: &str, values: [String; 3]| format!("| {label} | {} |\n", values.join(" | "));
    let seconds = |values: [f64; 2]| values.map(|value| format!("{value:.1} s"));
    let percent = |values: [f64; 2]| format!("{:+.0} %", (values[1] / values[0] - 1.0) * 100.0);
    let _ = write!(
        text,
        "| median per round | first {0} | last {0} | change |\n|---|---|---|---|\n",
        comparison.count
    );
    let [first, last] = seconds(comparison.cpu_seconds);
    text += &row("CPU time", [first, last, percent(comparison.cpu_seconds)]);
    let [first, last] = seconds(comparison.seconds);
    text += &row("elapsed time", [first, last, percent(comparison.seconds)]);
    let [first, last] = comparison.load.map(|load| format!("{load:.1}"));
    text += &row("load average", [first, last, String::new()]);
    let durations: Vec<f64> = record.rounds.iter().map(|round| round.seconds).collect();
    let shortest = durations.iter().copied().fold(f64::INFINITY, f64::min);
    let longest = durations.iter().copied().fold(0.0, f64::max);
    let _ = write!(
        text,
        "\n{} rounds on the same nodes{}, the shortest {shortest:.1} s, the longest {longest:.1} s; {} failed.\n",
        record.rounds.len(),
        if record.node_set_count() > 1 {
            format!(" (which were recreated {} times)", record.node_set_count() - 1)
        } else {
            String::new()
        },
        record.failures.len()
    );
    let leaks = record.leaks();
    let _ = match leaks.as_slice() {
        [] => writeln!(text, "Leaks: none."),
        _ => writeln!(text, "Leaks:\n\n- {}", leaks[..leaks.len().min(MAX_LISTED_LEAKS)].join("\n- ")),
    };
    if comparison.count < COMPARED_ROUNDS {
        let _ = writeln!(
            text,
            "At least {} rounds are needed to detect a drift in CPU time.",
            2 * COMPARED_ROUNDS
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::record::example;
    use super::*;

    #[test]
    fn table_compares_first_and_last_rounds_and_lists_leaks() {
        let mut record = example((0..50).map(|round| 10.0 + f64::from(round) / 50.0));
        let output = render(&record, "2026-11-30");
        assert!(output.contains("| CPU time | 10.1 s | 10.9 s | +8 % |\n"), "{output}");
        assert!(
            output
                .contains("50 rounds on the same nodes, the shortest 20.0 s, the longest 22.0 s; 0 failed."),
            "{output}"
        );
        assert!(output.contains("Leaks: none."), "{output}");
        record.rounds[20].leaks.push("after the reset: pve1: files /tmp: 4, baseline 3".to_owned());
        let output = render(&record, "2026-11-30");
        assert!(output.contains("- round 21: after the reset: pve1: files /tmp"), "{output}");
        assert!(render(&example([1.0]), "x").contains("too few"));
    }
}
