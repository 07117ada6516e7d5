//! Where an operation runs: a transient systemd unit that executes a lasting copy of this program, or this
//! process where the host can start nothing apart. Secrets reach the unit in a file that only root reads and
//! that the unit removes before it begins.

use std::time::Duration;

use anyhow::{Context, ensure};
use host::paths::RUNTIME_DIR;
use host::{Cmd, Deadline, FileMode, Node, Progress, RunError};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{Journal, Kind, Operation, Run, UNDO_TIME};
use crate::audit::Origin;

/// Name of the unit: one operation at a time.
pub const NAME: &str = "sddc-pve-operation.service";
/// The program's word for running an operation, followed by its id.
pub const COMMAND: &str = "__operation";
/// The same in every release: units, keys and sudo rules name it, and so run the newest program.
const PROGRAM_DIR: &str = "/usr/local/lib/sddc-pve/0.1.0";
/// The program for hosts that install others.
pub const INSTALLER: &str = "pve-provision";

/// The unit's request.
#[derive(Deserialize, Serialize)]
struct Assignment<T> {
    /// What to do; nothing: undo what the journal says.
    work: Option<T>,
    origin: Origin,
    timeout: u64,
}

/// Begins the operation of a journal; returns when its process has begun, or, in this process, has ended.
pub(super) fn start<T: Operation>(
    node: &Node,
    journal: &Journal,
    work: T,
    origin: &Origin,
    timeout: Duration,
) -> anyhow::Result<()> {
    let waiting = if T::MAY_WAIT { super::run::LONGEST_WAIT } else { Duration::ZERO };
    match node.own_program() {
        Some(_) => assign(node, journal, Some(work), origin, timeout, waiting),
        None => Run::new(node, journal.clone(), timeout).execute(work, origin),
    }
}

/// The same to finish or undo what a journal says.
pub(super) fn start_recovery(
    node: &Node,
    journal: &Journal,
    origin: &Origin,
    timeout: Duration,
) -> anyhow::Result<()> {
    match node.own_program() {
        Some(_) => assign(node, journal, None::<()>, origin, timeout, Duration::ZERO),
        None => (Kind::named(&journal.kind).recover)(Run::new(node, journal.clone(), timeout), origin),
    }
}

fn assign(
    node: &Node,
    journal: &Journal,
    work: Option<impl Serialize>,
    origin: &Origin,
    timeout: Duration,
    waiting: Duration,
) -> anyhow::Result<()> {
    let program = install(node)?;
    let assignment = Assignment { work, origin: origin.clone(), timeout: timeout.as_secs() };
    let text = Zeroizing::new(serde_json::to_vec(&assignment).context("an operation can't be saved")?);
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(&assignment_path(&journal.id), &text, FileMode::Private)?;
    let is_long = Kind::named(&journal.kind).goes_on_after_a_crash;
    let waiting = if is_long { super::run::LONGEST_WORK } else { waiting };
    let limit = (waiting + timeout + UNDO_TIME + Duration::from_secs(30)).as_secs();
    let args = [
        format!("--unit={NAME}"),
        format!("--description=sddc.pve: {}", journal.title()),
        "--collect".to_owned(),
        "--quiet".to_owned(),
        "--service-type=exec".to_owned(),
        // A backstop only: the operation keeps its own deadline.
        format!("--property=RuntimeMaxSec={limit}"),
        // Told to end, it lets what it has started come to its end, and undoes what it has done.
        "--property=KillMode=mixed".to_owned(),
        format!("--property=TimeoutStopSec={}", UNDO_TIME.as_secs() + 30),
        // As in a shell, for Proxmox VE's tools. Our own files name their modes.
        "--property=UMask=0022".to_owned(),
        "--".to_owned(),
        program,
        COMMAND.to_owned(),
        journal.id.clone(),
    ];
    // One that has closed its journal may take a moment to end.
    let started = until_gone(node, NAME, Deadline::after(node, Duration::from_secs(30)))
        .and_then(|()| node.run_ok(&Cmd::new("systemd-run", args, Duration::from_secs(30))));
    if let Err(error) = started {
        node.remove(&assignment_path(&journal.id))?;
        close_if_not_begun(node, journal.clone(), &error)?;
        return Err(error.context("cannot start the operation as a transient systemd unit"));
    }
    Ok(())
}

/// Where nothing was begun nothing is left to be undone; one that was cut off is the next run's to settle still.
fn close_if_not_begun(node: &Node, mut journal: Journal, error: &anyhow::Error) -> anyhow::Result<()> {
    if journal.steps.is_empty() && journal.marks.is_empty() {
        journal.state = super::State::Failed;
        journal.error = Some(format!("{error:#}"));
        journal.save(node)?;
    }
    Ok(())
}

/// Waits until systemd has cleared a transient unit away: it takes no second one of the name.
pub fn until_gone(node: &Node, name: &str, deadline: Deadline) -> anyhow::Result<()> {
    let path = transient(name);
    deadline.wait(node, "the unit before this one to end", Duration::from_millis(5), || {
        Ok(match node.exists(&path) {
            true => Progress::Pending(format!("systemd still has {name}")),
            false => Progress::Done(()),
        })
    })
}

