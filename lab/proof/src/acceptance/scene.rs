//! What every scenario stands on: the lab in a known state, plays over it, and proofs that nothing changed taken
//! with corosync's own tools and file listings.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::container::Container;
use super::play::{Play, Run};
use crate::lab::{Lab, Node};
use crate::{second_opinion, wait};
use xtask::project::Project;

/// root's password on every node of the lab.
pub const PASSWORD: &str = "Secret123!";
/// Arguments that skip the link probe and the wait for a stable cluster, for plays whose subject is neither.
pub const AT_ONCE: [&str; 2] = ["-e", r#"{"pve_validate_stable_for": 0, "pve_probe": false}"#];
/// The units whose state a refused operation must not change.
const UNITS: &[&str] = &["corosync", "pve-cluster", "pvedaemon", "pveproxy", "ssh"];
/// Links of the lab.
const LINKS: u8 = 2;
/// Seconds above the product's own short waits, as for a lock, and below a task's `timeout` of a minute or more.
const SHORT_WAIT: u64 = 45;

/// One scenario at work.
pub struct Scene<'a> {
    /// The checkout.
    pub project: &'a Project,
    /// The nodes.
    pub lab: Lab<'a>,
    name: &'static str,
    container: Option<Container>,
    has_delays: bool,
}

/// The state of nodes that a refused operation must leave as it was.
#[derive(Debug, PartialEq, Eq)]
pub struct Untouched {
    files: BTreeMap<Node, String>,
    membership: BTreeMap<Node, String>,
    units: BTreeMap<Node, String>,
}

