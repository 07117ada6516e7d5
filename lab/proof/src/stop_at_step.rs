//! Pauses an operation at a given step. A watcher on the node stops the operation's process as soon as the journal
//! shows that step. The caller decides what happens to the operation next.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use lab_nodes::ready::HANG_TIMEOUT;

use crate::lab::{Lab, Node};
use crate::wait;

/// The systemd unit in which operations run.
pub const UNIT: &str = "sddc-pve-operation.service";
/// Script that prints "ready" and then waits until the journal of an operation of the given kind reaches a step,
/// specified by number (in a new operation) or by name prefix. After each update of its journal, an operation opens the
/// directory to sync it. fanotify holds that call until the script has read the journal, so the operation is always
/// paused before the step has done anything, however busy the host is.
const WATCHER_SCRIPT: &str = r#"
import ctypes, glob, json, os, select, signal, struct, sys, time
kind, target, deadline = sys.argv[1], sys.argv[2], time.monotonic() + float(sys.argv[3])
directory = "/var/lib/sddc-pve/operations"
os.umask(0o077)
os.makedirs(directory, exist_ok=True)
directory_fd = os.open(directory, os.O_RDONLY)
FAN_CLASS_CONTENT, FAN_MARK_ADD, FAN_OPEN_PERM, FAN_ONDIR, FAN_ALLOW = 4, 1, 0x10000, 0x40000000, 1
libc = ctypes.CDLL(None, use_errno=True)
events = libc.fanotify_init(FAN_CLASS_CONTENT, os.O_RDONLY)
if events < 0 or libc.fanotify_mark(events, FAN_MARK_ADD, ctypes.c_uint64(FAN_OPEN_PERM | FAN_ONDIR), directory_fd, None):
    sys.exit("cannot use fanotify: " + os.strerror(ctypes.get_errno()))

def journals():
    # Opening the directory again would wait for this script's own permission.
    return {f"{directory}/{name}" for name in os.listdir(directory_fd) if name.endswith(".json") and name[0] != "."}

# A named step is also searched for in an interrupted operation, because the next run may resume it.
seen = journals() if target.isdigit() else set()
print("ready", flush=True)

def reached(steps):
    if target.isdigit():
        return int(target) if len(steps) >= int(target) else None
    return next((number for number, step in enumerate(steps, 1) if step["name"].startswith(target)), None)

def pause_operation():
    found = False
    for process in glob.glob("/proc/[0-9]*/cmdline"):
        try:
            with open(process) as file:
                argv = file.read().split("\0")
        except OSError:
            continue
        if "__operation" in argv and argv[0].startswith("/usr/local/lib/sddc-pve/"):
            os.kill(int(process.split("/")[2]), signal.SIGSTOP)
            found = True
    return found

def check_journals():
    for path in journals() - seen:
        try:
            with open(path) as file:
                journal = json.load(file)
            if journal["kind"] != kind:
                continue
            step = reached(journal["steps"])
            if journal["state"] != "running":
                if target.isdigit():
                    print("ended", flush=True)
                    sys.exit()
                # The step may belong to the next operation.
                seen.add(path)
                continue
            if step is None or not pause_operation():
                continue
        except (OSError, ValueError):
            continue
        print("paused", journal["id"], journal["steps"][step - 1]["name"], flush=True)
        sys.exit()

while time.monotonic() < deadline:
    held = os.read(events, 4096) if select.select([events], [], [], 0.5)[0] else b""
    check_journals()
    for *_, fd, _ in struct.iter_unpack("IBBHQii", held):
        os.write(events, struct.pack("iI", fd, FAN_ALLOW))
        os.close(fd)
print("nothing", flush=True)
"#;

/// A running watcher that is waiting for the step.
pub struct Watcher {
    process: Child,
    output: BufReader<ChildStdout>,
    node: Node,
}

/// An operation that the watcher has paused.
#[derive(Debug, PartialEq, Eq)]
pub struct Paused {
    /// The operation ID.
    pub id: String,
    /// The name of the requested step.
    pub name: String,
}

/// The step at which to pause an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The step at this position in the next operation.
    Number(usize),
    /// The first step whose name has this prefix, in any operation that reaches it.
    Named(String),
}

