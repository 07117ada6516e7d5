//! Reads the commands of a procedure from its page, so that a scenario runs what the page says.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use xtask::newcomer::commands;

pub(crate) const ADD_NODE: &str = "docs/add-node.md";
pub(crate) const DEAD_NODE: &str = "docs/dead-node.md";
pub(crate) const FIND_DRIFT: &str = "docs/find-drift.md";
pub(crate) const RETIRE_NODE: &str = "docs/retire-node.md";
/// The pages whose commands the scenarios `survival` and `failover` run.
#[cfg(test)]
pub(crate) const PAGES: [&str; 4] = [ADD_NODE, DEAD_NODE, FIND_DRIFT, RETIRE_NODE];

const COMMAND_START: &str = "ansible-playbook -i hosts.ini sddc.pve.";

/// A playbook run on a page.
#[derive(Debug, PartialEq)]
pub(crate) struct Step {
    pub command: String,
    /// The lines of the output that the page shows in a `text` block after the command.
    pub shown: Vec<String>,
}

impl Step {
    pub fn playbook(&self) -> &str {
        self.command[COMMAND_START.len()..].split(' ').next().unwrap_or_default()
    }

    /// Returns the arguments after the playbook, with `node` in place of the page's `example` node.
    pub fn args(&self, example: &str, node: &str) -> Vec<String> {
        self.command[COMMAND_START.len()..]
            .split(' ')
            .skip(1)
            .map(|word| word.replace(example, node))
            .collect()
    }
}

/// Returns the playbook runs of a page, in their order.
pub(crate) fn read(root: &Path, page: &str) -> Result<Vec<Step>> {
    Ok(parse(&fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {page}"))?))
}

/// Like [`read`], for a scenario that expects `COUNT` runs.
pub(crate) fn steps<const COUNT: usize>(root: &Path, page: &str) -> Result<[Step; COUNT]> {
    read(root, page)?.try_into().ok().with_context(|| format!("{page} does not have {COUNT} commands"))
}

fn parse(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        if let Some((output, step)) = block.strip_prefix("text\n").zip(steps.last_mut()) {
            step.shown.extend(output.trim().lines().map(|line| line.trim().to_owned()));
        } else {
            let commands = commands(&format!("```{block}"), COMMAND_START);
            steps.extend(commands.into_iter().map(|command| Step { command, shown: Vec::new() }));
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_belongs_to_the_command_before_it() {
        let steps =
            parse(&format!("1. Run:\n\n   ```\n   {COMMAND_START}a -e b\n   ```\n\n```text\nc\n  d\n```\n"));
        assert_eq!(
            steps,
            [Step { command: format!("{COMMAND_START}a -e b"), shown: vec!["c".into(), "d".into()] }]
        );
        assert_eq!(
            (steps[0].playbook(), steps[0].args("b", "pve1")),
            ("a", vec!["-e".into(), "pve1".into()])
        );
    }
}
