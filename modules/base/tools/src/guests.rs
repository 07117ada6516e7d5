//! `qm` and `pct`: lists the guests that run on this node, and migrates, stops and starts them.
//!
//! HA-managed guests are handled with the same commands, but both programs only pass the request on to the HA manager
//! and exit before anything has happened. The exit status therefore proves nothing. Callers must check where the guest
//! is afterwards, and whether it is running.

use std::time::Duration;

use anyhow::Context;
use formats::guest_config::{self, GuestConfig};
use formats::guest_file::GuestFile;
pub use formats::guest_file::Kind;
use host::{Cmd, Deadline, Node, Output, Progress};

/// How long listing the guests is retried. `pct list` fails entirely while any one container is starting or stopping
/// (`PVE/LXC/Command.pm`).
const LIST_RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// The QEMU states in which a virtual machine does not react to its power button.
const PAUSED_STATES: [&str; 3] = ["paused", "suspended", "prelaunch"];
/// The helper that migrates the firewall's connection tracking state (PVE/API2/NodeCapabilities/Qemu/Migration.pm).
const CONNTRACK_HELPER: &str = "/usr/libexec/qemu-server/dbus-vmstate";
/// Timeout for a short command, on this node or on another member.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Reads the configuration of a guest on the node `owner`.
pub fn config(node: &Node, owner: &str, kind: Kind, vmid: u32) -> anyhow::Result<GuestConfig> {
    let bytes =
        node.pmxcfs().read_bytes(&format!("/etc/pve/nodes/{owner}/{}/{vmid}.conf", kind.directory()))?;
    Ok(guest_config::parse(kind, &String::from_utf8_lossy(&bytes.unwrap_or_default())))
}

/// Sets `onboot: 0` for a guest on this node that would start at boot. The file is edited directly, under Proxmox VE's
/// lock for it, because `pct set` refuses a container whose configuration has a `lock` line.
pub fn disable_on_boot(node: &Node, kind: Kind, vmid: u32) -> anyhow::Result<()> {
    let own_name = super::names::own_name(node)?;
    if !config(node, &own_name, kind, vmid)?.starts_on_boot {
        return Ok(());
    }
    // See `config_file_lock` in PVE/QemuConfig.pm and PVE/LXC/Config.pm.
    let directory = format!("/run/lock/{}", kind.directory());
    let lock = match kind {
        Kind::Qemu => format!("{directory}/lock-{vmid}.conf"),
        Kind::Lxc => format!("{directory}/pve-config-{vmid}.lock"),
    };
    node.create_public_dir(&directory)?;
    let _lock = node.lock(&lock, Deadline::after(node, COMMAND_TIMEOUT))?;
    let path = format!("/etc/pve/nodes/{own_name}/{}/{vmid}.conf", kind.directory());
    let bytes = node.pmxcfs().read_bytes(&path)?.with_context(|| format!("{path} no longer exists"))?;
    let mut file = GuestFile::from_bytes(kind, &bytes);
    file.current_mut().set("onboot", "0");
    super::pmxcfs::rewrite_keeping_age(node, &path, &file.to_bytes())
}

/// Lists the virtual machines on this node that are paused, with their memory allocated and their CPUs halted. `qm
/// list` queries QEMU only with `--full`.
pub fn paused(node: &Node, timeout: Duration) -> anyhow::Result<Vec<u32>> {
    let list = node.run_ok(&Cmd::new("qm", ["list", "--full"], timeout))?.stdout;
    Ok(states(Kind::Qemu, &list)
        .filter(|(_, state)| PAUSED_STATES.contains(state))
        .map(|(vmid, _)| vmid)
        .collect())
}

/// Returns the IDs of the guests of one type that are running or paused on this node.
pub fn running(node: &Node, kind: Kind, timeout: Duration) -> anyhow::Result<Vec<u32>> {
    list_running(node, kind, || Ok(node.run(&Cmd::new(kind.program(), ["list"], timeout))?))
}

/// Like [`running`], for another member.
pub fn running_on(node: &Node, name: &str, kind: Kind) -> anyhow::Result<Vec<u32>> {
    list_running(node, kind, || run_on(node, name, kind, &["list"], COMMAND_TIMEOUT))
}

fn list_running(
    node: &Node,
    kind: Kind,
    list: impl Fn() -> anyhow::Result<Output>,
) -> anyhow::Result<Vec<u32>> {
    Deadline::after(node, LIST_RETRY_TIMEOUT).wait(
        node,
        &format!("\"{} list\"", kind.program()),
        POLL_INTERVAL,
        || {
            let output = list()?;
            Ok(if output.is_success() {
                Progress::Done(parse_running(kind, &output.stdout))
            } else {
                Progress::Pending(output.tail())
            })
        },
    )
}

