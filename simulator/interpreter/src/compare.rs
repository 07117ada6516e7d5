//! Records a run, and replays it with the real `ansible-playbook` to detect drift.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value as Json, json};

use crate::plugins::PING;
use crate::{Call, FORKS, Fields, Hosts, Interrupted, Outcome, Play, REPOSITORY, Reply};

const ACTION: &str = "from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction\n\
                      class ActionModule(BinaryAction): pass\n";

/// The calls of a run and their replies.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    /// The calls and replies of each host, in order.
    pub hosts: BTreeMap<String, Vec<(Call, Reply)>>,
    random_texts: Vec<String>,
}

/// Passes calls on to other hosts, and records them.
pub struct Recorder<'a> {
    hosts: &'a mut dyn Hosts,
    transcript: Transcript,
}

impl<'a> Recorder<'a> {
    /// Starts an empty transcript.
    pub fn new(hosts: &'a mut dyn Hosts) -> Self {
        Self { hosts, transcript: Transcript::default() }
    }

    /// Returns what was recorded.
    pub fn into_transcript(self) -> Transcript {
        self.transcript
    }
}

impl Hosts for Recorder<'_> {
    fn run(&mut self, calls: Vec<Call>) -> Result<Vec<Reply>, Interrupted> {
        let replies = self.hosts.run(calls.clone())?;
        for (call, reply) in calls.into_iter().zip(&replies) {
            // The number of pings depends on timing, so they are not replayed. In Ansible, the first one succeeds.
            if call.args["_ansible_module_name"] == PING {
                continue;
            }
            self.transcript.hosts.entry(call.host.clone()).or_default().push((call, reply.clone()));
        }
        Ok(replies)
    }

    fn sleep(&mut self, duration: Duration) -> Result<(), Interrupted> {
        self.hosts.sleep(duration)
    }

    fn random_text(&mut self, length: usize) -> String {
        let text = self.hosts.random_text(length);
        self.transcript.random_texts.push(text.clone());
        text
    }
}

/// Fails unless Ansible, given the same replies, makes the same calls and ends with the same status.
///
/// It uses `target/venv`, or the virtual environment in `SDDC_PVE_VENV`.
pub fn compare_with_ansible(play: &Play, transcript: &Transcript, outcome: &Outcome) -> Result<()> {
    ensure!(!outcome.is_interrupted, "an interrupted run cannot be replayed");
    let temporary = tempfile::tempdir()?;
    let directory = temporary.path();
    let collection = install(directory)?;
    let address = |host: &str, variables: &Fields| {
        variables.get("ansible_host").and_then(Json::as_str).unwrap_or(host).to_owned()
    };
    let recorded = |host: &str| transcript.hosts.get(host).map_or(&[][..], Vec::as_slice);
    for (host, variables) in &play.hosts {
        let replies = recorded(host).iter().map(|(_, reply)| match reply {
            Reply::Result(result) => json!(result),
            Reply::Unreachable(message) => json!(message),
        });
        fs::write(
            directory.join(address(host, variables) + ".replies"),
            replies.collect::<Json>().to_string(),
        )?;
        // A host whose address changes continues with the same replies.
        let own = address(host, variables);
        let others = recorded(host)
            .iter()
            .filter_map(|(call, _)| call.address.as_ref())
            .filter(|other| **other != own);
        for other in others.collect::<BTreeSet<_>>() {
            for kind in ["replies", "calls"] {
                std::os::unix::fs::symlink(
                    format!("{own}.{kind}"),
                    directory.join(format!("{other}.{kind}")),
                )?;
            }
        }
    }
    let hosts: Fields = play.hosts.iter().map(|(host, variables)| (host.clone(), json!(variables))).collect();
    fs::write(directory.join("hosts.json"), json!({"proxmox_nodes": {"hosts": hosts}}).to_string())?;
    fs::write(directory.join("extra.json"), json!(play.extra_vars).to_string())?;
    for (path, content) in &play.files {
        fs::write(directory.join(Path::new(path).file_name().context("no file name")?), content)?;
    }
    let venv =
        std::env::var_os("SDDC_PVE_VENV").map_or(Path::new(REPOSITORY).join("target/venv"), PathBuf::from);
    // In a user's play, several hosts may delegate a task to the same node, which must get their calls in the recorded order.
    let forks = if Path::new(&play.playbook).is_absolute() { 1 } else { FORKS };
    let output = Command::new(venv.join("bin/ansible-playbook"))
        .args(["-i", "hosts.json", "-e", "@extra.json", "-c", "sddc.pve.replay", "-f", &forks.to_string()])
        .arg(collection.join("playbooks").join(format!("{}.yml", play.playbook)))
        .current_dir(directory)
        .envs([("PWD", directory), ("ANSIBLE_COLLECTIONS_PATH", directory), ("ANSIBLE_HOME", directory)])
        .env("ANSIBLE_REMOTE_TEMP", directory.join("tmp"))
        .env("ANSIBLE_PYTHON_INTERPRETER", venv.join("bin/python"))
        .output()
        .context("cannot run ansible-playbook: run `cargo xtask venv`")?;
    let log =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    for (host, variables) in &play.hosts {
        let calls =
            fs::read_to_string(directory.join(address(host, variables) + ".calls")).unwrap_or_default();
        for (line, (call, _)) in calls.lines().zip(recorded(host)) {
            if let Some(found) =
                difference("", &json!(call.args), &serde_json::from_str(line)?, &transcript.random_texts)
            {
                bail!("{log}\n{host}, task {:?}: {found}", call.task);
            }
        }
        let (ours, theirs) = (recorded(host).len(), calls.lines().count());
        ensure!(
            ours == theirs,
            "{log}\n{host} got {ours} calls from the interpreter and {theirs} from Ansible"
        );
    }
    ensure!(
        output.status.success() == outcome.failures.is_empty(),
        "{log}\nAnsible: {}, interpreter: {:?}",
        output.status,
        outcome.failures
    );
    Ok(())
}

