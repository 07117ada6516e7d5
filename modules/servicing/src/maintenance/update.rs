//! Updates the packages of this node. dpkg must never be cut off with the connection of who asked for it, so it is an operation; one
//! that was cut off goes on.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Cmd, Node};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tools::apt::{self, Change};
use tools::{grub, packages};

use super::reboots::{self, Reasons};

/// The mark that holds the request.
const MARK: &str = "update";
const TOOL_TIMEOUT: Duration = Duration::from_secs(60);
/// Without any of these a node is no Proxmox VE any more. apt removes them where a repository is missing.
const VITAL: [&str; 9] = [
    "proxmox-ve",
    "pve-manager",
    "pve-cluster",
    "pve-ha-manager",
    "pve-container",
    "qemu-server",
    "corosync",
    "proxmox-default-kernel",
    "openssh-server",
];

/// Packages whose first number is that of a release, and how people get to the next one.
const RELEASES: [(&str, &str, &str); 5] = [
    ("pve-manager", "Proxmox VE", VE),
    ("proxmox-ve", "Proxmox VE", VE),
    ("base-files", "Debian", VE),
    ("ceph-common", "Ceph", CEPH),
    ("ceph-osd", "Ceph", CEPH),
];
const VE: &str = "sddc.pve.upgrade leads there";
const CEPH: &str = "sddc.pve.upgrade -e pve_upgrade_ceph=RELEASE leads there, monitors first";

/// The update that is wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
}

/// What the operation is about.
pub fn target(own: &str) -> String {
    format!("packages of {own}")
}

/// What a node lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// Packages that would change.
    pub packages: Vec<Change>,
    /// Why it should be rebooted as it is.
    pub reboot: Reasons,
    /// Why it will have to be after the update.
    pub reboot_after: Vec<String>,
    /// Packages that an earlier update left half done.
    pub unfinished: Vec<String>,
    /// Packages that have an update which apt does not install.
    pub kept_back: Vec<String>,
}

/// Looks for updates. The lists of apt are read again; an error where that is not possible, or an update would take away what makes
/// the node one of Proxmox VE.
pub fn look(node: &Node, limit: Duration) -> anyhow::Result<Due> {
    if let Err(error) = apt::refresh(node, limit) {
        let is_enterprise = apt::sources(node)?.iter().any(|source| source.uses_host(apt::ENTERPRISE_HOST));
        let remedy = match is_enterprise && !apt::has_subscription(node)? {
            true => {
                "the enterprise repository needs a subscription: run sddc.pve.site with -e \
                 pve_repository=no-subscription, or enter the key"
            }
            false => "correct the source that it names, or wait until it can be reached",
        };
        bail!("apt can't read its package sources ({error:#}): {remedy}");
    }
    let unfinished = packages::unfinished(node)?;
    // apt simulates nothing over packages that are half done.
    let (changes, kept_back) =
        if unfinished.is_empty() { apt::pending_updates(node, TOOL_TIMEOUT)? } else { Default::default() };
    let lost = vital_losses(&changes);
    ensure!(
        lost.is_empty(),
        "the update would remove {}: a package source is missing or of another release; see \"apt-get --simulate dist-upgrade\"",
        lost.join(", ")
    );
    if let Some(text) = next_release(&changes) {
        bail!("{text}");
    }
    if let Some((fault, remedy)) = grub::grub_pc_conflict(node, &changes) {
        bail!("{fault}: {remedy}");
    }
    if changes.iter().any(|change| change.name == "grub-pc" && change.to.is_some())
        && let Some(fault) = grub::install_device_problem(node)?
    {
        bail!("{fault}: {}", grub::INSTALL_DEVICE_REMEDY);
    }
    let kernels = changes.iter().filter(|change| is_kernel(change));
    let reboot_after: Vec<String> =
        kernels.map(|change| format!("{} brings a new kernel", change.name)).collect();
    if !reboot_after.is_empty() {
        ensure_room(node)?;
    }
    Ok(Due { packages: changes, reboot: reboots::look(node)?, reboot_after, unfinished, kept_back })
}

