//! `qm` and `pct`: which guests run on this node, and taking them to another node, down and up again. Guests of high availability go
//! the same way: both programs pass it on to the HA manager, and end before anything has happened. So no exit status counts here;
//! what does is where a guest is afterwards, and whether it runs.

use std::time::Duration;

use anyhow::Context;
use formats::guest_config::{self, GuestConfig};
use formats::section_config::{decode, encode};
use host::{Cmd, Deadline, FileMode, Node, Output, Progress};
use serde::{Deserialize, Serialize};

/// One container that starts or ends at this moment has `pct list` fail for all (`PVE/LXC/Command.pm`).
const UNSETTLED: Duration = Duration::from_secs(20);
/// QEMU's states in which a virtual machine does not hear its power button.
const PAUSED: [&str; 3] = ["paused", "suspended", "prelaunch"];
/// What takes the firewall's open connections along (PVE/API2/NodeCapabilities/Qemu/Migration.pm).
const CONNTRACK: &str = "/usr/libexec/qemu-server/dbus-vmstate";
/// For a word from another member.
const ASK: Duration = Duration::from_secs(60);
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

/// The configuration of a guest of a node.
pub fn config(node: &Node, of: &str, kind: Kind, vmid: u32) -> anyhow::Result<GuestConfig> {
    let bytes = node.pmxcfs().read_bytes(&format!("/etc/pve/nodes/{of}/{}/{vmid}.conf", kind.directory()))?;
    Ok(guest_config::parse(&String::from_utf8_lossy(&bytes.unwrap_or_default())))
}

/// Sets `onboot: 0` for a guest of this node that would start at boot. The file is edited under Proxmox VE's lock for it, because
/// `pct set` refuses a container whose configuration has a `lock` line.
pub fn disable_on_boot(node: &Node, kind: Kind, vmid: u32) -> anyhow::Result<()> {
    let own = super::names::own_name(node)?;
    if !config(node, &own, kind, vmid)?.starts_on_boot {
        return Ok(());
    }
    // `config_file_lock` in PVE/QemuConfig.pm and PVE/LXC/Config.pm.
    let directory = format!("/run/lock/{}", kind.directory());
    let lock = match kind {
        Kind::Qemu => format!("{directory}/lock-{vmid}.conf"),
        Kind::Lxc => format!("{directory}/pve-config-{vmid}.lock"),
    };
    node.create_public_dir(&directory)?;
    let _lock = node.lock(&lock, Deadline::after(node, ASK))?;
    let path = format!("/etc/pve/nodes/{own}/{}/{vmid}.conf", kind.directory());
    let text = decode(&node.pmxcfs().read_bytes(&path)?.with_context(|| format!("{path} has disappeared"))?);
    let (current, snapshots) = text.split_at(text.find("\n[").map_or(text.len(), |end| end + 1));
    let lines = current.lines().map(|line| if line.starts_with("onboot:") { "onboot: 0" } else { line });
    let text = lines.flat_map(|line| [line, "\n"]).collect::<String>() + snapshots;
    node.write(&path, &encode(&text), FileMode::Private).map(drop)
}

/// Virtual machines of this node that have their memory, and whose processors stand still. Only with `--full` is QEMU asked.
pub fn paused(node: &Node, timeout: Duration) -> anyhow::Result<Vec<u32>> {
    let list = node.run_ok(&Cmd::new("qm", ["list", "--full"], timeout))?.stdout;
    Ok(states(Kind::Qemu, &list).filter(|(_, state)| PAUSED.contains(state)).map(|(vmid, _)| vmid).collect())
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
fn states(kind: Kind, text: &str) -> impl Iterator<Item = (u32, &str)> {
    text.lines().filter_map(move |line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let vmid = words.first()?.parse().ok()?;
        let at = if kind == Kind::Lxc { 1 } else { words.len().checked_sub(4)? };
        Some((vmid, *words.get(at)?))
    })
}

