//! The context that every scenario runs in. It puts the lab into a known state, runs playbooks against it, and verifies
//! with corosync's own tools and with file listings that nothing has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::container::Container;
use super::play::{Play, Run};
use crate::lab::{Lab, Node};
use crate::{independent_check, wait};
use xtask::project::Project;

/// The root password of every lab node.
pub const PASSWORD: &str = "Secret123!";
/// Arguments that skip the link probe and the wait for a stable cluster, for runs that test neither.
pub const QUICK_ARGS: [&str; 2] = ["-e", r#"{"pve_validate_stable_for": 0, "pve_probe": false}"#];
/// The systemd units whose state a refused operation must not change.
const UNITS: &[&str] = &["corosync", "pve-cluster", "pvedaemon", "pveproxy", "ssh"];
/// Number of corosync links in the lab.
const LINK_COUNT: u8 = 2;
/// Longest wait, in seconds, that does not count as a timeout. It is above the product's own short waits (for a lock,
/// for example) and below a task's `timeout`, which is a minute or more.
const SHORT_WAIT_SECONDS: u64 = 45;

/// The context of a running scenario.
pub struct ScenarioContext<'a> {
    /// The project checkout.
    pub project: &'a Project,
    /// The lab that provides the nodes.
    pub lab: Lab<'a>,
    name: &'static str,
    container: Option<Container>,
    has_delays: bool,
}

/// A record of the node state that a refused operation must leave unchanged.
#[derive(Debug, PartialEq, Eq)]
pub struct Baseline {
    files: BTreeMap<Node, String>,
    membership: BTreeMap<Node, String>,
    units: BTreeMap<Node, String>,
}

