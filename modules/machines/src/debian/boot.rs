//! A reboot on trial: into Proxmox's kernel, or into ifupdown2's network. If nobody gets in after it, the machine goes back and reboots
//! once more.

use std::time::Duration;

use anyhow::bail;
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
const UNDO: Deferred = Deferred {
    unit: "sddc-pve-undo-boot",
    command: COMMAND,
    does: "Go back to what booted before, unless somebody gets in",
    ends: "Reminder of a reboot on trial",
    order: "",
    service: "RestartSec=15\n",
};
/// Only a boot begins the trial, however late it comes.
const NEVER: u64 = 365 * 86400;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Puts the next boot on trial.
pub(super) fn arm(node: &Node, record: &mut Record) -> anyhow::Result<()> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(DUE, b"", FileMode::Private)?;
    UNDO.set(node, unix_seconds(node) + NEVER, NEVER)?;
    record.is_on_trial = true;
    record.save(node)?;
    prepare(node, record)
}

/// Only what is on trial is changed for the next boot.
fn prepare(node: &Node, record: &Record) -> anyhow::Result<()> {
    match record.stage {
        Stage::Kernel => grub::boot_once(node, &record.kernel),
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

/// What runs at the boot that is on trial; returns what there is to say.
pub fn undo_as_unit(node: &Node) -> anyhow::Result<String> {
    let on_trial = || Ok::<_, anyhow::Error>(Record::read(node)?.filter(|record| record.is_on_trial));
    if node.exists(DUE) {
        return Ok("the machine has not rebooted yet".to_owned());
    }
    grub::forget_once(node)?;
    let patience = Duration::from_secs(on_trial()?.map_or(0, |record| record.patience));
    let waited = Deadline::after(node, patience).wait(node, "a login", Duration::from_secs(1), || {
        let is_over = on_trial()?.is_none() || node.exists(DUE);
        Ok(if is_over { Progress::Done(()) } else { Progress::Pending(String::new()) })
    });
    waited.or_else(|error| if error.is::<Expired>() { Ok(()) } else { Err(error) })?;
    let _lock = lock(node)?;
    let Some(mut record) = on_trial()?.filter(|_| !node.exists(DUE)) else {
        return Ok("no boot is on trial".to_owned());
    };
    if has_fallen_back(node, &mut record)? {
        return Ok(record.undone.unwrap_or_default());
    }
    let (what, former) = match record.stage {
        Stage::Kernel => (format!("the kernel {}", record.kernel), "Debian's kernel"),
        _ => {
            adoption::go_back(node, &record)?;
            ("ifupdown2's network".to_owned(), "the network that it had before")
        }
    };
    let reason = format!(
        "nobody got in for {} s after booting with {what}, so the machine went back to {former}",
        record.patience
    );
    end(node, &mut record, Some(reason.clone()))?;
    services::systemctl(node, &["reboot"], TIMEOUT).map(|()| reason)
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
    grub::forget_once(node)?;
    (record.is_on_trial, record.undone) = (false, undone);
    record.save(node)?;
    UNDO.clear(node)
}

fn lock(node: &Node) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock("/run/sddc-pve/debian.lock", Deadline::after(node, TIMEOUT))
}
