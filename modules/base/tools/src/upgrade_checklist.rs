//! Runs and parses Proxmox's checklists for major upgrades, such as `pve8to9` and `pbs3to4`. They exit with 0 whatever
//! they find, and print colour codes even to a pipe.

use std::time::Duration;

use anyhow::{Context, ensure};
use host::{Cmd, Node};

/// The severity of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// A line that starts with `NOTICE`.
    Notice,
    /// A line that starts with `WARN`.
    Warn,
    /// A line that starts with `FAIL`.
    Fail,
}

/// One finding of the checklist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The severity.
    pub level: Level,
    /// The text, joined into one line.
    pub text: String,
}

/// Runs a checklist. With `is_full`, the checklist also inspects containers, and mounts the stopped ones to do so.
pub fn run(node: &Node, program: &str, is_full: bool, timeout: Duration) -> anyhow::Result<Vec<Message>> {
    let output = node.run(&Cmd::new(program, is_full.then_some("--full"), timeout))?;
    parse(&output.stdout).with_context(|| format!("{program}: {}", output.tail().replace('\n', " | ")))
}

/// Parses the messages that need attention. Each message ends with a colour reset, which is the only thing that
/// separates its continuation lines from other output (PVE/CLI/pve8to9.pm, `$log_line`).
pub fn parse(output: &str) -> anyhow::Result<Vec<Message>> {
    let mut messages: Vec<Message> = Vec::new();
    let (mut is_in_message, mut summary_counts) = (false, None);
    for line in output.lines() {
        is_in_message &= !line.starts_with("\x1b[0m");
        let line = strip_colours(line);
        let (label, rest) = line.split_once(": ").unwrap_or_default();
        let level = match label {
            // The summary of pbs3to4 also has a NOTICE line, which is a count and not a message.
            "NOTICE" if summary_counts.is_none() => Some(Level::Notice),
            "WARN" => Some(Level::Warn),
            "FAIL" => Some(Level::Fail),
            _ => None,
        };
        if let Some(level) = level {
            messages.push(Message { level, text: rest.to_owned() });
            is_in_message = true;
        } else if let Some(index) =
            ["WARNINGS", "FAILURES", "TOTAL"].iter().position(|known_label| *known_label == label)
        {
            // pbs3to4 omits counts that are 0.
            summary_counts.get_or_insert([0; 3])[index] = rest.trim().parse::<usize>().unwrap_or_default();
        } else if ["PASS", "INFO", "SKIP"].contains(&label) || line.starts_with("= ") {
            is_in_message = false;
        } else if let Some(last_message) = messages.last_mut().filter(|_| is_in_message) {
            last_message.text.extend([" ", &line]);
        }
    }
    let [summary_counts @ .., _] = summary_counts.context("it exited before printing its summary")?;
    let parsed_counts = [Level::Warn, Level::Fail]
        .map(|level| messages.iter().filter(|message| message.level == level).count());
    ensure!(
        summary_counts == parsed_counts,
        "its summary counts {summary_counts:?} warnings and failures, but its output contains {parsed_counts:?}"
    );
    for message in &mut messages {
        message.text = message.text.split_whitespace().collect::<Vec<_>>().join(" ");
    }
    Ok(messages)
}

/// Removes colour codes such as `ESC[1;31m`.
fn strip_colours(line: &str) -> String {
    let mut parts = line.split('\x1b');
    let first = parts.next().unwrap_or_default();
    [first].into_iter().chain(parts.map(|part| part.split_once('m').map_or(part, |(_, rest)| rest))).collect()
}