impl<'a> ScenarioContext<'a> {
    /// Creates the context for the scenario `name`, with an empty log directory.
    pub fn open(project: &'a Project, name: &'static str) -> Result<ScenarioContext<'a>> {
        let ctx = ScenarioContext {
            project,
            lab: crate::lab::open(project)?,
            name,
            container: None,
            has_delays: false,
        };
        let dir = ctx.dir();
        if dir.exists() {
            fs::remove_dir_all(&dir).with_context(|| format!("cannot remove {}", dir.display()))?;
        }
        fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(ctx)
    }

    fn copy(&self) -> Result<ScenarioContext<'a>> {
        let mut lab = crate::lab::open(self.project)?;
        (lab.disks, lab.is_debian) = (self.lab.disks, self.lab.is_debian);
        Ok(ScenarioContext { lab, container: self.container.clone(), ..*self })
    }

    /// Returns a copy of this context that runs playbooks in a container.
    pub fn in_container(&self, container: Container) -> Result<ScenarioContext<'a>> {
        Ok(ScenarioContext { container: Some(container), ..self.copy()? })
    }

    /// Returns a copy of this context whose new nodes have `count` disks and the Ceph packages.
    pub fn with_disks(&self, count: u8) -> Result<ScenarioContext<'a>> {
        let mut ctx = self.copy()?;
        ctx.lab.disks = Some(count);
        Ok(ctx)
    }

    /// Returns a copy of this context whose new nodes run plain Debian.
    pub fn with_debian(&self) -> Result<ScenarioContext<'a>> {
        let mut ctx = self.copy()?;
        ctx.lab.is_debian = true;
        Ok(ctx)
    }

    /// Returns a copy of this context in which `fresh` and `formed` leave the emulator's delays on; by default they
    /// turn them off. Use it for scenarios that need realistic timing: races, kills in the middle of a step, and quorum
    /// sampling.
    pub fn with_delays(&self) -> Result<ScenarioContext<'a>> {
        Ok(ScenarioContext { has_delays: true, ..self.copy()? })
    }

    /// Returns the directory for the logs and generated files of this scenario.
    pub fn dir(&self) -> PathBuf {
        self.project.target().join("acceptance").join(self.name)
    }

    /// Sets up a lab of exactly `count` nodes, all in their freshly installed state.
    pub fn fresh(&self, count: u8) -> Result<Vec<Node>> {
        let nodes = Node::first(count);
        let extra: Vec<Node> = Lab::nodes()?.into_iter().filter(|node| !nodes.contains(node)).collect();
        if !extra.is_empty() {
            self.lab.down(false)?;
        }
        let existing = Lab::nodes()?;
        let to_reset: Vec<Node> = nodes.iter().copied().filter(|node| existing.contains(node)).collect();
        if !to_reset.is_empty() {
            self.lab.reset(&to_reset)?;
        }
        self.lab.up(count)?;
        self.lab.set_delays(self.has_delays)?;
        Ok(nodes)
    }

    /// Returns the first `count` nodes as one healthy cluster. Reuses the cluster of an earlier scenario if it matches,
    /// and forms a new one otherwise.
    pub fn formed(&self, count: u8) -> Result<Vec<Node>> {
        let nodes = Node::first(count);
        if Lab::nodes()? == nodes
            && independent_check::inspect(&self.lab, &nodes)
                .is_ok_and(|views| independent_check::problems(&views, LINK_COUNT).is_empty())
        {
            self.lab.set_delays(self.has_delays)?;
            return Ok(nodes);
        }
        self.fresh(count)?;
        self.form(&nodes)?;
        Ok(nodes)
    }

    /// Forms a cluster of all lab nodes as quickly as site.yml can, for scenarios that do not test the formation
    /// itself.
    pub fn form(&self, nodes: &[Node]) -> Result<()> {
        self.lab.set_delays(false)?;
        self.site("form", &QUICK_ARGS)?;
        self.lab.set_delays(self.has_delays)?;
        self.await_healthy(nodes)
    }

    /// Prepares a run of one of the project's playbooks. `label` names its log file.
    pub fn play(&self, playbook: &str, label: &str) -> Play<'a> {
        let play = Play::new(self.project, format!("playbooks/{playbook}"), self.log(label));
        play.container(self.container.clone())
    }

    /// Runs site.yml, which must succeed. Afterwards root must still be able to log in to every running node.
    pub fn site(&self, label: &str, args: &[&str]) -> Result<Run> {
        let run = self.play("site.yml", label).args(args.iter().copied()).succeed()?;
        self.lab.verify_root_login(&Lab::running()?, "after site.yml")?;
        Ok(run)
    }

    /// Runs a single task on one host in a generated playbook. This tests the module itself, without the safeguards of
    /// the roles.
    pub fn task(
        &self,
        label: &str,
        host: Node,
        module: &str,
        args: &Value,
        extra_args: &[&str],
    ) -> Result<Run> {
        self.tasks(
            label,
            json!([{ "hosts": host.name(), "gather_facts": false, "tasks": [
                { "name": label, format!("sddc.pve.{module}"): args }
            ]}]),
            extra_args,
        )
    }

    /// Writes `plays` to a playbook and runs it. The file contains JSON, which is valid YAML.
    pub fn tasks(&self, label: &str, plays: Value, extra_args: &[&str]) -> Result<Run> {
        self.tasks_with_env(label, plays, extra_args, &[])
    }

    /// Like `tasks`, with additional environment variables on the controller.
    pub fn tasks_with_env(
        &self,
        label: &str,
        plays: Value,
        extra_args: &[&str],
        environment: &[(&str, &str)],
    ) -> Result<Run> {
        let path = self.dir().join(format!("{label}.yml"));
        fs::write(&path, serde_json::to_string_pretty(&plays)?)?;
        let play = Play::new(self.project, path, self.log(label)).args(extra_args.iter().copied());
        let play = play.container(self.container.clone());
        environment.iter().fold(play, |play, (name, value)| play.env(name, value)).run()
    }

    fn log(&self, label: &str) -> PathBuf {
        self.dir().join(format!("{label}.log"))
    }

    /// Waits until corosync reports that the nodes form one quorate cluster with all links up and a shared /etc/pve.
    pub fn await_healthy(&self, nodes: &[Node]) -> Result<()> {
        independent_check::await_healthy(&self.lab, nodes, LINK_COUNT).map(drop)
    }

    /// Records the files, membership and unit states of the nodes, for comparison after a refused operation.
    pub fn baseline(&self, nodes: &[Node]) -> Result<Baseline> {
        let mut baseline =
            Baseline { files: BTreeMap::new(), membership: BTreeMap::new(), units: BTreeMap::new() };
        for node in nodes {
            // After a boot these units may still be starting, which would change their state and their files.
            self.wait_until(
                *node,
                &format!("! systemctl list-jobs --no-legend | grep -E ' ({})[.]service'", UNITS.join("|")),
            )?;
            baseline.files.insert(*node, self.lab.snapshot(*node)?);
            baseline.membership.insert(*node, self.membership(*node)?);
            let units = self.lab.exec(*node, &[&["systemctl", "is-active"], UNITS].concat())?;
            baseline.units.insert(*node, String::from_utf8_lossy(&units.stdout).into_owned());
        }
        Ok(baseline)
    }

    /// Fails if anything has changed since the baseline was recorded.
    pub fn ensure_unchanged(&self, before: &Baseline) -> Result<()> {
        self.ensure_unchanged_except(before, &[])
    }

    /// Like `ensure_unchanged`, but ignores files below the given paths.
    pub fn ensure_unchanged_except(&self, before: &Baseline, ignored_paths: &[&str]) -> Result<()> {
        let nodes: Vec<Node> = before.files.keys().copied().collect();
        let after = self.baseline(&nodes)?;
        for node in &nodes {
            let mut lines = diff_lines(&before.files[node], &after.files[node]);
            lines.retain(|line| !ignored_paths.iter().any(|path| line[2..].starts_with(path)));
            ensure!(lines.is_empty(), "files changed on {node}:\n{}", lines.join("\n"));
            for (description, old, new) in [
                ("membership", &before.membership[node], &after.membership[node]),
                ("units", &before.units[node], &after.units[node]),
            ] {
                ensure!(old == new, "{description} of {node} changed from\n{old}to\n{new}");
            }
        }
        Ok(())
    }

    /// Returns the votes and members that corosync reports, without the date and ring ID, or whatever the tool prints
    /// if corosync does not respond.
    fn membership(&self, node: Node) -> Result<String> {
        let output = self.lab.exec(node, &["corosync-quorumtool", "-s"])?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let is_stable = |line: &&str| !line.starts_with("Date:") && !line.starts_with("Ring ID:");
        Ok(text.lines().filter(is_stable).map(|line| format!("{line}\n")).collect())
    }

    /// Writes the equivalent of a user's `~/.ssh/config`, which makes the nodes reachable by name, and returns its
    /// path.
    pub fn ssh_config(&self, home: &Path) -> Result<PathBuf> {
        let key_dir = self.project.lab();
        let mut text = String::new();
        for node in Node::first(9) {
            text += &format!("Host {node}\n  HostName {}\n", node.address(crate::lab::LINKS[0]));
        }
        text += &format!(
            "Host *\n  IdentityFile {0}/id_ed25519\n  UserKnownHostsFile {0}/known_hosts\n",
            key_dir.display()
        );
        let path = home.join("ssh_config");
        fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }

    /// Runs a shell command on a node and returns its standard output. The command must succeed.
    pub fn sh(&self, node: Node, command: &str) -> Result<String> {
        self.lab.exec_checked(node, &["sh", "-c", command])
    }

    /// Waits until a shell command succeeds on a node.
    pub fn wait_until(&self, node: Node, condition: &str) -> Result<()> {
        wait::on(&self.lab, node, condition)
    }

    /// Returns the seconds until a systemd timer is due. The result is zero or negative if the timer is not set.
    pub fn seconds_until_due(&self, node: Node, timer: &str) -> Result<i64> {
        let due_time = format!("$(systemctl show -P NextElapseUSecRealtime {timer}.timer)");
        let remaining = self
            .sh(node, &format!("due=$(date +%s -d \"{due_time}\") || due=0; echo $((due - $(date +%s)))"))?;
        remaining
            .trim()
            .parse()
            .with_context(|| format!("cannot parse the time until {timer} is due: {remaining:?}"))
    }

    /// Returns totem.config_version from the node's corosync.conf.
    pub fn config_version(&self, node: Node) -> Result<u64> {
        let conf = self.sh(node, "cat /etc/corosync/corosync.conf")?;
        let version = conf.lines().find_map(|line| line.trim().strip_prefix("config_version:"));
        version
            .context("corosync.conf has no config_version")?
            .trim()
            .parse()
            .context("config_version is not a number")
    }
}