impl<'a> Scene<'a> {
    /// A scenario and where it keeps its logs.
    pub fn open(project: &'a Project, name: &'static str) -> Result<Scene<'a>> {
        let scene =
            Scene { project, lab: crate::lab::open(project)?, name, container: None, has_delays: false };
        let dir = scene.dir();
        if dir.exists() {
            fs::remove_dir_all(&dir).with_context(|| format!("can't empty {}", dir.display()))?;
        }
        fs::create_dir_all(&dir).with_context(|| format!("can't make {}", dir.display()))?;
        Ok(scene)
    }

    fn copy(&self) -> Result<Scene<'a>> {
        let mut lab = crate::lab::open(self.project)?;
        (lab.disks, lab.is_debian) = (self.lab.disks, self.lab.is_debian);
        Ok(Scene { lab, container: self.container.clone(), ..*self })
    }

    /// The same scenario, run by a container.
    pub fn by(&self, container: Container) -> Result<Scene<'a>> {
        Ok(Scene { container: Some(container), ..self.copy()? })
    }

    /// The same scenario, whose nodes have disks and Ceph's packages from now on.
    pub fn with_disks(&self, count: u8) -> Result<Scene<'a>> {
        let mut scene = self.copy()?;
        scene.lab.disks = Some(count);
        Ok(scene)
    }

    /// The same scenario, whose nodes have plain Debian from now on.
    pub fn with_debian(&self) -> Result<Scene<'a>> {
        let mut scene = self.copy()?;
        scene.lab.is_debian = true;
        Ok(scene)
    }

    /// The same scenario, in which `fresh` and `formed` leave the emulator's delays on; by default they switch them off.
    /// For scenarios that need a realistic time window: races, kills in the middle of a step, and sampling of quorum.
    pub fn with_delays(&self) -> Result<Scene<'a>> {
        Ok(Scene { has_delays: true, ..self.copy()? })
    }

    /// Where logs and generated files of this scenario go.
    pub fn dir(&self) -> PathBuf {
        self.project.target().join("acceptance").join(self.name)
    }

    /// Makes the lab consist of so many nodes, all as freshly installed.
    pub fn fresh(&self, count: u8) -> Result<Vec<Node>> {
        let nodes = Node::first(count);
        let extra: Vec<Node> = Lab::nodes()?.into_iter().filter(|node| !nodes.contains(node)).collect();
        if !extra.is_empty() {
            self.lab.down(false)?;
        }
        let there = Lab::nodes()?;
        let old: Vec<Node> = nodes.iter().copied().filter(|node| there.contains(node)).collect();
        if !old.is_empty() {
            self.lab.reset(&old)?;
        }
        self.lab.up(count)?;
        self.lab.set_delays(self.has_delays)?;
        Ok(nodes)
    }

    /// The first nodes as one healthy cluster: what an earlier scenario left, if it is that, else formed again.
    pub fn formed(&self, count: u8) -> Result<Vec<Node>> {
        let nodes = Node::first(count);
        if Lab::nodes()? == nodes
            && second_opinion::look(&self.lab, &nodes)
                .is_ok_and(|views| second_opinion::faults(&views, LINKS).is_empty())
        {
            self.lab.set_delays(self.has_delays)?;
            return Ok(nodes);
        }
        self.fresh(count)?;
        self.form(&nodes)?;
        Ok(nodes)
    }

    /// Makes all nodes of the lab one cluster as quickly as site.yml can, for scenarios whose subject comes afterwards.
    pub fn form(&self, nodes: &[Node]) -> Result<()> {
        self.lab.set_delays(false)?;
        self.site("form", &AT_ONCE)?;
        self.lab.set_delays(self.has_delays)?;
        self.healthy(nodes)
    }

    /// A play of a playbook of the project.
    pub fn play(&self, playbook: &str, label: &str) -> Play<'a> {
        let play = Play::new(self.project, format!("playbooks/{playbook}"), self.log(label));
        play.by(self.container.clone())
    }

    /// site.yml, which must succeed and leave root's way in to every node that runs.
    pub fn site(&self, label: &str, args: &[&str]) -> Result<Run> {
        let run = self.play("site.yml", label).args(args.iter().copied()).succeed()?;
        self.lab.verify_root_login(&Lab::running()?, "after site.yml")?;
        Ok(run)
    }

    /// One task on one host, in a playbook made for it: the module itself, without the roles' own care.
    pub fn task(&self, label: &str, host: Node, module: &str, args: &Value, more: &[&str]) -> Result<Run> {
        self.tasks(
            label,
            json!([{ "hosts": host.name(), "gather_facts": false, "tasks": [
                { "name": label, format!("sddc.pve.{module}"): args }
            ]}]),
            more,
        )
    }

    /// A playbook made for this scenario. JSON is YAML.
    pub fn tasks(&self, label: &str, plays: Value, more: &[&str]) -> Result<Run> {
        self.tasks_with(label, plays, more, &[])
    }

    /// The same, with variables of the controller's environment.
    pub fn tasks_with(
        &self,
        label: &str,
        plays: Value,
        more: &[&str],
        environment: &[(&str, &str)],
    ) -> Result<Run> {
        let path = self.dir().join(format!("{label}.yml"));
        fs::write(&path, serde_json::to_string_pretty(&plays)?)?;
        let play = Play::new(self.project, path, self.log(label)).args(more.iter().copied());
        let play = play.by(self.container.clone());
        environment.iter().fold(play, |play, (name, value)| play.env(name, value)).run()
    }

    fn log(&self, label: &str) -> PathBuf {
        self.dir().join(format!("{label}.log"))
    }

    /// The nodes are one quorate cluster with all links and one /etc/pve, says corosync.
    pub fn healthy(&self, nodes: &[Node]) -> Result<()> {
        second_opinion::await_healthy(&self.lab, nodes, LINKS).map(drop)
    }

    /// What must be the same before and after something that was refused.
    pub fn untouched(&self, nodes: &[Node]) -> Result<Untouched> {
        let mut seen =
            Untouched { files: BTreeMap::new(), membership: BTreeMap::new(), units: BTreeMap::new() };
        for node in nodes {
            // After a boot, these units may still be starting, and would change state and files by themselves.
            self.until(
                *node,
                &format!("! systemctl list-jobs --no-legend | grep -E ' ({})[.]service'", UNITS.join("|")),
            )?;
            seen.files.insert(*node, self.lab.snapshot(*node)?);
            seen.membership.insert(*node, self.membership(*node)?);
            let units = self.lab.exec(*node, &[&["systemctl", "is-active"], UNITS].concat())?;
            seen.units.insert(*node, String::from_utf8_lossy(&units.stdout).into_owned());
        }
        Ok(seen)
    }

    /// Nothing of it has changed since.
    pub fn still(&self, before: &Untouched) -> Result<()> {
        self.still_but(before, &[])
    }

    /// Nothing of it has changed since but files below these paths.
    pub fn still_but(&self, before: &Untouched, but: &[&str]) -> Result<()> {
        let nodes: Vec<Node> = before.files.keys().copied().collect();
        let after = self.untouched(&nodes)?;
        for node in &nodes {
            let mut lines = differing(&before.files[node], &after.files[node]);
            lines.retain(|line| !but.iter().any(|path| line[2..].starts_with(path)));
            ensure!(lines.is_empty(), "files of {node} changed:\n{}", lines.join("\n"));
            for (what, was, is) in [
                ("membership", &before.membership[node], &after.membership[node]),
                ("units", &before.units[node], &after.units[node]),
            ] {
                ensure!(was == is, "{what} of {node} changed from\n{was}to\n{is}");
            }
        }
        Ok(())
    }

    /// Votes and members as corosync has them, without the date; the reason where it does not answer.
    fn membership(&self, node: Node) -> Result<String> {
        let output = self.lab.exec(node, &["corosync-quorumtool", "-s"])?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let kept = |line: &&str| !line.starts_with("Date:") && !line.starts_with("Ring ID:");
        Ok(text.lines().filter(kept).map(|line| format!("{line}\n")).collect())
    }

    /// What a person has in `~/.ssh/config`: how to reach the nodes by their names.
    pub fn ssh_config(&self, home: &Path) -> Result<PathBuf> {
        let keys = self.project.lab();
        let mut text = String::new();
        for node in Node::first(9) {
            text += &format!("Host {node}\n  HostName {}\n", node.address(crate::lab::LINKS[0]));
        }
        text += &format!(
            "Host *\n  IdentityFile {0}/id_ed25519\n  UserKnownHostsFile {0}/known_hosts\n",
            keys.display()
        );
        let path = home.join("ssh_config");
        fs::write(&path, text).with_context(|| format!("can't write {}", path.display()))?;
        Ok(path)
    }

    /// A shell line on a node; its standard output.
    pub fn sh(&self, node: Node, line: &str) -> Result<String> {
        self.lab.exec_checked(node, &["sh", "-c", line])
    }

    /// Waits until a shell line succeeds on a node.
    pub fn until(&self, node: Node, condition: &str) -> Result<()> {
        wait::on(&self.lab, node, condition)
    }

    /// Seconds until a timer of systemd is due; none above zero where it is not set.
    pub fn due_in(&self, node: Node, timer: &str) -> Result<i64> {
        let next = format!("$(systemctl show -P NextElapseUSecRealtime {timer}.timer)");
        let left =
            self.sh(node, &format!("due=$(date +%s -d \"{next}\") || due=0; echo $((due - $(date +%s)))"))?;
        left.trim().parse().with_context(|| format!("when {timer} is due: {left:?}"))
    }

    /// totem.config_version as the node's corosync.conf has it.
    pub fn config_version(&self, node: Node) -> Result<u64> {
        let conf = self.sh(node, "cat /etc/corosync/corosync.conf")?;
        let version = conf.lines().find_map(|line| line.trim().strip_prefix("config_version:"));
        version.context("no config_version")?.trim().parse().context("config_version is not a number")
    }
}