fn parse(kind: Kind, text: &str) -> Vec<u32> {
    states(kind, text).filter(|(_, state)| *state != "stopped").map(|(vmid, _)| vmid).collect()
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

/// How a virtual machine migrates.
#[derive(Clone, Copy, Debug, Default)]
pub struct With {
    /// Disks on local storages are copied.
    pub local_disks: bool,
    /// The firewall of the target learns its open connections.
    pub connections: bool,
}

/// Whether this node can hand open connections to another member.
pub fn hands_connections_to(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(node.exists(CONNTRACK)
        && super::member_ssh::run(node, name, &["test", "-f", CONNTRACK], ASK)?.is_success())
}

/// Takes a guest that runs to another node: a virtual machine runs on meanwhile, a container is started again there. It is given up only
/// after a silence of this length.
pub fn migrate(
    node: &Node,
    kind: Kind,
    vmid: u32,
    target: &str,
    with: With,
    silence: Duration,
) -> anyhow::Result<Output> {
    let vmid = vmid.to_string();
    let mut args = vec!["migrate", &vmid, target];
    if kind == Kind::Lxc {
        args.push("--restart");
    } else {
        args.push("--online");
        args.extend(with.local_disks.then_some("--with-local-disks"));
        args.extend(with.connections.then_some("--with-conntrack-state"));
    }
    Ok(node.run(&Cmd::new(kind.program(), args, silence).with_idle_timeout().grace(TIDYING))?)
}

/// The state of a guest on another member: `stopped`, `running`, or another of QEMU's.
pub fn state_on(node: &Node, name: &str, kind: Kind, vmid: u32) -> anyhow::Result<String> {
    let output = there(node, name, kind, &["status", &vmid.to_string()], ASK)?;
    let state = output.stdout.lines().find_map(|line| line.strip_prefix("status: "));
    let state = state.with_context(|| format!("{name} does not say whether it runs: {}", output.tail()))?;
    Ok(state.trim().to_owned())
}

/// Lets a paused virtual machine of another member go on.
pub fn resume_on(node: &Node, name: &str, vmid: u32) -> anyhow::Result<Output> {
    there(node, name, Kind::Qemu, &["resume", &vmid.to_string()], ASK)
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
    Ok(node.run(&Cmd::new(kind.program(), args, patience + ASK))?)
}

/// The same for a guest with a lock. `pct shutdown` can't skip one, so the program that it calls is used (PVE/LXC.pm, `vm_stop`).
pub fn shut_down_locked(node: &Node, kind: Kind, vmid: u32, patience: Duration) -> anyhow::Result<Output> {
    let (vmid, seconds) = (vmid.to_string(), patience.as_secs().max(1).to_string());
    let cmd = match kind {
        Kind::Qemu => {
            Cmd::new("qm", ["shutdown", &vmid, "--timeout", &seconds, "--skiplock", "1"], patience + ASK)
        }
        Kind::Lxc => Cmd::new("lxc-stop", ["-n", &vmid, "--nokill", "--timeout", &seconds], patience + ASK),
    };
    Ok(node.run(&cmd)?)
}

/// Resumes a paused virtual machine, even if it has a lock.
pub fn resume(node: &Node, vmid: u32) -> anyhow::Result<Output> {
    Ok(node.run(&Cmd::new("qm", ["resume", &vmid.to_string(), "--skiplock", "1"], ASK))?)
}

/// Removes a guest's lock.
pub fn unlock(node: &Node, kind: Kind, vmid: u32) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new(kind.program(), ["unlock", &vmid.to_string()], ASK)).map(drop)
}

/// Takes a guest's power away. A lock does not prevent it.
pub fn stop(node: &Node, kind: Kind, vmid: u32, is_locked: bool) -> anyhow::Result<Output> {
    let vmid = vmid.to_string();
    let skip: &[&str] = if is_locked { &["--skiplock", "1"] } else { &[] };
    Ok(node.run(&Cmd::new(kind.program(), [&["stop", &vmid], skip].concat(), ASK))?)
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