/// Verifies that the run failed with all the given fragments in its output, and that it did not fail by running into a
/// timeout.
pub fn ensure_refused(run: &Run, fragments: &[&str]) -> Result<()> {
    ensure_failed(run, fragments)?;
    ensure!(!has_timed_out(&run.output), "the run was refused only after a timeout: {}", run.messages());
    Ok(())
}

/// Returns whether the output reports a wait that timed out after more than `SHORT_WAIT_SECONDS`.
pub fn has_timed_out(output: &str) -> bool {
    let text = output.split_whitespace().collect::<Vec<_>>().join(" ");
    let seconds =
        |rest: &str| rest.split_once(" s; last state seen")?.0.rsplit(' ').next()?.parse::<u64>().ok();
    text.split("gave up waiting for ").skip(1).filter_map(seconds).any(|waited| waited > SHORT_WAIT_SECONDS)
}

/// Verifies that the run failed with all the given fragments in its output. A timeout is accepted as the cause.
pub fn ensure_failed(run: &Run, fragments: &[&str]) -> Result<()> {
    let messages = run.messages();
    ensure!(!run.is_success, "the run succeeded, but was expected to fail");
    // If there are several reasons, they are printed above the failure message.
    let full_output = run.output.to_lowercase();
    for fragment in fragments {
        // The output contains JSON strings, in which quotes are escaped.
        let is_shown = messages.to_lowercase().contains(&fragment.to_lowercase())
            || full_output.contains(&fragment.to_lowercase().replace('"', "\\\""));
        ensure!(is_shown, "the failure message does not contain {fragment:?}: {messages}");
    }
    Ok(())
}