/// The entry of the lasting copy: runs the operation of an id to its end. Success means that the journal was
/// closed, whatever it says.
pub fn run_unit(node: &Node, id: &str) -> anyhow::Result<()> {
    let journal = Journal::load(node, id)?.with_context(|| format!("operation {id:?} has no journal"))?;
    (Kind::named(&journal.kind).run_assigned)(node, journal)
}

pub(super) fn run_assigned<T: Operation>(node: &Node, journal: Journal) -> anyhow::Result<()> {
    match read_assignment::<T>(node, &journal.id) {
        Ok(Assignment { work, origin, timeout }) => {
            let run = Run::new(node, journal, Duration::from_secs(timeout));
            match work {
                Some(work) => run.execute(work, &origin),
                None => run.recover::<T>(&origin),
            }
        }
        Err(error) => {
            close_if_not_begun(node, journal, &error)?;
            Err(error)
        }
    }
}

/// Reads the unit's request, once: the file is gone before the work begins.
fn read_assignment<T: Operation>(node: &Node, id: &str) -> anyhow::Result<Assignment<T>> {
    let path = assignment_path(id);
    let text = node.read_bytes(&path)?.map(Zeroizing::new);
    node.remove(&path)?;
    let text = text.with_context(|| format!("no operation {id:?} waits in {RUNTIME_DIR:?}"))?;
    let text = std::str::from_utf8(&text).with_context(|| format!("operation {id:?} is not text"))?;
    serde_json::from_str(text).map_err(|error| {
        let kind = error.classify();
        anyhow::anyhow!("operation {id:?} has a format that this program does not know ({kind:?} error)")
    })
}

/// Whether the unit exists and has not ended.
pub(super) fn is_alive(node: &Node) -> anyhow::Result<bool> {
    if node.own_program().is_none() {
        return Ok(false);
    }
    let output = node.run(&Cmd::new("systemctl", ["is-active", NAME], Duration::from_secs(10)))?;
    Ok(match output.stdout.trim() {
        // systemd is starting anew, as after each update of itself or of libc. Its file of the unit stays meanwhile.
        "" => node.exists(&transient(NAME)),
        state => matches!(state, "active" | "activating" | "deactivating" | "reloading"),
    })
}

/// systemd's file of a transient unit, which goes with the unit.
fn transient(name: &str) -> String {
    format!("/run/systemd/transient/{name}")
}

/// Whether the unit has ended, as far as systemd reports: on a node that is short of processor time it may not answer for a while, which
/// says nothing of the unit.
pub(super) fn is_known_to_be_gone(node: &Node) -> anyhow::Result<bool> {
    match is_alive(node) {
        Ok(is_alive) => Ok(!is_alive),
        Err(error) if matches!(error.downcast_ref(), Some(RunError::TimedOut { .. })) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Where this program stays.
pub fn program() -> String {
    format!("{PROGRAM_DIR}/pve")
}

/// Puts this program where it stays, for what must run it later; returns its path.
pub fn install(node: &Node) -> anyhow::Result<String> {
    install_as(node, "pve")
}

/// The same for a program that has another name there.
pub fn install_as(node: &Node, name: &str) -> anyhow::Result<String> {
    let path = format!("{PROGRAM_DIR}/{name}");
    if let Some(source) = node.own_program() {
        let bytes = std::fs::read(&source).with_context(|| format!("cannot read own program {source:?}"))?;
        ensure!(bytes.starts_with(b"\x7fELF"), "own program {source:?} is not a program");
        node.create_public_dir(PROGRAM_DIR)?;
        if path == program() {
            keep_installer(node)?;
        }
        // A running older copy keeps its own file.
        node.write(&path, &bytes, FileMode::Program)?;
    }
    Ok(path)
}

/// The program that answers installers, where it stays.
pub fn installer() -> String {
    format!("{PROGRAM_DIR}/{INSTALLER}")
}

/// In b4dcb61 the program of the nodes answered installers, too, and a unit of that time still starts it.
fn keep_installer(node: &Node) -> anyhow::Result<()> {
    let unit = node.read("/etc/systemd/system/sddc-pve-provision.service")?.unwrap_or_default();
    if unit.contains(&format!("{} __provision", program()))
        && !node.exists(&installer())
        && let Some(bytes) = node.read_bytes(&program())?
    {
        node.write(&installer(), &bytes, FileMode::Program)?;
    }
    Ok(())
}

fn assignment_path(id: &str) -> String {
    format!("{RUNTIME_DIR}/{id}.assignment")
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use host::Output;

    use super::*;

    /// `qm` and `pct` write the node's list of tasks anew, which pveproxy reads as www-data.
    #[test]
    fn what_proxmox_ves_tools_write_in_the_unit_can_be_read_by_others() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.on(|_, cmd| {
            (cmd.program == "systemd-run").then(|| Ok(Output { code: Some(0), ..Output::default() }))
        });
        let (node, journal) = (fake.node(), Journal { id: "1-maintenance".into(), ..Journal::default() });
        assign(&node, &journal, None::<()>, &Origin::of(&node), Duration::ZERO, Duration::ZERO).unwrap();
        let calls = fake.calls();
        assert!(calls.iter().any(|line| line.contains(" --property=UMask=0022 ")), "{calls:?}");
    }
}
