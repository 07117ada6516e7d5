//! The stages of the installation. Each runs as an operation, so that a lost connection never interrupts dpkg. An
//! interrupted stage starts again and skips the work that is already done.

use std::time::Duration;

use anyhow::{Context, ensure};
use host::{Cmd, Node, Progress};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use tools::{apt, apt_get, efi, grub, names, nic_names, packages, reboot_required, services};

use super::boot;
use super::conversion::{self, NetworkConversion};
use super::name::HostName;
use super::record::{Record, Stage};
use super::sources::{self, Repository};

/// The target of the operation. It is a fixed string because the operation changes the host name.
pub const TARGET: &str = "this machine";
/// The name of the journal mark that stores the request.
const MARK: &str = "debian";
const TIMEOUT: Duration = Duration::from_secs(60);
/// Extra time allowed beyond the deadline, so that dpkg is not killed when it only just overruns.
const GRACE_PERIOD: Duration = Duration::from_secs(120);

/// The requested installation.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// The name of the cluster that the node will belong to.
    pub cluster_name: String,
    pub(crate) name: Option<String>,
    pub(crate) domain: Option<String>,
    pub(crate) address: Option<String>,
    pub(crate) mirror: String,
    pub(crate) key: Option<String>,
    pub(crate) key_checksum: Option<String>,
    /// How long the host waits for a new connection after a reboot, in seconds.
    pub(crate) undo_after: u64,
}

operation::register!(Request);

impl Operation for Request {
    type Output = ();

    const KIND: &'static str = "debian";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        TARGET.to_owned()
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, self.name.iter().cloned().collect())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<()> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        self.run_next_stage(run)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<()>> {
        let request = run.mark_value(MARK).map(serde_json::from_str::<Self>).transpose()?;
        request.map(|request| request.run_next_stage(run)).transpose()
    }
}

impl Request {
    /// Refuses a mirror or key URL that contains credentials, because the URLs appear in a command line, the journal
    /// and a world-readable file. The error does not include the URL.
    pub fn ensure_no_credentials(&self) -> anyhow::Result<()> {
        let has_credentials = |url: &String| {
            let rest = url.split_once("://").map_or("", |(_, rest)| rest);
            // A password may contain a slash.
            rest.split_once('@')
                .is_some_and(|(user_info, _)| user_info.contains(':') || !user_info.contains('/'))
        };
        ensure!(
            !self.key.iter().chain([&self.mirror]).any(has_credentials),
            "the mirror or key URL contains credentials, which every user on the host could read: move them to \
             /etc/apt/auth.conf.d"
        );
        Ok(())
    }

    fn run_next_stage(&self, run: &mut Run<'_>) -> anyhow::Result<()> {
        let mut record = Record::read(run.node)?.unwrap_or_default();
        record.confirm_timeout = self.undo_after;
        match record.stage {
            _ if record.is_on_trial => {}
            Stage::Kernel => self.prepare_kernel_stage(run, &mut record)?,
            Stage::Packages => self.prepare_packages_stage(run, &mut record)?,
            Stage::Cleanup | Stage::Done => {}
        }
        if !packages::unfinished(run.node)?.is_empty() {
            // This fails for packages whose dependencies are not unpacked yet. apt later completes those packages or
            // reports the error itself.
            run.step("finish what dpkg had begun", |run| {
                let result =
                    apt_get::configure_pending(run.node, run.deadline.remaining(run.node) + GRACE_PERIOD);
                Ok(((), result.err().map(|error| format!("{error:#}")).unwrap_or_default()))
            })?;
        }
        match record.stage {
            _ if record.is_on_trial => {}
            Stage::Kernel => self.install_kernel(run, &mut record)?,
            Stage::Packages => self.install_packages(run, &mut record)?,
            Stage::Cleanup => cleanup(run, &mut record)?,
            Stage::Done => {}
        }
        Ok(())
    }

    /// Prepares the kernel stage. Everything that a rollback needs must be in place before any package script runs.
    fn prepare_kernel_stage(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        record.save(run.node)?;
        step(run, "name the node", |node, _| HostName::find(node, self)?.apply(node, &self.cluster_name))?;
        step(run, "keep the cards' names and Debian's kernel for every boot", |node, _| {
            // A name such as `eth0` may have come from cloud-init or netplan, which no longer manage the network.
            nic_names::write_link_files(node, &nic_names::inspect(node)?.identifiable())?;
            grub::set_default_kernel(node, Some(&super::running_kernel(node)?))
        })?;
        step(run, "set up the way back", |node, _| boot::start_rollback_unit(node, record))
    }