/// Returns the lines that appear in only one of two listings, in diff notation.
fn diff_lines(before: &str, after: &str) -> Vec<String> {
    let (old_lines, new_lines): (BTreeSet<&str>, BTreeSet<&str>) =
        (before.lines().collect(), after.lines().collect());
    let removed = before.lines().filter(|line| !new_lines.contains(line));
    let added = after.lines().filter(|line| !old_lines.contains(line));
    removed.map(|line| format!("- {line}")).chain(added.map(|line| format!("+ {line}"))).collect()
}

/// Fails with both values if they differ. `description` states what is compared.
pub fn ensure_eq<T: PartialEq + std::fmt::Debug + ?Sized>(
    description: &str,
    expected: &T,
    actual: &T,
) -> Result<()> {
    if expected != actual {
        bail!("{description}: expected {expected:?}, got {actual:?}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_wait_does_not_count_as_a_timeout() {
        assert!(has_timed_out("gave up waiting for quorum after\n  59 s; last state seen: none"));
        assert!(!has_timed_out("gave up waiting for quorum after 10 s; last state seen: none"));
        assert!(!has_timed_out("the password is wrong"));
    }

    #[test]
    fn changed_file_appears_as_a_removed_and_an_added_line() {
        let (before, after) = ("/etc/a f 644 x\n/etc/b f 644 y\n", "/etc/a f 600 x\n/etc/b f 644 y\n");
        assert_eq!(diff_lines(before, after), ["- /etc/a f 644 x", "+ /etc/a f 600 x"]);
        assert!(diff_lines(before, before).is_empty());
    }
}
