//! Runs a playbook against the lab as a user would, and parses its output to find which hosts changed, which failed and
//! why. It does not depend on what the playbooks do.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::container::Container;
use super::context::ScenarioContext;
use crate::earlier_release;
use crate::exposure;
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::venv;

/// A builder for one run of ansible-playbook.
pub struct Play<'a> {
    project: &'a Project,
    dir: PathBuf,
    playbook: PathBuf,
    inventory: PathBuf,
    args: Vec<String>,
    environment: Vec<(String, String)>,
    container: Option<Container>,
    log: PathBuf,
    is_concurrent: bool,
}

/// The result of a playbook run.
#[derive(Debug)]
pub struct Run {
    /// Whether the exit status was 0.
    pub is_success: bool,
    /// The complete output.
    pub output: String,
    /// The duration of the run.
    pub elapsed: Duration,
    /// Tasks that reported a change, as `host: task`.
    pub changed: Vec<String>,
    /// Messages of failed tasks, by host.
    pub failed: BTreeMap<String, Vec<String>>,
}

impl<'a> Play<'a> {
    /// Prepares a run of `playbook` against the lab's inventory. The output is written to `log`.
    pub fn new(project: &'a Project, playbook: impl Into<PathBuf>, log: PathBuf) -> Play<'a> {
        Play {
            project,
            dir: project.root().to_owned(),
            playbook: playbook.into(),
            inventory: project.lab_inventory(),
            args: Vec::new(),
            environment: Vec::new(),
            container: None,
            log,
            is_concurrent: false,
        }
    }

    /// Prepares a run of one of the playbooks of an earlier release.
    pub fn of_release(ctx: &ScenarioContext<'a>, commit: &str, name: &str) -> Result<Play<'a>> {
        let collections = earlier_release::collections(ctx.project, commit)?;
        let play = Play::new(
            ctx.project,
            format!("sddc.pve.{name}"),
            ctx.dir().join(format!("{commit}-{name}.log")),
        );
        Ok(play.env("ANSIBLE_COLLECTIONS_PATH", &collections.display().to_string()))
    }

    /// Appends command-line arguments.
    pub fn args<S: Into<String>>(mut self, args: impl IntoIterator<Item = S>) -> Play<'a> {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Runs the playbook in this directory instead of the checkout, which has its own `ansible.cfg`.
    pub fn dir(mut self, dir: PathBuf) -> Play<'a> {
        self.dir = dir;
        self
    }

    /// Uses this inventory instead of the lab's.
    pub fn inventory(mut self, path: PathBuf) -> Play<'a> {
        self.inventory = path;
        self
    }