/// Parses the ID and state of each guest. In `pct list`, the state is the second column. In `qm list`, it is the fourth
/// from the end, because a name may contain a space.
fn states(kind: Kind, text: &str) -> impl Iterator<Item = (u32, &str)> {
    text.lines().filter_map(move |line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let vmid = columns.first()?.parse().ok()?;
        let state_column = if kind == Kind::Lxc { 1 } else { columns.len().checked_sub(4)? };
        Some((vmid, *columns.get(state_column)?))
    })
}

fn parse_running(kind: Kind, text: &str) -> Vec<u32> {
    states(kind, text).filter(|(_, state)| *state != "stopped").map(|(vmid, _)| vmid).collect()
}

/// Returns the QEMU machine type of a running virtual machine, which may differ from the one in its configuration.
pub fn running_machine_type(node: &Node, vmid: u32, timeout: Duration) -> anyhow::Result<Option<String>> {
    let output = node.run_ok(&Cmd::new("qm", ["status", &vmid.to_string(), "--verbose"], timeout))?;
    Ok(parse_machine_type(&output.stdout))
}

/// Like [`running_machine_type`], for a virtual machine on another member.
pub fn running_machine_type_on(node: &Node, name: &str, vmid: u32) -> anyhow::Result<Option<String>> {
    let output =
        run_on(node, name, Kind::Qemu, &["status", &vmid.to_string(), "--verbose"], COMMAND_TIMEOUT)?;
    anyhow::ensure!(output.is_success(), "cannot read the status of VM {vmid} on {name}: {}", output.tail());
    Ok(parse_machine_type(&output.stdout))
}

fn parse_machine_type(status: &str) -> Option<String> {
    let machine = status.lines().find_map(|line| line.strip_prefix("running-machine:"));
    machine.map(|machine| machine.trim().to_owned())
}

/// How long a migration is given to clean up after SIGTERM. Both programs forward the signal to the migration worker,
/// which unlocks the guest and restarts a container (`PVE/AbstractMigrate.pm`). Killing the worker would leave the
/// guest locked and a container stopped.
const MIGRATION_CLEANUP_TIMEOUT: Duration = Duration::from_secs(120);

/// Options for the migration of a virtual machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct MigrationOptions {
    /// Whether disks on local storages are copied.
    pub local_disks: bool,
    /// Whether the state of open connections is transferred to the target's firewall.
    pub connections: bool,
}

/// Whether both this node and another member can migrate the connection tracking state.
pub fn can_migrate_connections_to(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(node.exists(CONNTRACK_HELPER)
        && super::member_ssh::run(node, name, &["test", "-f", CONNTRACK_HELPER], COMMAND_TIMEOUT)?
            .is_success())
}

/// Migrates a running guest to another node. A virtual machine is migrated live; a container is restarted on the
/// target. The migration is aborted only if it prints nothing for `idle_timeout`.
pub fn migrate(
    node: &Node,
    kind: Kind,
    vmid: u32,
    target: &str,
    options: MigrationOptions,
    idle_timeout: Duration,
) -> anyhow::Result<Output> {
    let vmid = vmid.to_string();
    let mut args = vec!["migrate", &vmid, target];
    if kind == Kind::Lxc {
        args.push("--restart");
    } else {
        args.push("--online");
        args.extend(options.local_disks.then_some("--with-local-disks"));
        args.extend(options.connections.then_some("--with-conntrack-state"));
    }
    Ok(node.run(
        &Cmd::new(kind.program(), args, idle_timeout).with_idle_timeout().grace(MIGRATION_CLEANUP_TIMEOUT),
    )?)
}

/// Returns the state of a guest on another member: `stopped`, `running` or another QEMU state.
pub fn state_on(node: &Node, name: &str, kind: Kind, vmid: u32) -> anyhow::Result<String> {
    let output = run_on(node, name, kind, &["status", &vmid.to_string()], COMMAND_TIMEOUT)?;
    let state = output.stdout.lines().find_map(|line| line.strip_prefix("status: "));
    let state = state
        .with_context(|| format!("{name} did not report whether the guest is running: {}", output.tail()))?;
    Ok(state.trim().to_owned())
}

/// Resumes a paused virtual machine on another member.
pub fn resume_on(node: &Node, name: &str, vmid: u32) -> anyhow::Result<Output> {
    run_on(node, name, Kind::Qemu, &["resume", &vmid.to_string()], COMMAND_TIMEOUT)
}