/// A refusal says all these things, and does not come from a time-out that was waited out.
pub fn refused(run: &Run, words: &[&str]) -> Result<()> {
    failed(run, words)?;
    ensure!(!has_timed_out(&run.output), "it was refused only when its time was over: {}", run.messages());
    Ok(())
}

/// Whether the product says that it gave up a wait as long as a task's `timeout`.
pub fn has_timed_out(output: &str) -> bool {
    let text = output.split_whitespace().collect::<Vec<_>>().join(" ");
    let seconds =
        |rest: &str| rest.split_once(" s; last state seen")?.0.rsplit(' ').next()?.parse::<u64>().ok();
    text.split("gave up waiting for ").skip(1).filter_map(seconds).any(|waited| waited > SHORT_WAIT)
}

/// A failure says all these things; it may be that of a time-out.
pub fn failed(run: &Run, words: &[&str]) -> Result<()> {
    let output = run.messages();
    ensure!(!run.is_success, "it was not refused");
    // Where there are several reasons, they stand above the failure.
    let shown = run.output.to_lowercase();
    for word in words {
        // The output has text as JSON.
        let is_shown = output.to_lowercase().contains(&word.to_lowercase())
            || shown.contains(&word.to_lowercase().replace('"', "\\\""));
        ensure!(is_shown, "the refusal does not say {word:?}: {output}");
    }
    Ok(())
}

/// Lines that only one of two listings has.
fn differing(before: &str, after: &str) -> Vec<String> {
    let (was, is): (BTreeSet<&str>, BTreeSet<&str>) = (before.lines().collect(), after.lines().collect());
    let gone = before.lines().filter(|line| !is.contains(line));
    let new = after.lines().filter(|line| !was.contains(line));
    gone.map(|line| format!("- {line}")).chain(new.map(|line| format!("+ {line}"))).collect()
}

/// Fails with what was expected and what is.
pub fn same<T: PartialEq + std::fmt::Debug>(what: &str, expected: &T, seen: &T) -> Result<()> {
    if expected != seen {
        bail!("{what}: expected {expected:?}, saw {seen:?}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_wait_is_no_time_out() {
        assert!(has_timed_out("gave up waiting for quorum after\n  59 s; last state seen: none"));
        assert!(!has_timed_out("gave up waiting for quorum after 10 s; last state seen: none"));
        assert!(!has_timed_out("the password is wrong"));
    }

    #[test]
    fn a_changed_file_shows_as_two_lines() {
        let (before, after) = ("/etc/a f 644 x\n/etc/b f 644 y\n", "/etc/a f 600 x\n/etc/b f 644 y\n");
        assert_eq!(differing(before, after), ["- /etc/a f 644 x", "+ /etc/a f 600 x"]);
        assert!(differing(before, before).is_empty());
    }
}
