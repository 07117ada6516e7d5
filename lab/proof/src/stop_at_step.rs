//! Stops an operation at a step: a watcher on the node stops its process the moment that its journal shows the
//! wanted step. What is done to it then is the caller's.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context, Result, bail};
use lab_nodes::ready::HANG_TIMEOUT;

use crate::lab::{Lab, Node};
use crate::wait;

/// The unit of the operation.
pub const UNIT: &str = "sddc-pve-operation.service";
/// Says "ready", then waits for the journal of a new operation of the kind to come to so many steps, or to one whose name begins so.
/// Woken by the kernel for each new state of a journal, and ahead of whom it watches: a step may be over in milliseconds.
const WATCHER: &str = r#"
import ctypes, glob, json, os, select, signal, sys, time
kind, wanted, limit = sys.argv[1], sys.argv[2], time.monotonic() + float(sys.argv[3])
folder = "/var/lib/sddc-pve/operations"
os.umask(0o077)
os.makedirs(folder, exist_ok=True)
try:
    os.nice(-10)
except OSError:
    pass
libc = ctypes.CDLL(None)
events = libc.inotify_init1(0o4000)
libc.inotify_add_watch(events, folder.encode(), 0x80)
# A step is looked for in an operation that was cut off, too: the next run may go on with it.
seen = set(glob.glob(folder + "/*.json")) if wanted.isdigit() else set()
print("ready", flush=True)

def reached(steps):
    if wanted.isdigit():
        return int(wanted) if len(steps) >= int(wanted) else None
    return next((number for number, step in enumerate(steps, 1) if step["name"].startswith(wanted)), None)

def stopped():
    found = False
    for process in glob.glob("/proc/[0-9]*/cmdline"):
        try:
            with open(process) as file:
                words = file.read().split("\0")
        except OSError:
            continue
        if "__operation" in words and words[0].startswith("/usr/local/lib/sddc-pve/"):
            os.kill(int(process.split("/")[2]), signal.SIGSTOP)
            found = True
    return found

while time.monotonic() < limit:
    select.select([events], [], [], 0.5)
    try:
        os.read(events, 65536)
    except BlockingIOError:
        pass
    for path in set(glob.glob(folder + "/*.json")) - seen:
        try:
            with open(path) as file:
                journal = json.load(file)
            if journal["kind"] != kind:
                continue
            step = reached(journal["steps"])
            if journal["state"] != "running":
                if wanted.isdigit():
                    print("ended", flush=True)
                    sys.exit()
                # The step may be one of the next operation.
                seen.add(path)
                continue
            if step is None or not stopped():
                continue
            with open(path) as file:
                journal = json.load(file)
        except (OSError, ValueError):
            continue
        late = len(journal["steps"]) - step
        print("struck", journal["id"], late, journal["steps"][step - 1]["name"], flush=True)
        sys.exit()
print("nothing", flush=True)
"#;

/// A watcher that lies in wait.
pub struct Ahead {
    watcher: Child,
    output: BufReader<ChildStdout>,
    node: Node,
}

/// An operation that stands still.
#[derive(Debug, PartialEq, Eq)]
pub struct Struck {
    /// Its id.
    pub id: String,
    /// How many steps it was ahead of the watcher.
    pub late: usize,
    /// Name of the wanted step.
    pub name: String,
}

/// Which step of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// By its place in the next operation.
    Number(usize),
    /// By how its name begins, in whichever operation comes to it.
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

/// Lies in wait for an operation of a kind; returns when nothing can be missed any more.
pub fn ahead(node: Node, kind: &str, step: impl Into<Step>) -> Result<Ahead> {
    let step = match step.into() {
        Step::Number(number) => number.to_string(),
        Step::Named(name) => name,
    };
    let mut watcher = Command::new("docker")
        .args(["exec", &node.container(), "python3", "-c", WATCHER, kind])
        .args([step, HANG_TIMEOUT.as_secs().to_string()])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .context("can't start docker")?;
    let mut output = BufReader::new(watcher.stdout.take().context("the watcher has no output")?);
    let mut line = String::new();
    output.read_line(&mut line)?;
    if line.trim() != "ready" {
        bail!("no watcher on {node}: it said {line:?}");
    }
    Ok(Ahead { watcher, output, node })
}

impl Ahead {
    /// The operation that was struck, nothing when it ended before it came to the step.
    pub fn struck(mut self) -> Result<Option<Struck>> {
        let mut text = String::new();
        self.output.read_to_string(&mut text)?;
        self.watcher.wait()?;
        parse(&text).with_context(|| format!("{} came to no such step, and to no end", self.node))
    }
}

impl Drop for Ahead {
    /// Who gives up waits for nobody: the watcher on the node ends by its own limit.
    fn drop(&mut self) {
        let _ = self.watcher.kill();
        let _ = self.watcher.wait();
    }
}

fn parse(text: &str) -> Result<Option<Struck>> {
    let mut words = text.trim().splitn(4, ' ');
    match (words.next(), words.next(), words.next(), words.next()) {
        (Some("ended"), None, ..) => Ok(None),
        (Some("struck"), Some(id), Some(late), Some(name)) => {
            Ok(Some(Struck { id: id.to_owned(), late: late.parse()?, name: name.to_owned() }))
        }
        _ => bail!("the watcher said {text:?}"),
    }
}

/// Lets it go on.
pub fn go_on(lab: &Lab<'_>, node: Node) -> Result<()> {
    lab.exec_checked(node, &["systemctl", "kill", "--signal=CONT", UNIT]).map(drop)
}

/// Kills it, with all that it started.
pub fn kill(lab: &Lab<'_>, node: Node) -> Result<()> {
    lab.exec_checked(node, &["systemctl", "kill", "--signal=KILL", UNIT]).map(drop)
}

/// Kills it as soon as its journal has a step, without stopping it first: the tool of that step is at work by then.
pub fn kill_at(lab: &Lab<'_>, node: Node, step: &str) -> Result<()> {
    let is_there = format!(
        "grep -ls running /var/lib/sddc-pve/operations/*.json | xargs -r grep -l '{step}' | grep -q ."
    );
    wait::catch(lab, node, &is_there, &format!("systemctl kill --signal=KILL {UNIT}"))
}

/// Until no operation runs on a node: each has a deadline of its own.
pub fn await_ended(lab: &Lab<'_>, node: Node) -> Result<()> {
    wait::on(lab, node, &format!("! systemctl is-active {UNIT}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_watcher_says_is_read() {
        assert_eq!(parse("ended\n").unwrap(), None);
        let struck = parse("struck 17-join-3 0 wait for quorum\n").unwrap().unwrap();
        assert_eq!((struck.late, struck.name.as_str()), (0, "wait for quorum"));
        for text in ["", "nothing\n", "struck 17-join-3 0\n"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
