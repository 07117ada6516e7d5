//! `qm` and `pct`: which guests run on this node, and taking them to another node, down and up again. Guests of high availability go
//! the same way: both programs pass it on to the HA manager, and end before anything has happened. So no exit status counts here;
//! what does is where a guest is afterwards, and whether it runs.

use std::time::Duration;

use host::{Cmd, Deadline, Node, Output, Progress};
use serde::{Deserialize, Serialize};

/// One container that starts or ends at this moment has `pct list` fail for all (`PVE/LXC/Command.pm`).
const UNSETTLED: Duration = Duration::from_secs(20);
const LOOK: Duration = Duration::from_secs(1);

/// The two kinds of guests.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A virtual machine.
    #[default]
    Qemu,
    /// A container.
    Lxc,
}

impl Kind {
    /// Of the word in `.vmlist`.
    pub fn of(word: &str) -> Self {
        if word == "lxc" { Self::Lxc } else { Self::Qemu }
    }

    /// The directory of its configurations.
    pub fn directory(self) -> &'static str {
        if self == Self::Lxc { "lxc" } else { "qemu-server" }
    }

    /// As high availability calls a guest.
    pub fn sid(self, vmid: u32) -> String {
        format!("{}:{vmid}", if self == Self::Lxc { "ct" } else { "vm" })
    }

    /// As a person calls it.
    pub fn word(self) -> &'static str {
        if self == Self::Lxc { "container" } else { "VM" }
    }

    /// The program that looks after such guests.
    pub fn program(self) -> &'static str {
        if self == Self::Lxc { "pct" } else { "qm" }
    }
}

/// Numbers of the guests of a kind that run on this node, or are frozen there.
pub fn running(node: &Node, kind: Kind, timeout: Duration) -> anyhow::Result<Vec<u32>> {
    let list = Cmd::new(kind.program(), ["list"], timeout);
    Deadline::after(node, UNSETTLED).wait(node, &format!("\"{} list\"", kind.program()), LOOK, || {
        let output = node.run(&list)?;
        Ok(match output.is_success() {
            true => Progress::Done(parse(kind, &output.stdout)),
            false => Progress::Pending(output.tail()),
        })
    })
}

/// Reads `qm list`, where a name may have a blank in it and the state is the fourth word from the end, and `pct list`, where it is the
/// second.
fn parse(kind: Kind, text: &str) -> Vec<u32> {
    let row = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let vmid = words.first()?.parse().ok()?;
        let at = if kind == Kind::Lxc { 1 } else { words.len().checked_sub(4)? };
        (*words.get(at)? != "stopped").then_some(vmid)
    };
    text.lines().filter_map(row).collect()
}

/// QEMU's machine that a virtual machine runs as, which need not be that of its configuration.
pub fn machine(node: &Node, vmid: u32, timeout: Duration) -> anyhow::Result<Option<String>> {
    let output = node.run_ok(&Cmd::new("qm", ["status", &vmid.to_string(), "--verbose"], timeout))?;
    let machine = output.stdout.lines().find_map(|line| line.strip_prefix("running-machine:"));
    Ok(machine.map(|machine| machine.trim().to_owned()))
}

/// Both programs hand SIGTERM to who migrates, which unlocks the guest and starts a container again (`PVE/AbstractMigrate.pm`). Killed, it
/// would leave the guest locked, and a container off.
const TIDYING: Duration = Duration::from_secs(120);

/// Takes a guest that runs to another node: a virtual machine runs on meanwhile, a container is started again there.
pub fn migrate(
    node: &Node,
    kind: Kind,
    vmid: u32,
    target: &str,
    with_local_disks: bool,
    timeout: Duration,
) -> anyhow::Result<Output> {
    let vmid = vmid.to_string();
    let mut args = vec!["migrate", &vmid, target];
    args.push(if kind == Kind::Lxc { "--restart" } else { "--online" });
    if with_local_disks && kind == Kind::Qemu {
        args.push("--with-local-disks");
    }
    Ok(node.run(&Cmd::new(kind.program(), args, timeout).grace(TIDYING))?)
}

/// Whether a guest runs on another member.
pub fn runs_on(node: &Node, name: &str, kind: Kind, vmid: u32) -> anyhow::Result<bool> {
    let output = there(node, name, kind, &["status", &vmid.to_string()], Duration::from_secs(60))?;
    anyhow::ensure!(output.is_success(), "{name} does not say whether it runs: {}", output.tail());
    Ok(output.stdout.contains("status: running"))
}

/// Brings a guest that is off from another member to this one.
pub fn fetch(
    node: &Node,
    name: &str,
    kind: Kind,
    vmid: u32,
    own: &str,
    timeout: Duration,
) -> anyhow::Result<Output> {
    there(node, name, kind, &["migrate", &vmid.to_string(), own], timeout)
}

/// Runs `qm` or `pct` on another member.
fn there(node: &Node, name: &str, kind: Kind, words: &[&str], timeout: Duration) -> anyhow::Result<Output> {
    super::member_ssh::run(node, name, &[&[kind.program()], words].concat(), timeout)
}

/// Asks a guest to shut down, and never takes its power away.
pub fn shut_down(node: &Node, kind: Kind, vmid: u32, patience: Duration) -> anyhow::Result<Output> {
    let (vmid, seconds) = (vmid.to_string(), patience.as_secs().max(1).to_string());
    let args = ["shutdown", &vmid, "--timeout", &seconds];
    Ok(node.run(&Cmd::new(kind.program(), args, patience + Duration::from_secs(10)))?)
}

/// Starts a guest.
pub fn start(node: &Node, kind: Kind, vmid: u32, timeout: Duration) -> anyhow::Result<Output> {
    Ok(node.run(&Cmd::new(kind.program(), ["start", &vmid.to_string()], timeout))?)
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};

    use super::*;

    #[test]
    fn a_container_that_starts_is_waited_for() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let mut is_first = true;
        fake.on(move |_, cmd| {
            let listed = std::mem::take(&mut is_first)
                .then(|| (255, String::new(), "short read on command socket (16 != 0)"));
            let (code, stdout, stderr) =
                listed.unwrap_or_else(|| (0, golden::stdout("61-ha/10-guests/pct-list"), ""));
            (cmd.line() == "pct list")
                .then(|| Ok(Output { code: Some(code), stdout, stderr: stderr.to_owned() }))
        });
        assert_eq!(running(&fake.node(), Kind::Lxc, Duration::from_secs(9)).unwrap(), [100]);
    }

    #[test]
    fn who_runs() {
        assert_eq!(parse(Kind::Lxc, &golden::stdout("61-ha/10-guests/pct-list")), [100]);
        let text = "      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID       \n       100 web                  running    \
                    2048              32.00 1234      \n       101 VM 101               stopped    512                0.00 0         \n       \
                    102 stopped              paused     512                0.00 77        \n       103 running              stopped    512                0.00 \
                    0         \n";
        assert_eq!(parse(Kind::Qemu, text), [100, 102]);
        assert!(parse(Kind::Qemu, "").is_empty());
    }
}
