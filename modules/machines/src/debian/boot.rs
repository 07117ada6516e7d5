//! A stage on trial: first its packages, whose scripts may reload the network, then the reboot into Proxmox's kernel or ifupdown2's
//! network. If nobody gets in after either, the machine goes back and reboots.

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
use super::{adoption, running_kernel};

/// The program's word for going back.
pub const COMMAND: &str = "__undo-boot";
/// Gone with the reboot.
const DUE: &str = "/run/sddc-pve/debian-reboot";
/// There from before the packages until somebody gets in after them, or until a boot.
const UNSEEN: &str = "/run/sddc-pve/debian-packages";
const UNDO: Deferred = Deferred {
    unit: "sddc-pve-undo-boot",
    command: COMMAND,
    service_description: "Go back to what booted before, unless somebody gets in",
    timer_description: "Reminder of a reboot on trial",
    // A boot that can't mount a file system ends in the emergency shell, and starts no unit that has the default dependencies.
    unit_lines: "DefaultDependencies=no\nAfter=local-fs.target\nConflicts=shutdown.target\nBefore=shutdown.target\n",
    service_lines: "RestartSec=15\n",
};
/// No timer begins a trial: the end of the packages does, or a boot, however late they come.
const NEVER: u64 = 365 * 86400;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Sets up the way back, before any package runs a script.
pub(super) fn watch(node: &Node, record: &mut Record) -> anyhow::Result<()> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(DUE, b"", FileMode::Private)?;
    record.is_installing = true;
    record.save(node)?;
    UNDO.schedule(node, unix_seconds(node) + NEVER, NEVER)?;
    node.write(UNSEEN, b"", FileMode::Private)?;
    UNDO.start(node)
}

/// Puts the next boot on trial, after [`watch`].
pub(super) fn arm(node: &Node, record: &mut Record) -> anyhow::Result<()> {
    (record.is_installing, record.is_on_trial) = (false, true);
    record.save(node)?;
    prepare(node, record)
}

/// Somebody has just got in. Returns whether that proves nothing, since the packages are still at work.
pub fn got_in(node: &Node) -> anyhow::Result<bool> {
    if Record::read(node)?.is_none() {
        return Ok(false);
    }
    if is_at_work(node) {
        return Ok(true);
    }
    let _lock = lock(node)?;
    node.remove(UNSEEN)?;
    if let Some(mut record) = Record::read(node)?.filter(|record| record.is_installing) {
        // The stage has failed, and is this person's now. A boot must not load what a package has staged.
        if record.stage == Stage::Packages {
            node.remove(STAGED)?;
        }
        end(node, &mut record, None)?;
    }
    Ok(false)
}

/// systemd keeps the file of a transient unit as long as that runs, and may not answer while it is updated.
fn is_at_work(node: &Node) -> bool {
    node.exists(&format!("/run/systemd/transient/{}", operation::UNIT))
}

/// Only what is on trial is changed for the next boot.
fn prepare(node: &Node, record: &Record) -> anyhow::Result<()> {
    match record.stage {
        Stage::Kernel => grub::boot_once(node, &record.kernel, &running_kernel(node)?),
        _ => adoption::hand_over(node, record),
    }
}

/// Somebody got in: after the reboot, that ends the trial. Returns whether the reboot is still due; an error if the machine went back.
pub fn settle(node: &Node) -> anyhow::Result<bool> {
    let _lock = lock(node)?;
    let Some(mut record) = Record::read(node)? else { return Ok(false) };
    if record.is_on_trial && node.exists(DUE) {
        return prepare(node, &record).map(|()| true);
    }
    if record.is_on_trial && !has_fallen_back(node, &mut record)? {
        record.stage = if record.stage == Stage::Kernel { Stage::Packages } else { Stage::Cleanup };
        end(node, &mut record, None)?;
    }
    if let Some(reason) = record.undone.take() {
        record.save(node)?;
        bail!("{reason}. Watch the machine's console while you run this again");
    }
    Ok(false)
}

/// What runs beside the packages, and at the boot that is on trial; returns what there is to say.
pub fn undo_as_unit(node: &Node) -> anyhow::Result<String> {
    let on_trial =
        || anyhow::Ok(Record::read(node)?.filter(|record| record.is_on_trial || record.is_installing));
    let has_booted = !node.exists(DUE);
    let is_over = || {
        let has_got_in = if has_booted { node.exists(DUE) } else { !node.exists(UNSEEN) };
        anyhow::Ok(has_got_in || on_trial()?.is_none())
    };
    if has_booted {
        grub::clear_boot_once(node)?;
    } else {
        wait(node, NEVER, || Ok(!is_at_work(node)))?;
    }
    wait(node, on_trial()?.map_or(0, |record| record.patience), is_over)?;
    let _lock = lock(node)?;
    let (Some(mut record), false) = (on_trial()?, is_over()?) else {
        return Ok("nothing is on trial".to_owned());
    };
    if has_booted && record.is_on_trial && has_fallen_back(node, &mut record)? {
        return Ok(record.undone.unwrap_or_default());
    }
    // Another playbook has finished the stage, and made a node of the machine.
    if !has_booted && super::is_member(node) {
        return Ok("the machine is a member of a cluster".to_owned());
    }
    if has_booted && record.is_installing && record.stage == Stage::Kernel {
        return end(node, &mut record, None).map(|()| "the machine has booted as it did before".to_owned());
    }
    let (what, former) = match record.stage {
        Stage::Kernel => (format!("the kernel {}", record.kernel), "Debian's kernel".to_owned()),
        _ => {
            adoption::go_back(node, &record)?;
            let former =
                format!("the network that it had before (what was tried is in {})", adoption::FAILED);
            ("ifupdown2's network".to_owned(), former)
        }
    };
    let when =
        if has_booted { format!("booting with {what}") } else { "the packages were installed".to_owned() };
    let reason =
        format!("nobody got in for {} s after {when}, so the machine went back to {former}", record.patience);
    end(node, &mut record, Some(reason.clone()))?;
    services::systemctl(node, &["reboot"], TIMEOUT).map(|()| reason)
}

/// Until it is so, or the time is up.
fn wait(node: &Node, seconds: u64, is_so: impl Fn() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let deadline = Deadline::after(node, Duration::from_secs(seconds));
    let waited = deadline.wait(node, "the end of a trial", Duration::from_secs(1), || {
        Ok(if is_so()? { Progress::Done(()) } else { Progress::Pending(String::new()) })
    });
    waited.or_else(|error| if error.is::<Expired>() { Ok(()) } else { Err(error) })
}

/// Ends the trial if another kernel runs: Proxmox's did not start, or the machine was reset.
fn has_fallen_back(node: &Node, record: &mut Record) -> anyhow::Result<bool> {
    let running = running_kernel(node)?;
    if record.stage != Stage::Kernel || running == record.kernel {
        return Ok(false);
    }
    let reason = format!("the kernel {} did not start, and the machine runs {running} again", record.kernel);
    end(node, record, Some(reason)).map(|()| true)
}

fn end(node: &Node, record: &mut Record, undone: Option<String>) -> anyhow::Result<()> {
    grub::clear_boot_once(node)?;
    (record.is_installing, record.is_on_trial, record.undone) = (false, false, undone);
    record.save(node)?;
    UNDO.clear(node)
}

fn lock(node: &Node) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock("/run/sddc-pve/debian.lock", Deadline::after(node, TIMEOUT))
}