/// Copies the collection, with an empty binary and an action plugin for each module that it calls.
fn install(directory: &Path) -> Result<PathBuf> {
    let collection = directory.join("ansible_collections/sddc/pve");
    let mut text = String::new();
    for (from, to) in
        [("collection/plugins", "plugins"), ("collection/roles", "roles"), ("playbooks", "playbooks")]
    {
        copy(&Path::new(REPOSITORY).join(from), &collection.join(to), &mut text)?;
    }
    let mut files = vec![
        ("connection/replay.py".to_owned(), include_str!("replay.py")),
        ("plugin_utils/_bin/x86_64/pve".to_owned(), ""),
    ];
    for found in regex::Regex::new(r"sddc\.pve\.(pve_\w+):")?.captures_iter(&text) {
        files.extend([
            (format!("action/{}.py", &found[1]), ACTION),
            (format!("modules/{}.py", &found[1]), ""),
        ]);
    }
    for (name, content) in files {
        let path = collection.join("plugins").join(name);
        if !path.exists() {
            fs::create_dir_all(path.parent().context("no directory")?)?;
            fs::write(path, content)?;
        }
    }
    Ok(collection)
}

/// Copies a directory, and collects the text of its YAML files.
fn copy(from: &Path, to: &Path, text: &mut String) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (path, target) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy(&path, &target, text)?;
        } else {
            fs::copy(&path, target)?;
            if path.extension().is_some_and(|extension| extension == "yml") {
                *text += &fs::read_to_string(path)?;
            }
        }
    }
    Ok(())
}

fn difference(path: &str, ours: &Json, theirs: &Json, random: &[String]) -> Option<String> {
    match (ours, theirs) {
        _ if ours == theirs => return None,
        (Json::Object(left), Json::Object(right)) => {
            let keys = left.keys().chain(right.keys().filter(|key| !key.starts_with("_ansible_")));
            return keys.into_iter().find_map(|key| match (left.get(key), right.get(key)) {
                (Some(left), Some(right)) => difference(&format!("{path}.{key}"), left, right, random),
                (left, right) => {
                    Some(format!("{path}.{key} is {left:?} in the interpreter and {right:?} in Ansible"))
                }
            });
        }
        (Json::String(left), Json::String(_)) if random.contains(left) => return None,
        // The results of other hosts are passed as JSON text.
        (Json::String(left), Json::String(right)) => {
            if let (Ok(left @ Json::Object(_)), Ok(right)) =
                (serde_json::from_str(left), serde_json::from_str(right))
            {
                return difference(path, &left, &right, random);
            }
        }
        _ => {}
    }
    Some(format!("{path} is {ours} in the interpreter and {theirs} in Ansible"))
}