    /// Sets an environment variable on the controller.
    pub fn env(mut self, name: &str, value: &str) -> Play<'a> {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Runs the playbook in a container, if one is given, instead of directly on this host.
    pub fn container(mut self, container: Option<Container>) -> Play<'a> {
        self.container = container;
        self
    }

    /// Omits the exposure check after the run, because it would find the units of another run that is still active.
    pub fn concurrent(self) -> Play<'a> {
        Play { is_concurrent: true, ..self }
    }

    /// Returns the command, for scenarios that start the process themselves.
    pub fn command(&self) -> Result<Cmd> {
        let defaults = [
            ("ANSIBLE_NOCOLOR", "1"),
            ("ANSIBLE_FORCE_COLOR", "0"),
            ("ANSIBLE_DEPRECATION_WARNINGS", "0"),
            ("ANSIBLE_CALLBACK_RESULT_FORMAT", "json"),
        ];
        let mut environment: Vec<(String, String)> =
            defaults.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        environment.extend(self.environment.iter().cloned());
        let cmd = match &self.container {
            Some(container) => container.playbook(self.project, &environment)?,
            None => environment
                .iter()
                .fold(venv::program(self.project, "ansible-playbook"), |cmd, (name, value)| {
                    cmd.env(name, value)
                }),
        };
        let cmd = cmd.arg("-i").arg(&self.inventory).arg(&self.playbook).args(&self.args);
        // Set PWD as a shell would.
        Ok(cmd.env("PWD", self.dir.display().to_string()).dir(&self.dir))
    }

    /// Runs the playbook and waits until it finishes.
    pub fn run(self) -> Result<Run> {
        let start = Instant::now();
        if let Some(dir) = self.log.parent() {
            fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        }
        let file = File::create(&self.log).with_context(|| format!("cannot write {}", self.log.display()))?;
        let status = self.command()?.log(&file)?;
        let run = Run::parse(
            String::from_utf8_lossy(&fs::read(&self.log)?).into_owned(),
            status.success(),
            start.elapsed(),
        );
        // The exposure check applies only to the project's own playbooks; those of an earlier release are run from
        // another location. Nodes that are powering off cannot be queried, so they are checked after the run that
        // starts them again.
        if run.is_success
            && !self.is_concurrent
            && self.playbook.starts_with("playbooks")
            && !self.playbook.ends_with("shutdown.yml")
        {
            exposure::check_lab(self.project)
                .with_context(|| format!("after {}", self.playbook.display()))?;
        }
        Ok(run)
    }

    /// Runs the playbook and returns an error if it fails.
    pub fn succeed(self) -> Result<Run> {
        let log = self.log.clone();
        let run = self.run()?;
        if !run.is_success {
            bail!("the playbook failed, see {}: {:?}", log.display(), run.failed);
        }
        Ok(run)
    }
}

impl Run {
    pub fn parse(output: String, is_success: bool, elapsed: Duration) -> Run {
        let mut run =
            Run { is_success, output: String::new(), elapsed, changed: Vec::new(), failed: BTreeMap::new() };
        let mut task = "";
        for line in output.lines() {
            if let Some(title) =
                line.strip_prefix("TASK [").or_else(|| line.strip_prefix("RUNNING HANDLER ["))
            {
                task = title.split(']').next().unwrap_or(title);
            } else if let Some(host) = host_of(line, "changed: [") {
                run.changed.push(format!("{host}: {task}"));
            } else if let Some(host) = host_of(line, "fatal: [").or_else(|| host_of(line, "failed: [")) {
                run.failed.entry(host.to_owned()).or_default().push(message(line));
            }
        }
        run.output = output;
        run
    }

    /// Returns the failure messages of all hosts, separated by newlines.
    pub fn messages(&self) -> String {
        self.failed.values().flatten().map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}

/// Returns the host that a result line refers to: pve1 for `changed: [pve1 -> pve2(10.88.0.12)] => …`.
fn host_of<'l>(line: &'l str, prefix: &str) -> Option<&'l str> {
    line.strip_prefix(prefix)?.split([']', ' ']).next()
}

/// Returns the `msg` of the result in this line, or the whole line if there is none.
fn message(line: &str) -> String {
    let result = line
        .find("=> {")
        .and_then(|index| serde_json::from_str::<serde_json::Value>(&line[index + 3..]).ok());
    match result.as_ref().and_then(|result| result["msg"].as_str()) {
        Some(msg) => msg.to_owned(),
        None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_and_failures_are_parsed_with_their_task_and_host() {
        let output = "\
TASK [sddc.pve.cluster : Create the cluster] ****
changed: [pve1]
skipping: [pve2]

TASK [sddc.pve.cluster : Admit the node] ****
changed: [pve2 -> pve1(10.88.0.11)] => (item=pve2)
fatal: [pve3]: FAILED! => {\"changed\": false, \"msg\": \"link 0: not local\"}
fatal: [pve4]: UNREACHABLE! => no result
";
        let run = Run::parse(output.to_owned(), false, Duration::ZERO);
        assert_eq!(
            run.changed,
            ["pve1: sddc.pve.cluster : Create the cluster", "pve2: sddc.pve.cluster : Admit the node"]
        );
        assert_eq!(run.failed["pve3"], ["link 0: not local"]);
        assert_eq!(run.failed["pve4"], ["fatal: [pve4]: UNREACHABLE! => no result"]);
    }
}