/// Migrates a stopped guest from another member to this node.
pub fn migrate_from(
    node: &Node,
    name: &str,
    kind: Kind,
    vmid: u32,
    own_name: &str,
    timeout: Duration,
) -> anyhow::Result<Output> {
    run_on(node, name, kind, &["migrate", &vmid.to_string(), own_name], timeout)
}

/// Runs `qm` or `pct` on another member.
fn run_on(node: &Node, name: &str, kind: Kind, args: &[&str], timeout: Duration) -> anyhow::Result<Output> {
    super::member_ssh::run(node, name, &[&[kind.program()], args].concat(), timeout)
}

/// Requests a clean shutdown of a guest. The guest is never stopped forcibly.
pub fn shut_down(node: &Node, kind: Kind, vmid: u32, timeout: Duration) -> anyhow::Result<Output> {
    let (vmid, seconds) = (vmid.to_string(), timeout.as_secs().max(1).to_string());
    let args = ["shutdown", &vmid, "--timeout", &seconds];
    Ok(node.run(&Cmd::new(kind.program(), args, timeout + COMMAND_TIMEOUT))?)
}

/// Like [`shut_down`], for a locked guest. `pct shutdown` cannot skip the lock, so this runs the program that it would
/// call (PVE/LXC.pm, `vm_stop`).
pub fn shut_down_locked(node: &Node, kind: Kind, vmid: u32, timeout: Duration) -> anyhow::Result<Output> {
    let (vmid, seconds) = (vmid.to_string(), timeout.as_secs().max(1).to_string());
    let cmd = match kind {
        Kind::Qemu => Cmd::new(
            "qm",
            ["shutdown", &vmid, "--timeout", &seconds, "--skiplock", "1"],
            timeout + COMMAND_TIMEOUT,
        ),
        Kind::Lxc => {
            Cmd::new("lxc-stop", ["-n", &vmid, "--nokill", "--timeout", &seconds], timeout + COMMAND_TIMEOUT)
        }
    };
    Ok(node.run(&cmd)?)
}

/// Resumes a paused virtual machine, even if it is locked.
pub fn resume(node: &Node, vmid: u32) -> anyhow::Result<Output> {
    Ok(node.run(&Cmd::new("qm", ["resume", &vmid.to_string(), "--skiplock", "1"], COMMAND_TIMEOUT))?)
}

/// Removes a guest's lock.
pub fn unlock(node: &Node, kind: Kind, vmid: u32) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new(kind.program(), ["unlock", &vmid.to_string()], COMMAND_TIMEOUT)).map(drop)
}

/// Stops a guest forcibly, even if it is locked.
pub fn stop(node: &Node, kind: Kind, vmid: u32, is_locked: bool) -> anyhow::Result<Output> {
    let vmid = vmid.to_string();
    let skip_lock_args: &[&str] = if is_locked { &["--skiplock", "1"] } else { &[] };
    Ok(node.run(&Cmd::new(kind.program(), [&["stop", &vmid], skip_lock_args].concat(), COMMAND_TIMEOUT))?)
}

/// Starts a guest on this node.
pub fn start(node: &Node, kind: Kind, vmid: u32, timeout: Duration) -> anyhow::Result<Output> {
    Ok(node.run(&Cmd::new(kind.program(), ["start", &vmid.to_string()], timeout))?)
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};

    use super::*;

    #[test]
    fn listing_is_retried_while_a_container_is_starting() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let mut is_first = true;
        fake.on(move |_, cmd| {
            let first_failure = std::mem::take(&mut is_first)
                .then(|| (255, String::new(), "short read on command socket (16 != 0)"));
            let (code, stdout, stderr) =
                first_failure.unwrap_or_else(|| (0, golden::stdout("61-ha/10-guests/pct-list"), ""));
            (cmd.line() == "pct list")
                .then(|| Ok(Output { code: Some(code), stdout, stderr: stderr.to_owned() }))
        });
        assert_eq!(running(&fake.node(), Kind::Lxc, Duration::from_secs(9)).unwrap(), [100]);
    }

    #[test]
    fn running_guests_are_parsed_from_both_lists() {
        assert_eq!(parse_running(Kind::Lxc, &golden::stdout("61-ha/10-guests/pct-list")), [100]);
        let text = "      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID       \n       100 web                  running    \
                    2048              32.00 1234      \n       101 VM 101               stopped    512                0.00 0         \n       \
                    102 stopped              paused     512                0.00 77        \n       103 running              stopped    512                0.00 \
                    0         \n";
        assert_eq!(parse_running(Kind::Qemu, text), [100, 102]);
        assert!(parse_running(Kind::Qemu, "").is_empty());
    }
}