    fn install_kernel(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        // The checks have reported these boot loaders, and the administrator has chosen to continue.
        let accepted = efi::unmaintained_loaders(run.node)?;
        step(run, "add Proxmox's source and key", |node, timeout| {
            sources::keep_boot_loader(node)?;
            Repository::if_missing(node, self)?.map_or(Ok(()), |source| source.install(node))?;
            apt::refresh(node, timeout)
        })?;
        step(run, "update the packages", apt::complete_upgrade)?;
        step(run, "install Proxmox's kernel", |node, timeout| {
            // Ansible's reboot module requires Python.
            apt::install(node, &["--no-install-recommends", sources::KERNEL, "python3"], timeout)?;
            record.kernel =
                reboot_required::next_kernel(node)?.context("no Proxmox kernel was found in /boot")?;
            let mut stale_loaders = efi::outdated_loaders(node)?;
            stale_loaders.retain(|path| !accepted.iter().any(|line| line.ends_with(path)));
            ensure!(
                stale_loaders.is_empty(),
                "the GRUB package could not update {}, which may no longer boot. Do not reboot. Replace that boot \
                 loader with the new one or remove it, then run this again",
                stale_loaders.join(", ")
            );
            boot::arm(node, record)
        })
    }

    fn prepare_packages_stage(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        let name = HostName::find(run.node, self)?;
        step(run, "keep Proxmox's kernel for every boot", |node, _| {
            grub::set_default_kernel(node, Some(&record.kernel))
        })?;
        step(run, "write down the network", |node, _| {
            NetworkConversion::plan(node, name.address)?.write(node, record)
        })?;
        step(run, "set up the way back", |node, _| {
            // Without this directory the Proxmox ifupdown2 package fails to install, wrongly reporting that another
            // instance is running.
            node.create_public_dir("/run/network")?;
            boot::start_rollback_unit(node, record)
        })
    }

    fn install_packages(&self, run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
        let name = HostName::find(run.node, self)?;
        step(run, "install Proxmox VE", |node, timeout| {
            sources::keep_boot_loader(node)?;
            if packages::versions(node, &["postfix"])?.is_empty() {
                let answers = format!(
                    "postfix postfix/main_mailer_type select Local only\npostfix postfix/mailname string {}\n",
                    name.fqdn
                );
                node.run_ok(&Cmd::new("debconf-set-selections", [""; 0], TIMEOUT).stdin(answers.into()))?;
            }
            apt::install(node, &sources::packages(node)?, timeout)?;
            boot::arm(node, record)
        })
    }
}

fn cleanup(run: &mut Run<'_>, record: &mut Record) -> anyhow::Result<()> {
    step(run, "keep the name servers", |node, _| conversion::keep_name_servers(node, record))?;
    // The packages install without an error even if their services fail to start.
    let deadline = run.deadline.within(run.node, Duration::from_secs(300));
    step(run, "wait for Proxmox VE's services", |node, _| {
        deadline.wait(node, "the Proxmox VE services to start", Duration::from_secs(1), || {
            let units = services::query(node, &["pve-cluster", "pvedaemon", "pveproxy"], TIMEOUT)?;
            Ok(match units.iter().find(|(_, unit)| !unit.is_active()) {
                Some((name, unit)) => Progress::Pending(format!("{name} is {}", unit.active)),
                None => Progress::Done(()),
            })
        })?;
        ensure!(
            !names::own_address(node)?.is_loopback(),
            "the node's name resolves to a loopback address in /etc/hosts"
        );
        Ok(())
    })?;
    step(run, "remove Debian's kernels and os-prober", |node, timeout| {
        let kernel = super::running_kernel(node)?;
        ensure!(
            kernel.ends_with("-pve"),
            "the host is running kernel {kernel}: reboot it into the Proxmox kernel"
        );
        apt_get::remove(node, &sources::packages_to_remove(node)?, timeout)?;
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
    run.step(name, |run| {
        work(run.node, run.deadline.remaining(run.node) + GRACE_PERIOD).map(|()| ((), String::new()))
    })
}
