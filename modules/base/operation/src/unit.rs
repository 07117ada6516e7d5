//! Runs an operation in a transient systemd unit that executes an installed copy of this program, or in this process if
//! the host cannot start detached processes. Secrets are passed to the unit in a file that only root can read, and that
//! the unit deletes before it starts the operation.

use std::time::Duration;

use anyhow::{Context, ensure};
use host::paths::RUNTIME_DIR;
use host::{Cmd, Deadline, FileMode, Node, Progress, RunError};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{Journal, Kind, Operation, ROLLBACK_TIMEOUT, Run};
use crate::audit::Origin;

/// The name of the unit. It is fixed, so only one operation can run at a time.
pub const NAME: &str = "sddc-pve-operation.service";
/// The subcommand that runs an operation. It is followed by the operation ID.
pub const COMMAND: &str = "__operation";
/// The installation directory. It is the same in every release, so the units, keys and sudo rules that refer to it
/// always run the newest binary.
const PROGRAM_DIR: &str = "/usr/local/lib/sddc-pve/0.1.0";
/// The name of the binary that runs on a provisioning host and serves the Proxmox VE installer.
pub const INSTALLER: &str = "pve-provision";

/// The request that is passed to the unit.
#[derive(Deserialize, Serialize)]
struct UnitRequest<T> {
    /// The operation to run, or `None` to recover the operation in the journal.
    work: Option<T>,
    origin: Origin,
    timeout: u64,
}

/// Starts the operation that a journal describes. Returns once the unit has started or, if the operation runs in this
/// process, once it has finished.
pub(super) fn start<T: Operation>(
    node: &Node,
    journal: &Journal,
    operation: T,
    origin: &Origin,
    timeout: Duration,
) -> anyhow::Result<()> {
    let extra_time = if T::MAY_WAIT { super::run::MAX_WAIT } else { Duration::ZERO };
    match node.current_exe() {
        Some(_) => start_unit(node, journal, Some(operation), origin, timeout, extra_time),
        None => Run::new(node, journal.clone(), timeout).execute(operation, origin),
    }
}

/// Like [`start`], but finishes or rolls back an interrupted operation.
pub(super) fn start_recovery(
    node: &Node,
    journal: &Journal,
    origin: &Origin,
    timeout: Duration,
) -> anyhow::Result<()> {
    match node.current_exe() {
        Some(_) => start_unit(node, journal, None::<()>, origin, timeout, Duration::ZERO),
        None => (Kind::by_name(&journal.kind).recover)(Run::new(node, journal.clone(), timeout), origin),
    }
}

fn start_unit(
    node: &Node,
    journal: &Journal,
    operation: Option<impl Serialize>,
    origin: &Origin,
    timeout: Duration,
    extra_time: Duration,
) -> anyhow::Result<()> {
    let program = install(node)?;
    let request = UnitRequest { work: operation, origin: origin.clone(), timeout: timeout.as_secs() };
    let text = Zeroizing::new(serde_json::to_vec(&request).context("cannot serialise the operation")?);
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(&request_path(&journal.id), &text, FileMode::Private)?;
    let is_resumable = Kind::by_name(&journal.kind).resumes_after_crash;
    let extra_time = if is_resumable { super::run::MAX_WORK_DURATION } else { extra_time };
    let max_runtime_secs = (extra_time + timeout + ROLLBACK_TIMEOUT + Duration::from_secs(30)).as_secs();
    let args = [
        format!("--unit={NAME}"),
        format!("--description=sddc.pve: {}", journal.title()),
        "--collect".to_owned(),
        "--quiet".to_owned(),
        "--service-type=exec".to_owned(),
        // This is only a safety net, since the operation enforces its own deadline.
        format!("--property=RuntimeMaxSec={max_runtime_secs}"),
        // Send SIGTERM only to the main process, which lets its children finish and then rolls back.
        "--property=KillMode=mixed".to_owned(),
        format!("--property=TimeoutStopSec={}", ROLLBACK_TIMEOUT.as_secs() + 30),
        // Give Proxmox VE's tools the same umask as in a shell. Our own files have explicit modes.
        "--property=UMask=0022".to_owned(),
        "--".to_owned(),
        program,
        COMMAND.to_owned(),
        journal.id.clone(),
    ];
    // The previous unit may take a moment to exit after closing its journal.
    let started = wait_until_unloaded(node, NAME, Deadline::after(node, Duration::from_secs(30)))
        .and_then(|()| node.run_ok(&Cmd::new("systemd-run", args, Duration::from_secs(30))));
    if let Err(error) = started {
        node.remove(&request_path(&journal.id))?;
        close_if_not_started(node, journal.clone(), &error)?;
        return Err(error.context("cannot start the operation as a transient systemd unit"));
    }
    Ok(())
}

