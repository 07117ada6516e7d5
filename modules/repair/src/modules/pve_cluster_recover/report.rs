//! Formats a diagnosis for the administrator. Each command is on a line of its own, so that it can be pasted.

use formats::inventory::DesiredNode;

use super::spec::Args;
use crate::recovery::{self, Action, Command, Diagnosis};

/// Returns a table of the members that each node is connected to, followed by each problem and its next step.
pub(super) fn lines(args: &Args, diagnosis: &Diagnosis) -> Vec<String> {
    let mut lines = vec![format!("{:16} {:12} {:7} {:9} {}", "NODE", "STATE", "CONFIG", "VOTES", "SEES")];
    lines.extend(args.nodes.iter().map(row));
    let command_lines = |command: &Command| match command {
        Command::Playbook(playbook) => [
            "    on the controller, run:".to_owned(),
            format!("        {} {playbook}", args.playbook_command),
        ],
        Command::Shell { node, line } => [format!("    on {node}, run:"), format!("        {line}")],
    };
    for problem in &diagnosis.diagnoses {
        lines.push(problem.to_string());
        if problem.action != Action::Manual
            && args.attempted.iter().flatten().any(|line| *line == problem.to_string())
        {
            lines.push(
                "    not repaired: the remedy had no effect, or was stopped by a failure. See the error below, or \"journalctl -b -p err\" on the node"
                    .to_owned(),
            );
            continue;
        }
        let label = if problem.action == Action::Manual { "manual fix" } else { "safe to apply" };
        lines.push(format!("    {label}: {}", problem.hint));
        lines.extend(problem.command.iter().flat_map(command_lines));
    }
    if !diagnosis.diagnoses.is_empty() {
        lines.push(
            "Take one step at a time, and run sddc.pve.recover again after each manual fix.".to_owned(),
        );
        return lines;
    }
    lines.push(match diagnosis.member {
        Some(_) => format!("No problems were found in the membership of {}.", args.cluster_name),
        None => "No node is in a cluster.".to_owned(),
    });
    if let Some((names, command)) = recovery::join_command(&args.nodes).filter(|_| diagnosis.member.is_some())
    {
        lines.push(format!("In the inventory but not in the cluster: {names}. To join,"));
        lines.extend(command_lines(&command));
    }
    lines
}

fn row(node: &DesiredNode) -> String {
    let Some(facts) = node.facts() else { return format!("{:16} unreachable", node.name) };
    let conf = facts.cluster.as_ref();
    let online =
        conf.into_iter().flat_map(|conf| &conf.nodes).filter(|conf_node| conf_node.online == Some(true));
    let online: Vec<_> = online.map(|conf_node| conf_node.name.as_str()).collect();
    let state = serde_json::json!(facts.state);
    format!(
        "{:16} {:12} {:7} {:9} {}",
        node.name,
        state.as_str().unwrap_or_default(),
        conf.map_or_else(|| "-".to_owned(), |conf| conf.config_version.to_string()),
        facts.quorum.as_ref().map_or_else(
            || "-".to_owned(),
            |quorum| format!("{}/{}", quorum.total_votes, quorum.expected_votes)
        ),
        if online.is_empty() { "-".to_owned() } else { online.join(" ") }
    )
}
