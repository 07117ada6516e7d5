//! Automatic rollback of an installation stage. A stage can make the host unreachable at two points: when its packages
//! are installed, because their scripts may reload the network, and when the host reboots into the Proxmox kernel or
//! the ifupdown2 network configuration. Each is followed by a trial period. If no new connection arrives during that
//! period, the host rolls back and reboots.

use std::time::Duration;

use anyhow::bail;
use formats::interfaces::STAGED;
use host::deadline::Expired;
use host::paths::RUNTIME_DIR;
use host::{Deadline, FileMode, Lock, Node, Progress};
use operation::Deferred;
use operation::journal::unix_seconds;
use tools::{grub, services};

use super::record::{Record, Stage};
use super::{conversion, running_kernel};

/// The `pve` subcommand that performs the rollback.
pub const COMMAND: &str = "__undo-boot";
/// Marker file that exists until the host reboots.
const REBOOT_PENDING: &str = "/run/sddc-pve/debian-reboot";
/// Marker file that is created before the packages are installed. It is removed by the first connection after their
/// installation, or by a reboot.
const UNCONFIRMED: &str = "/run/sddc-pve/debian-packages";
const ROLLBACK: Deferred = Deferred {
    unit: "sddc-pve-undo-boot",
    command: COMMAND,
    service_description: "Go back to what booted before, unless somebody gets in",
    timer_description: "Reminder of a reboot on trial",
    // A boot that cannot mount a file system ends in the emergency shell and does not start units that have the default
    // dependencies.
    unit_lines: "DefaultDependencies=no\nAfter=local-fs.target\nConflicts=shutdown.target\nBefore=shutdown.target\n",
    service_lines: "RestartSec=15\n",
};
/// A timeout, in seconds, that never expires in practice. A trial starts when the package installation finishes or the
/// host boots, however long that takes. The timer never starts one.
const NEVER: u64 = 365 * 86400;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts the rollback unit. Must be called before any package runs a script.
pub(super) fn start_rollback_unit(node: &Node, record: &mut Record) -> anyhow::Result<()> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(REBOOT_PENDING, b"", FileMode::Private)?;
    record.is_installing = true;
    record.save(node)?;
    ROLLBACK.schedule(node, unix_seconds(node) + NEVER, NEVER)?;
    node.write(UNCONFIRMED, b"", FileMode::Private)?;
    ROLLBACK.start(node)
}

/// Puts the next boot on trial. Must be called after [`start_rollback_unit`].
pub(super) fn arm(node: &Node, record: &mut Record) -> anyhow::Result<()> {
    (record.is_installing, record.is_on_trial) = (false, true);
    record.save(node)?;
    prepare_next_boot(node, record)
}

/// Records that a new connection has reached the host. Returns `true` if the connection does not count because packages
/// are still being installed.
pub fn record_connection(node: &Node) -> anyhow::Result<bool> {
    if Record::read(node)?.is_none() {
        return Ok(false);
    }
    if is_operation_running(node) {
        return Ok(true);
    }
    let _lock = lock(node)?;
    node.remove(UNCONFIRMED)?;
    if let Some(mut record) = Record::read(node)?.filter(|record| record.is_installing) {
        // The stage has failed, and it is up to the administrator who connected to repair it. The next boot must not
        // load a file that a package has staged.
        if record.stage == Stage::Packages {
            node.remove(STAGED)?;
        }
        end_trial(node, &mut record, None)?;
    }
    Ok(false)
}

/// Returns whether an operation is running. This checks for the transient unit's file, which exists as long as the unit
/// runs, because systemd may not respond while it is being updated.
fn is_operation_running(node: &Node) -> bool {
    node.exists(&format!("/run/systemd/transient/{}", operation::UNIT))
}

/// Configures the next boot, changing only the component that is on trial.
fn prepare_next_boot(node: &Node, record: &Record) -> anyhow::Result<()> {
    match record.stage {
        Stage::Kernel => grub::boot_once(node, &record.kernel, &running_kernel(node)?),
        _ => conversion::switch_to_ifupdown2(node, record),
    }
}