impl From<usize> for Step {
    fn from(number: usize) -> Self {
        Self::Number(number)
    }
}

impl From<&str> for Step {
    fn from(name: &str) -> Self {
        Self::Named(name.to_owned())
    }
}

/// Starts a watcher for an operation of the given kind. Returns once the watcher is ready and cannot miss the step.
pub fn watch(node: Node, kind: &str, step: impl Into<Step>) -> Result<Watcher> {
    let step = match step.into() {
        Step::Number(number) => number.to_string(),
        Step::Named(name) => name,
    };
    let mut process = Command::new("docker")
        .args(["exec", &node.container(), "python3", "-c", WATCHER_SCRIPT, kind])
        .args([step, HANG_TIMEOUT.as_secs().to_string()])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start docker")?;
    let mut output = BufReader::new(process.stdout.take().context("the watcher has no standard output")?);
    let mut line = String::new();
    output.read_line(&mut line)?;
    if line.trim() != "ready" {
        bail!("the watcher on {node} failed to start: it printed {line:?}");
    }
    Ok(Watcher { process, output, node })
}

impl Watcher {
    /// Waits until the operation is paused and returns it. Returns `None` if the operation finished before reaching the
    /// step.
    pub fn await_paused(mut self) -> Result<Option<Paused>> {
        let mut text = String::new();
        self.output.read_to_string(&mut text)?;
        self.process.wait()?;
        parse(&text)
            .with_context(|| format!("the operation on {} neither reached the step nor finished", self.node))
    }

    /// Like [`Self::await_paused`], but also returns `None` once `may_reach_step` is false.
    pub fn await_paused_while(mut self, may_reach_step: impl Fn() -> bool) -> Result<Option<Paused>> {
        while self.process.try_wait()?.is_none() {
            if !may_reach_step() {
                return Ok(None);
            }
            thread::sleep(Duration::from_millis(20));
        }
        self.await_paused()
    }
}

impl Drop for Watcher {
    /// Kills the local process without waiting for the step. The watcher on the node exits when its own timeout
    /// expires.
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn parse(text: &str) -> Result<Option<Paused>> {
    let mut fields = text.trim().splitn(3, ' ');
    match (fields.next(), fields.next(), fields.next()) {
        (Some("ended"), None, _) => Ok(None),
        (Some("paused"), Some(id), Some(name)) => {
            Ok(Some(Paused { id: id.to_owned(), name: name.to_owned() }))
        }
        _ => bail!("unexpected output from the watcher: {text:?}"),
    }
}

/// Resumes the paused operation.
pub fn resume(lab: &Lab<'_>, node: Node) -> Result<()> {
    lab.exec_checked(node, &["systemctl", "kill", "--signal=CONT", UNIT]).map(drop)
}

/// Kills the operation and all processes that it started.
pub fn kill(lab: &Lab<'_>, node: Node) -> Result<()> {
    lab.exec_checked(node, &["systemctl", "kill", "--signal=KILL", UNIT]).map(drop)
}

/// Kills the operation as soon as its journal contains `step`, without pausing it first, so that the step's tool is
/// already running.
pub fn kill_at(lab: &Lab<'_>, node: Node, step: &str) -> Result<()> {
    let has_step = format!(
        "grep -ls running /var/lib/sddc-pve/operations/*.json | xargs -r grep -l '{step}' | grep -q ."
    );
    wait::run_when(lab, node, &has_step, &format!("systemctl kill --signal=KILL {UNIT}"))
}

/// Waits until no operation is running on the node. Every operation has its own deadline, so it finishes eventually.
pub fn await_finished(lab: &Lab<'_>, node: Node) -> Result<()> {
    wait::on(lab, node, &format!("! systemctl is-active {UNIT}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watcher_output_is_parsed() {
        assert_eq!(parse("ended\n").unwrap(), None);
        let paused = parse("paused 17-join-3 wait for quorum\n").unwrap().unwrap();
        assert_eq!((paused.id.as_str(), paused.name.as_str()), ("17-join-3", "wait for quorum"));
        for text in ["", "nothing\n", "paused 17-join-3\n"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
