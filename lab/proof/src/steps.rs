//! How long each task of a playbook took, and which parts of it took longest. Knows nothing of what the tasks do.

use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

use xtask::command::Cmd;
use xtask::project::Project;

const CALLBACK: &str = "lab/proof/bench/callback";
/// A step that takes less is reported only as a part of its file's time.
const WORTH_A_LINE: Duration = Duration::from_millis(300);

/// A task that ran.
#[derive(Debug, PartialEq)]
pub struct Step {
    /// From its start to the start of the next.
    pub took: Duration,
    /// The role and the file it stands in, or the playbook.
    pub place: String,
    name: String,
}

/// Runs `ansible-playbook` as the caller likes, and reports its steps.
pub fn timed(project: &Project, play: Cmd, run: impl FnOnce(Cmd) -> Result<()>) -> Result<Vec<Step>> {
    let times = project.lab().join("task-times.txt");
    // Not those of the play before, when this one writes none.
    let _ = fs::remove_file(&times);
    run(play
        .env("ANSIBLE_CALLBACK_PLUGINS", project.path(CALLBACK))
        .env("ANSIBLE_CALLBACKS_ENABLED", "task_times")
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("TASK_TIMES", &times))?;
    let text = fs::read_to_string(&times).with_context(|| format!("no {}", times.display()))?;
    text.lines().map(|line| read(line).with_context(|| format!("{}: {line:?}", times.display()))).collect()
}

fn read(line: &str) -> Option<Step> {
    let mut fields = line.splitn(3, '\t');
    let took = Duration::try_from_secs_f64(fields.next()?.parse::<f64>().ok()? / 1e3).ok()?;
    Some(Step { took, place: fields.next()?.to_owned(), name: fields.next()?.to_owned() })
}

/// The steps in their order, those of one file together, with the time of each that is worth a line.
pub fn report(steps: &[Step]) -> String {
    let mut text = String::new();
    for part in steps.chunk_by(|one, next| one.place == next.place) {
        let took: Duration = part.iter().map(|step| step.took).sum();
        let long: Vec<&Step> = part.iter().filter(|step| step.took >= WORTH_A_LINE).collect();
        if took < WORTH_A_LINE {
            continue;
        }
        let _ = writeln!(text, "{:>7.1} s  {}", took.as_secs_f64(), part[0].place);
        for step in long {
            let _ = writeln!(text, "{:>15.1} s  {}", step.took.as_secs_f64(), step.name);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_of_one_file_stand_together() {
        let lines = ["2500.0\tcluster/trust\tRepair", "100\tcluster/trust\tLook\tagain", "90\tsite\tFind"];
        let steps: Vec<Step> = lines.iter().map(|line| read(line).unwrap()).collect();
        assert_eq!(steps[1].name, "Look\tagain");
        assert_eq!(report(&steps), "    2.6 s  cluster/trust\n            2.5 s  Repair\n");
        assert_eq!([read("x\ty\tz"), read("1\ty"), read("-1\ty\tz")], [None, None, None]);
    }
}