/// Marks an operation as failed if it never started, since there is nothing to roll back. An interrupted operation is
/// left for the next run to recover.
fn close_if_not_started(node: &Node, mut journal: Journal, error: &anyhow::Error) -> anyhow::Result<()> {
    if journal.steps.is_empty() && journal.marks.is_empty() {
        journal.state = super::State::Failed;
        journal.error = Some(format!("{error:#}"));
        journal.save(node)?;
    }
    Ok(())
}

/// Waits until systemd has unloaded a transient unit, because it refuses a second unit with the same name.
pub fn wait_until_unloaded(node: &Node, name: &str, deadline: Deadline) -> anyhow::Result<()> {
    let path = transient_unit_path(name);
    deadline.wait(node, "the previous unit to exit", Duration::from_millis(5), || {
        Ok(if node.exists(&path) {
            Progress::Pending(format!("{name} is still loaded in systemd"))
        } else {
            Progress::Done(())
        })
    })
}

/// The entry point of the installed binary, which runs the operation with the given ID to completion. `Ok` means that
/// the journal was closed, even if the operation failed.
pub fn run_unit(node: &Node, id: &str) -> anyhow::Result<()> {
    let journal = Journal::load(node, id)?.with_context(|| format!("operation {id:?} has no journal"))?;
    (Kind::by_name(&journal.kind).run_request)(node, journal)
}

pub(super) fn run_request<T: Operation>(node: &Node, journal: Journal) -> anyhow::Result<()> {
    match read_request::<T>(node, &journal.id) {
        Ok(UnitRequest { work: operation, origin, timeout }) => {
            let run = Run::new(node, journal, Duration::from_secs(timeout));
            match operation {
                Some(operation) => run.execute(operation, &origin),
                None => run.recover::<T>(&origin),
            }
        }
        Err(error) => {
            close_if_not_started(node, journal, &error)?;
            Err(error)
        }
    }
}

/// Reads the unit's request and deletes its file before the work starts.
fn read_request<T: Operation>(node: &Node, id: &str) -> anyhow::Result<UnitRequest<T>> {
    let path = request_path(id);
    let text = node.read_bytes(&path)?.map(Zeroizing::new);
    // A caller that was killed while it wrote the request has left a temporary file, which may contain a password.
    node.remove_with_temp_files(&path)?;
    let text =
        text.with_context(|| format!("there is no request for operation {id:?} in {RUNTIME_DIR:?}"))?;
    let text = std::str::from_utf8(&text)
        .with_context(|| format!("the request for operation {id:?} is not valid UTF-8"))?;
    serde_json::from_str(text).map_err(|error| {
        let kind = error.classify();
        anyhow::anyhow!("operation {id:?} has a format that this program does not support ({kind:?} error)")
    })
}

/// Whether the unit exists and has not exited.
pub(super) fn is_alive(node: &Node) -> anyhow::Result<bool> {
    if node.current_exe().is_none() {
        return Ok(false);
    }
    let output = node.run(&Cmd::new("systemctl", ["is-active", NAME], Duration::from_secs(10)))?;
    Ok(match output.stdout.trim() {
        // systemd is re-executing, as it does after every update of systemd or libc. The unit file remains during that
        // time.
        "" => node.exists(&transient_unit_path(NAME)),
        state => matches!(state, "active" | "activating" | "deactivating" | "reloading"),
    })
}

