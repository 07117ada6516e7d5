//! The stages of the installation, each an operation: dpkg must never be cut off with a connection. One that was cut off begins again, and
//! passes over what is done.

use std::time::Duration;

use anyhow::{Context, ensure};
use host::{Cmd, Node, Progress};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::{apt, apt_get, nic_names, efi, grub, names, packages, reboot_required, services};

use super::adoption::{self, Adoption};
use super::boot;
use super::name::Name;
use super::record::{Record, Stage};
use super::sources::{self, Proxmox};

/// What the operation is about: the machine's name changes in it.
pub const TARGET: &str = "this machine";
/// The mark that holds the request.
const MARK: &str = "debian";
const TIMEOUT: Duration = Duration::from_secs(60);
/// dpkg is not stopped for a deadline that has just passed.
const GRACE: Duration = Duration::from_secs(120);

/// The installation that is wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// The cluster that the node will be in.
    pub cluster_name: String,
    pub(crate) name: Option<String>,
    pub(crate) domain: Option<String>,
    pub(crate) address: Option<String>,
    pub(crate) mirror: String,
    pub(crate) key: Option<String>,
    pub(crate) key_checksum: Option<String>,
    /// Seconds that the machine waits for a login after a reboot.
    pub(crate) undo_after: u64,
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "debian";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        TARGET.to_owned()
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, self.name.iter().cloned().collect())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        self.next_stage(run)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        let request = run.mark_value(MARK).map(serde_json::from_str::<Self>).transpose()?;
        request.map(|request| request.next_stage(run)).transpose()
    }
}

impl Request {
    /// A URL goes into a command line, the journal and a file that all can read. The refusal does not show it.
    pub fn ensure_no_login(&self) -> anyhow::Result<()> {
        let has_login = |url: &String| {
            let rest = url.split_once("://").map_or("", |(_, rest)| rest);
            // A password may hold a slash.
            rest.split_once('@').is_some_and(|(before, _)| before.contains(':') || !before.contains('/'))
        };
        ensure!(
            !self.key.iter().chain([&self.mirror]).any(has_login),
            "the URL of the mirror or of its key has a login, which every user of the machine could read: \
             move it to /etc/apt/auth.conf.d"
        );
        Ok(())
    }

    fn next_stage(&self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        let mut record = Record::read(run.node)?.unwrap_or_default();
        record.patience = self.undo_after;
        match record.stage {
            _ if record.is_on_trial => {}
            Stage::Kernel => self.before_the_kernel(run, &mut record)?,
            Stage::Packages => self.before_the_packages(run, &mut record)?,
            Stage::Cleanup | Stage::Done => {}
        }
        if !packages::unfinished(run.node)?.is_empty() {
            // It fails for packages that wait for others which were not unpacked yet. apt takes those up, or fails in turn.
            run.step("finish what dpkg had begun", |run| {
                let ended = apt_get::configure_pending(run.node, run.deadline.remaining(run.node) + GRACE);
                Ok(((), ended.err().map(|error| format!("{error:#}")).unwrap_or_default()))
            })?;
        }
        match record.stage {
            _ if record.is_on_trial => {}
            Stage::Kernel => self.kernel(run, &mut record)?,
            Stage::Packages => self.packages(run, &mut record)?,
            Stage::Cleanup => cleanup(run, &mut record)?,
            Stage::Done => {}
        }
        Ok(Value::Null)
    }

    /// All that the way back needs comes before any script of a package.
    fn before_the_kernel(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        record.save(run.node)?;
        step(run, "name the node", |node, _| Name::find(node, self)?.apply(node, &self.cluster_name))?;
        step(run, "keep the cards' names and Debian's kernel for every boot", |node, _| {
            nic_names::pin(node)?;
            grub::set_default_kernel(node, Some(&super::running_kernel(node)?))
        })?;
        step(run, "set up the way back", |node, _| boot::watch(node, record))
    }