/// The packages among these changes that go, and without which a node is no Proxmox VE.
pub fn vital_losses(changes: &[Change]) -> Vec<&str> {
    let removed = changes.iter().filter(|change| change.to.is_none()).map(|change| change.name.as_str());
    removed.filter(|name| VITAL.contains(name)).collect()
}

/// MiB that a kernel takes: with its modules, and of that what lies in /boot.
const KERNEL: [(&str, u64); 2] = [("/", 1024), ("/boot", 200)];

/// dpkg stops in the middle where a kernel finds no room, and the node is out of service then.
fn ensure_room(node: &Node) -> anyhow::Result<()> {
    let args = ["--portability", "--block-size=1024", "--", "/", "/boot"];
    let output = node.run(&Cmd::new("df", args, TOOL_TIMEOUT))?;
    for line in output.stdout.lines().skip(1) {
        let [_, _, _, free, _, at] = line.split_whitespace().collect::<Vec<_>>()[..] else { continue };
        let needed = KERNEL.iter().find(|(place, _)| *place == at).map_or(0, |(_, needed)| *needed);
        let free = free.parse::<u64>().map_or(needed, |free| free >> 10);
        ensure!(
            free >= needed,
            "{free} MiB are free on {at}, and a new kernel needs {needed}: \"apt-get autoremove --purge\" removes old kernels"
        );
    }
    Ok(())
}

/// Another release is no update: what was configured may not hold there.
fn next_release(changes: &[Change]) -> Option<String> {
    RELEASES.iter().find_map(|(name, product, guide)| {
        let change = changes.iter().find(|change| change.name == *name)?;
        let (from, to) = (packages::major(change.from.as_deref()?)?, packages::major(change.to.as_deref()?)?);
        (from != to).then(|| {
            format!(
                "the package sources have {product} {to}, and this node has {from}. That is another release, not an update: \
                 {guide}. To update release {from}, give the sources its name again"
            )
        })
    })
}

/// `proxmox-kernel-6.17.2-1-pve-signed`: each kernel is a package of its own.
fn is_kernel(change: &Change) -> bool {
    let rest = change.name.strip_prefix("proxmox-kernel-").or(change.name.strip_prefix("pve-kernel-"));
    change.from.is_none() && change.to.is_some() && rest.is_some_and(|rest| rest.contains("-pve"))
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "update";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        phases(run)
    }

    /// Goes on with an update that was cut off.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        if run.mark_value(MARK).is_none() {
            return Ok(None);
        }
        phases(run).map(Some)
    }
}