/// Returns the path of a transient unit's file, which systemd removes together with the unit.
fn transient_unit_path(name: &str) -> String {
    format!("/run/systemd/transient/{name}")
}

/// Whether systemd confirms that the unit has exited. On a node that is short of CPU time, systemd may not respond for
/// a while, which says nothing about the unit.
pub(super) fn is_confirmed_stopped(node: &Node) -> anyhow::Result<bool> {
    match is_alive(node) {
        Ok(is_alive) => Ok(!is_alive),
        Err(error) if matches!(error.downcast_ref(), Some(RunError::TimedOut { .. })) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Returns the path at which the `pve` binary is installed.
pub fn program_path() -> String {
    format!("{PROGRAM_DIR}/pve")
}

/// Installs the running binary so that it can be run later, and returns its path.
pub fn install(node: &Node) -> anyhow::Result<String> {
    install_as(node, "pve")
}

/// Returns whether the installed binary is the running one. Its path is the same in every release.
pub fn is_installed(node: &Node) -> anyhow::Result<bool> {
    let Some(source) = node.current_exe() else { return Ok(true) };
    let read = |path: &str| node.files().read(path).with_context(|| format!("cannot read {path:?}"));
    Ok(node.exists(&program_path()) && read(&program_path())? == read(&source)?)
}

/// Like [`install`], but with the given file name.
pub fn install_as(node: &Node, name: &str) -> anyhow::Result<String> {
    let path = format!("{PROGRAM_DIR}/{name}");
    if let Some(source) = node.current_exe() {
        let bytes = node
            .files()
            .read(&source)
            .with_context(|| format!("cannot read the running executable {source:?}"))?;
        ensure!(bytes.starts_with(b"\x7fELF"), "the running executable {source:?} is not an ELF binary");
        node.create_public_dir(PROGRAM_DIR)?;
        if path == program_path() {
            preserve_legacy_installer(node)?;
        }
        // The file is replaced atomically, so an older copy that is still running is not affected.
        node.write(&path, &bytes, FileMode::Executable)?;
    }
    Ok(path)
}

/// Returns the path at which the binary that serves the Proxmox VE installer is installed.
pub fn installer_path() -> String {
    format!("{PROGRAM_DIR}/{INSTALLER}")
}

/// Preserves the installed `pve` binary as `pve-provision` if a unit from commit b4dcb61 still uses it. In that
/// version, `pve` also served installers.
fn preserve_legacy_installer(node: &Node) -> anyhow::Result<()> {
    let unit = node.read("/etc/systemd/system/sddc-pve-provision.service")?.unwrap_or_default();
    if unit.contains(&format!("{} __provision", program_path()))
        && !node.exists(&installer_path())
        && let Some(bytes) = node.read_bytes(&program_path())?
    {
        node.write(&installer_path(), &bytes, FileMode::Executable)?;
    }
    Ok(())
}

fn request_path(id: &str) -> String {
    format!("{RUNTIME_DIR}/{id}.assignment")
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use host::Output;

    use super::*;

    /// `qm` and `pct` rewrite the node's task list, which pveproxy reads as www-data.
    #[test]
    fn files_written_by_proxmox_ve_tools_in_the_unit_are_world_readable() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.on(|_, cmd| {
            (cmd.program == "systemd-run").then(|| Ok(Output { code: Some(0), ..Output::default() }))
        });
        let (node, journal) = (fake.node(), Journal { id: "1-maintenance".into(), ..Journal::default() });
        start_unit(&node, &journal, None::<()>, &Origin::detect(&node), Duration::ZERO, Duration::ZERO)
            .unwrap();
        let calls = fake.calls();
        assert!(calls.iter().any(|line| line.contains(" --property=UMask=0022 ")), "{calls:?}");
    }
}