    fn kernel(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        // The checks have named these, and somebody has decided to go on.
        let accepted = efi::unmaintained_loaders(run.node)?;
        step(run, "add Proxmox's source and key", |node, limit| {
            sources::keep_boot_loader(node)?;
            Proxmox::lacking(node, self)?.map_or(Ok(()), |source| source.install(node))?;
            apt::refresh(node, limit)
        })?;
        step(run, "update the packages", apt::complete_upgrade)?;
        step(run, "install Proxmox's kernel", |node, limit| {
            // Ansible's reboot needs Python.
            apt::install(node, &["--no-install-recommends", sources::KERNEL, "python3"], limit)?;
            record.kernel = reboot_required::next_kernel(node)?.context("no kernel of Proxmox is in /boot")?;
            let mut left = efi::outdated_loaders(node)?;
            left.retain(|place| !accepted.iter().any(|line| line.ends_with(place)));
            ensure!(
                left.is_empty(),
                "GRUB's package could not renew {}, which may not start any more: do not reboot. Put the new loader there or remove \
                 that one, and run this again",
                left.join(", ")
            );
            boot::arm(node, record)
        })
    }

    fn before_the_packages(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        let name = Name::find(run.node, self)?;
        step(run, "keep Proxmox's kernel for every boot", |node, _| {
            grub::set_default_kernel(node, Some(&record.kernel))
        })?;
        step(run, "write down the network", |node, _| {
            Adoption::look(node, name.address)?.write(node, record)
        })?;
        step(run, "set up the way back", |node, _| {
            // Without it, Proxmox's ifupdown2 fails to install, and blames another instance of itself.
            node.create_public_dir("/run/network")?;
            boot::watch(node, record)
        })
    }

    fn packages(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        let name = Name::find(run.node, self)?;
        step(run, "install Proxmox VE", |node, limit| {
            sources::keep_boot_loader(node)?;
            if packages::versions(node, &["postfix"])?.is_empty() {
                let answers = format!(
                    "postfix postfix/main_mailer_type select Local only\npostfix postfix/mailname string {}\n",
                    name.full
                );
                node.run_ok(&Cmd::new("debconf-set-selections", [""; 0], TIMEOUT).stdin(answers.into()))?;
            }
            apt::install(node, &sources::packages(node)?, limit)?;
            boot::arm(node, record)
        })
    }
}

fn cleanup(run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
    step(run, "keep the name servers", |node, _| adoption::keep_name_servers(node, record))?;
    // Packages install without an error although their services do not start.
    let deadline = run.deadline.within(run.node, Duration::from_secs(300));
    step(run, "wait for Proxmox VE's services", |node, _| {
        deadline.wait(node, "Proxmox VE's services", Duration::from_secs(1), || {
            let units = services::query(node, &["pve-cluster", "pvedaemon", "pveproxy"], TIMEOUT)?;
            Ok(match units.iter().find(|(_, unit)| !unit.is_active()) {
                Some((name, unit)) => Progress::Pending(format!("{name} is {}", unit.active)),
                None => Progress::Done(()),
            })
        })?;
        ensure!(
            !names::own_address(node)?.is_loopback(),
            "the node's name stands for loopback in /etc/hosts"
        );
        Ok(())
    })?;
    step(run, "remove Debian's kernels and os-prober", |node, limit| {
        let kernel = super::running_kernel(node)?;
        ensure!(kernel.ends_with("-pve"), "the machine runs the kernel {kernel}: reboot it into Proxmox's");
        apt_get::remove(node, &sources::retired(node)?, limit)?;
        grub::set_default_kernel(node, None)
    })?;
    record.stage = Stage::Done;
    record.save(run.node)
}

fn step(
    run: &mut Run<'_>,
    name: &str,
    work: impl FnOnce(&Node, Duration) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    run.step(name, |run| work(run.node, run.deadline.remaining(run.node) + GRACE).map(|()| ((), String::new())))
}
