//! Measures how long each task of a playbook takes, and reports the slowest parts. It does not depend on what the tasks
//! do.

use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

use xtask::command::Cmd;
use xtask::project::Project;

const CALLBACK: &str = "lab/proof/bench/callback";
/// A step that is shorter than this gets no line of its own, and only counts towards its file's total.
const REPORT_THRESHOLD: Duration = Duration::from_millis(300);

/// The timing of one task.
#[derive(Debug, PartialEq)]
pub struct Step {
    /// The time from this task's start to the start of the next task.
    pub duration: Duration,
    /// The role and file that contain the task, or the playbook.
    pub source: String,
    name: String,
}

/// Runs the `ansible-playbook` command `play` through `run` with task timing enabled, and returns the timed steps.
pub fn timed(project: &Project, play: Cmd, run: impl FnOnce(Cmd) -> Result<()>) -> Result<Vec<Step>> {
    let timings_file = project.lab().join("task-times.txt");
    // Remove the previous play's timings, in case this play writes none.
    let _ = fs::remove_file(&timings_file);
    run(play
        .env("ANSIBLE_CALLBACK_PLUGINS", project.path(CALLBACK))
        .env("ANSIBLE_CALLBACKS_ENABLED", "task_times")
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("TASK_TIMES", &timings_file))?;
    let text = fs::read_to_string(&timings_file)
        .with_context(|| format!("cannot read {}", timings_file.display()))?;
    text.lines()
        .map(|line| parse_line(line).with_context(|| format!("{}: {line:?}", timings_file.display())))
        .collect()
}

fn parse_line(line: &str) -> Option<Step> {
    let mut fields = line.splitn(3, '\t');
    let duration = Duration::try_from_secs_f64(fields.next()?.parse::<f64>().ok()? / 1e3).ok()?;
    Some(Step { duration, source: fields.next()?.to_owned(), name: fields.next()?.to_owned() })
}

/// Lists the steps in order, grouped by file. Steps and files below the reporting threshold are omitted.
pub fn report(steps: &[Step]) -> String {
    let mut text = String::new();
    for group in steps.chunk_by(|previous, next| previous.source == next.source) {
        let duration: Duration = group.iter().map(|step| step.duration).sum();
        let slow_steps: Vec<&Step> = group.iter().filter(|step| step.duration >= REPORT_THRESHOLD).collect();
        if duration < REPORT_THRESHOLD {
            continue;
        }
        let _ = writeln!(text, "{:>7.1} s  {}", duration.as_secs_f64(), group[0].source);
        for step in slow_steps {
            let _ = writeln!(text, "{:>15.1} s  {}", step.duration.as_secs_f64(), step.name);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_groups_steps_by_file() {
        let lines = ["2500.0\tcluster/trust\tRepair", "100\tcluster/trust\tLook\tagain", "90\tsite\tFind"];
        let steps: Vec<Step> = lines.iter().map(|line| parse_line(line).unwrap()).collect();
        assert_eq!(steps[1].name, "Look\tagain");
        assert_eq!(report(&steps), "    2.6 s  cluster/trust\n            2.5 s  Repair\n");
        assert_eq!([parse_line("x\ty\tz"), parse_line("1\ty"), parse_line("-1\ty\tz")], [None, None, None]);
    }
}