/// Confirms the trial if the host has rebooted since it was armed. Returns whether the reboot is still pending, or an
/// error if the host has rolled back.
pub fn confirm_reboot(node: &Node) -> anyhow::Result<bool> {
    let _lock = lock(node)?;
    let Some(mut record) = Record::read(node)? else { return Ok(false) };
    if record.is_on_trial && node.exists(REBOOT_PENDING) {
        return prepare_next_boot(node, &record).map(|()| true);
    }
    if record.is_on_trial && !has_fallen_back(node, &mut record)? {
        record.stage = if record.stage == Stage::Kernel { Stage::Packages } else { Stage::Cleanup };
        end_trial(node, &mut record, None)?;
    }
    if let Some(reason) = record.rollback_reason.take() {
        record.save(node)?;
        bail!("{reason}. Watch the host's console while you run this again");
    }
    Ok(false)
}

/// The entry point of the rollback unit, which runs during the package installation and after the trial boot. Returns a
/// message for the log.
pub fn run_rollback_unit(node: &Node) -> anyhow::Result<String> {
    let pending_record =
        || anyhow::Ok(Record::read(node)?.filter(|record| record.is_on_trial || record.is_installing));
    let has_booted = !node.exists(REBOOT_PENDING);
    let is_resolved = || {
        let has_connected = if has_booted { node.exists(REBOOT_PENDING) } else { !node.exists(UNCONFIRMED) };
        anyhow::Ok(has_connected || pending_record()?.is_none())
    };
    if has_booted {
        grub::clear_boot_once(node)?;
    } else {
        wait(node, NEVER, || Ok(!is_operation_running(node)))?;
    }
    wait(node, pending_record()?.map_or(0, |record| record.confirm_timeout), is_resolved)?;
    let _lock = lock(node)?;
    let (Some(mut record), false) = (pending_record()?, is_resolved()?) else {
        return Ok("no change is awaiting confirmation".to_owned());
    };
    if has_booted && record.is_on_trial && has_fallen_back(node, &mut record)? {
        return Ok(record.rollback_reason.unwrap_or_default());
    }
    // Another playbook has finished the stage and added the host to a cluster.
    if !has_booted && super::is_member(node) {
        return Ok("the host is a member of a cluster".to_owned());
    }
    if has_booted && record.is_installing && record.stage == Stage::Kernel {
        return end_trial(node, &mut record, None)
            .map(|()| "the host has booted with its previous configuration".to_owned());
    }
    let (component, fallback) = match record.stage {
        Stage::Kernel => (format!("kernel {}", record.kernel), "the Debian kernel".to_owned()),
        _ => {
            conversion::roll_back(node, &record)?;
            let fallback = format!(
                "its previous network configuration (the failed one is in {})",
                conversion::FAILED_CONFIG
            );
            ("the ifupdown2 network configuration".to_owned(), fallback)
        }
    };
    let trigger = if has_booted {
        format!("booting with {component}")
    } else {
        "the packages were installed".to_owned()
    };
    let reason = format!(
        "no new connection was made within {} s after {trigger}, so the host rolled back to {fallback}",
        record.confirm_timeout
    );
    end_trial(node, &mut record, Some(reason.clone()))?;
    services::systemctl(node, &["reboot"], TIMEOUT).map(|()| reason)
}

/// Waits until `condition` holds or `seconds` have passed. A timeout is not an error.
fn wait(node: &Node, seconds: u64, condition: impl Fn() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let deadline = Deadline::after(node, Duration::from_secs(seconds));
    let result = deadline.wait(node, "the trial period to end", Duration::from_secs(1), || {
        Ok(if condition()? { Progress::Done(()) } else { Progress::Pending(String::new()) })
    });
    result.or_else(|error| if error.is::<Expired>() { Ok(()) } else { Err(error) })
}

/// Returns whether a kernel other than the one on trial is running, which means that the Proxmox kernel failed to boot
/// or that the host was reset. If so, also ends the trial.
fn has_fallen_back(node: &Node, record: &mut Record) -> anyhow::Result<bool> {
    let running = running_kernel(node)?;
    if record.stage != Stage::Kernel || running == record.kernel {
        return Ok(false);
    }
    let reason = format!("kernel {} failed to boot, and the host is running {running} again", record.kernel);
    end_trial(node, record, Some(reason)).map(|()| true)
}

fn end_trial(node: &Node, record: &mut Record, rollback_reason: Option<String>) -> anyhow::Result<()> {
    grub::clear_boot_once(node)?;
    (record.is_installing, record.is_on_trial, record.rollback_reason) = (false, false, rollback_reason);
    record.save(node)?;
    ROLLBACK.clear(node)
}

fn lock(node: &Node) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock("/run/sddc-pve/debian.lock", Deadline::after(node, TIMEOUT))
}