fn phases(run: &mut Run<'_>) -> anyhow::Result<Value> {
    run.step("update the packages", |run| {
        // dpkg is not stopped for a deadline that has just passed.
        let limit = run.deadline.remaining(run.node) + Duration::from_secs(120);
        apt::update(run.node, limit).context("run it again to continue where dpkg stopped")?;
        Ok(((), String::new()))
    })?;
    run.step("look at what is left", |run| {
        let unfinished = packages::unfinished(run.node)?;
        ensure!(unfinished.is_empty(), "packages are not configured: {}", unfinished.join(", "));
        // Updated services restart; who is to be rebooted must be a member again before.
        observe::wait_until_writable(run.node, run.deadline)?;
        Ok(((), "all packages are configured".to_owned()))
    })?;
    let reboot = reboots::look(run.node)?;
    reboots::expect(run.node, &reboot)?;
    Ok(json!({ "reboot": reboot.due }))
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use host::Output;

    use super::*;

    /// A node whose apt says this of an update.
    fn with(simulated: &'static str) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/proc/sys/kernel/osrelease", "6.14.8-2-pve\n");
        fake.on(move |_, cmd| {
            let is_it = cmd.program == "env" && cmd.line().contains(" apt-get ");
            let stdout = if cmd.line().contains("--simulate") { simulated.to_owned() } else { String::new() };
            is_it.then(|| Ok(Output { code: Some(0), stdout, stderr: String::new() }))
        });
        fake
    }

    #[test]
    fn a_new_kernel_foretells_a_reboot() {
        let fake = with(
            "Inst proxmox-kernel-6.17 [6.17.1-1] (6.17.2-1 P [all])\nInst proxmox-kernel-6.17.2-1-pve-signed (6.17.2-1 P [amd64])\n",
        );
        let due = look(&fake.node(), TOOL_TIMEOUT).unwrap();
        assert_eq!((due.packages.len(), due.reboot.due.len()), (2, 0));
        assert_eq!(due.reboot_after, ["proxmox-kernel-6.17.2-1-pve-signed brings a new kernel"]);
    }

    #[test]
    fn a_kernel_without_room_is_refused_before_a_guest_leaves() {
        let fake = with("Inst proxmox-kernel-6.17.2-1-pve-signed (6.17.2-1 P [amd64])\n");
        fake.answer(
            "df --portability --block-size=1024 -- / /boot",
            0,
            "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/md1 98497780 4012345 89438888 5% /\n/dev/md0 498000 400000 \
             61440 87% /boot\n",
        );
        let error = look(&fake.node(), TOOL_TIMEOUT).unwrap_err().to_string();
        assert!(error.starts_with("60 MiB are free on /boot, and a new kernel needs 200"), "{error}");
    }

    #[test]
    fn a_new_grub_is_refused_while_its_disk_is_gone() {
        for (simulated, is_refused) in [
            ("Inst grub-pc [2.12-8] (2.12-9 P [amd64])\n", true),
            ("Inst vim [9.0] (9.1 D [amd64])\n", false),
        ] {
            let fake = with(simulated);
            fake.write(
                "/var/lib/dpkg/status",
                "Package: grub-pc\nStatus: install ok installed\nVersion: 2.12-8\n",
            );
            fake.write("/boot/grub/i386-pc/core.img", "");
            fake.answer("debconf-show grub-pc", 0, "* grub-pc/install_devices: /dev/disk/by-id/ata-A\n");
            let error = look(&fake.node(), TOOL_TIMEOUT).err().map(|error| error.to_string());
            assert_eq!(error.is_some_and(|error| error.contains("ata-A is gone")), is_refused);
        }
    }

    #[test]
    fn a_kernel_brings_no_grub_pc_beside_the_grub_of_a_cloud_image() {
        let fake = with("Inst grub-pc (2.12-9 P [amd64])\n");
        look(&fake.node(), TOOL_TIMEOUT).unwrap();
        fake.write("/boot/grub/i386-pc/core.img", "");
        assert!(look(&fake.node(), TOOL_TIMEOUT).unwrap_err().to_string().contains("Pin-Priority -1"));
    }

    #[test]
    fn an_update_that_would_take_proxmox_ve_away_is_refused() {
        let error = look(&with("Remv proxmox-ve [9.1.0]\nRemv vim [9]\n").node(), TOOL_TIMEOUT)
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("the update would remove proxmox-ve: "), "{error}");
    }

    #[test]
    fn another_release_is_no_update() {
        for (simulated, text) in [
            ("Inst proxmox-ve [8.4.0] (9.1.0 P [all])\n", "have Proxmox VE 9, and this node has 8"),
            ("Inst base-files [12.4+deb12u12] (13.8 D [all])\n", "have Debian 13"),
            ("Inst ceph-osd [18.2.7-pve1] (19.2.3-pve1 P [all])\n", "have Ceph 19, and this node has 18"),
        ] {
            let error = look(&with(simulated).node(), TOOL_TIMEOUT).unwrap_err().to_string();
            assert!(error.contains(text), "{error}");
        }
        assert!(look(&with("Inst proxmox-ve [9.0.0] (9.1.0 P [all])\n").node(), TOOL_TIMEOUT).is_ok());
    }

    #[test]
    fn a_source_that_needs_a_subscription_is_reported_with_its_remedy() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(apt::SOURCES_LIST, "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n");
        let stderr = "E: Failed to fetch https://enterprise.proxmox.com/debian/pve/dists/trixie/InRelease  401  Unauthorized\n";
        fake.on(move |_, _| {
            Some(Ok(Output { code: Some(100), stdout: String::new(), stderr: stderr.to_owned() }))
        });
        let error = look(&fake.node(), TOOL_TIMEOUT).unwrap_err().to_string();
        assert!(
            error.contains("401  Unauthorized") && error.contains("-e pve_repository=no-subscription"),
            "{error}"
        );
    }
}
