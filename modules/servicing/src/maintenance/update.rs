//! Updates the packages on this node. The update runs as an operation, because a lost connection must never interrupt
//! dpkg. An interrupted update is resumed.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::package_version;
use host::{Cmd, Node};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use tools::apt::{self, Change};
use tools::{efi, grub, packages, reboot_required};

use super::reboots::{self, Reasons};
use crate::resumable::resumable;

const TOOL_TIMEOUT: Duration = Duration::from_secs(60);
/// Packages that a Proxmox VE node cannot work without. apt proposes to remove them if a repository is missing.
const ESSENTIAL_PACKAGES: [&str; 9] = [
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

/// Packages that install GRUB on the EFI partition at /boot/efi.
const EFI_PACKAGES: [&str; 2] = ["grub-efi-amd64", "grub-cloud-amd64"];

/// Packages whose major version identifies a release, each with the product name and a hint on how to upgrade to the
/// next release.
const RELEASE_PACKAGES: [(&str, &str, &str); 5] = [
    ("pve-manager", "Proxmox VE", PVE_UPGRADE_HINT),
    ("proxmox-ve", "Proxmox VE", PVE_UPGRADE_HINT),
    ("base-files", "Debian", PVE_UPGRADE_HINT),
    ("ceph-common", "Ceph", CEPH_UPGRADE_HINT),
    ("ceph-osd", "Ceph", CEPH_UPGRADE_HINT),
];
const PVE_UPGRADE_HINT: &str = "upgrade with sddc.pve.upgrade";
const CEPH_UPGRADE_HINT: &str =
    "upgrade with sddc.pve.upgrade -e pve_upgrade_ceph=RELEASE, which starts with the monitors";

/// A request to update this node's packages.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of this node.
    pub own: String,
}

/// Returns the operation's target for the journal.
pub fn target(own_name: &str) -> String {
    format!("packages of {own_name}")
}

/// The pending updates and reboot reasons of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingUpdates {
    /// Packages that would change.
    pub packages: Vec<Change>,
    /// Reasons to reboot the node in its current state.
    pub reboot: Reasons,
    /// Reasons why the node will need a reboot after the update.
    pub reboot_after: Vec<String>,
    /// The pinned kernel, if it keeps a kernel of this update from booting.
    pub pinned_kernel: Option<String>,
    /// Packages that an earlier update left half-configured.
    pub unfinished: Vec<String>,
    /// Packages whose updates apt has kept back.
    pub kept_back: Vec<String>,
}

/// Refreshes apt's package lists and returns the pending updates. Fails if the lists cannot be refreshed or the update
/// is unsafe, for example because it would remove essential Proxmox VE packages.
pub fn find_updates(node: &Node, timeout: Duration) -> anyhow::Result<PendingUpdates> {
    if let Err(error) = apt::refresh(node, timeout) {
        let is_enterprise = apt::sources(node)?.iter().any(|source| source.uses_host(apt::ENTERPRISE_HOST));
        let remedy = if is_enterprise && !apt::has_subscription(node)? {
            "the enterprise repository requires a subscription: enter a subscription key, or run sddc.pve.site \
             with -e pve_repository=no-subscription"
        } else {
            "fix the source that apt reports, or wait until it is reachable"
        };
        bail!("apt cannot read its package sources ({error:#}): {remedy}");
    }
    let unfinished = packages::unfinished(node)?;
    // apt cannot simulate an update while packages are half-configured.
    let (changes, kept_back) =
        if unfinished.is_empty() { apt::pending_updates(node, TOOL_TIMEOUT)? } else { Default::default() };
    let removed = essential_removals(&changes);
    ensure!(
        removed.is_empty(),
        "the update would remove {}: a package source is missing or belongs to a different release; see \"apt-get \
         --simulate dist-upgrade\"",
        removed.join(", ")
    );
    if let Some(message) = release_change(&changes) {
        bail!("{message}");
    }
    if let Some((problem, remedy)) = grub::grub_pc_conflict(node, &changes) {
        bail!("{problem}: {remedy}");
    }
    if changes.iter().any(|change| change.name == "grub-pc" && change.to.is_some())
        && let Some(problem) = grub::install_device_problem(node)?
    {
        bail!("{problem}: {}", grub::INSTALL_DEVICE_REMEDY);
    }
    let kernels: Vec<_> = changes.iter().filter_map(new_kernel).collect();
    // A new kernel does not boot if another one is pinned or newer.
    let next_kernel = reboot_required::next_kernel_with(node, &kernels)?;
    let booted =
        changes.iter().filter(|change| next_kernel.is_some() && new_kernel(change) == next_kernel.as_deref());
    let reboot_after = booted.map(|change| format!("{} installs a new kernel", change.name)).collect();
    let pinned_kernel = reboot_required::pinned_kernel(node)?.filter(|_| !kernels.is_empty());
    if !kernels.is_empty() {
        ensure_space_for_kernel(node)?;
    }
    Ok(PendingUpdates {
        packages: changes,
        reboot: reboots::current_reasons(node)?,
        reboot_after,
        pinned_kernel,
        unfinished,
        kept_back,
    })
}

/// Returns a message for each copy of GRUB that these changes would leave behind.
pub fn loaders_left_behind(node: &Node, changes: &[Change]) -> Vec<String> {
    if !changes.iter().any(|change| change.to.is_some() && EFI_PACKAGES.contains(&change.name.as_str())) {
        return Vec::new();
    }
    efi::unmaintained_loaders(node).unwrap_or_else(unchecked_partitions)
}

/// Returns a message for each outdated copy of GRUB that may keep the node from booting. A copy is harmless if the node
/// has booted since GRUB was last installed.
pub fn boot_problems(node: &Node) -> Vec<String> {
    let outdated = reboots::is_modified_since_boot(node, efi::IMAGE)
        .and_then(|is_new| if is_new { efi::outdated_loaders(node) } else { Ok(Vec::new()) });
    match outdated {
        Ok(loaders) => {
            loaders.iter().map(|loader| format!("{loader} is not the new version of GRUB")).collect()
        }
        Err(error) => unchecked_partitions(error),
    }
}

fn unchecked_partitions(error: anyhow::Error) -> Vec<String> {
    vec![format!("could not check the EFI partitions: {error:#}")]
}

/// Returns the essential Proxmox VE packages that these changes would remove.
pub fn essential_removals(changes: &[Change]) -> Vec<&str> {
    let removed = changes.iter().filter(|change| change.to.is_none()).map(|change| change.name.as_str());
    removed.filter(|name| ESSENTIAL_PACKAGES.contains(name)).collect()
}

/// Space that a kernel needs, in MiB: the total including its modules, and the part that is stored in /boot.
const KERNEL_SPACE_MIB: [(&str, u64); 2] = [("/", 1024), ("/boot", 200)];

/// Fails if there is not enough free space for a new kernel. Otherwise dpkg would stop partway through, while the node
/// is out of service.
fn ensure_space_for_kernel(node: &Node) -> anyhow::Result<()> {
    let args = ["--portability", "--block-size=1024", "--", "/", "/boot"];
    let output = node.run(&Cmd::new("df", args, TOOL_TIMEOUT))?;
    for line in output.stdout.lines().skip(1) {
        let [_, _, _, free, _, mount_point] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            continue;
        };
        let needed =
            KERNEL_SPACE_MIB.iter().find(|(path, _)| *path == mount_point).map_or(0, |(_, needed)| *needed);
        let free = free.parse::<u64>().map_or(needed, |free| free >> 10);
        ensure!(
            free >= needed,
            "only {free} MiB are free on {mount_point}, but a new kernel needs {needed} MiB: remove old kernels with \
             \"apt-get autoremove --purge\""
        );
    }
    Ok(())
}

/// Returns an error message if the changes would install a different major release. That is more than an update,
/// because the existing configuration may not be valid in the new release.
fn release_change(changes: &[Change]) -> Option<String> {
    RELEASE_PACKAGES.iter().find_map(|(name, product, hint)| {
        let change = changes.iter().find(|change| change.name == *name)?;
        let (from, to) = (package_version::major(change.from.as_deref()?)?, package_version::major(change.to.as_deref()?)?);
        (from != to).then(|| {
            format!(
                "the package sources provide {product} {to}, but this node has {from}. That is a new major release, \
                 not an update: {hint}. To update within release {from}, point the sources back to it"
            )
        })
    })
}

/// Returns the version of the kernel that the change installs. Each kernel is a separate package, such as
/// `proxmox-kernel-6.17.2-1-pve-signed`.
fn new_kernel(change: &Change) -> Option<&str> {
    let suffix = change.name.strip_prefix("proxmox-kernel-").or(change.name.strip_prefix("pve-kernel-"))?;
    let version = suffix.trim_end_matches("-signed");
    (change.from.is_none() && change.to.is_some() && version.ends_with("-pve")).then_some(version)
}

/// The result of an update.
#[derive(Debug, Deserialize, Serialize)]
pub struct Updated {
    /// The reasons to reboot the node.
    pub reboot: Vec<String>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = Updated;

    resumable!(kind: "update", target: target, run: |run, _| run_phases(run));

    /// Resumes an interrupted update.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Updated>> {
        if run.mark_value(Self::KIND).is_none() {
            return Ok(None);
        }
        run_phases(run).map(Some)
    }
}

fn run_phases(run: &mut Run<'_>) -> anyhow::Result<Updated> {
    run.step("update the packages", |run| {
        // Allow extra time, so that dpkg is not killed just after the deadline has passed.
        let timeout = run.deadline.remaining(run.node) + Duration::from_secs(120);
        apt::update(run.node, timeout).context("run again to continue where dpkg stopped")?;
        Ok(((), String::new()))
    })?;
    run.step("look at what is left", |run| {
        let unfinished = packages::unfinished(run.node)?;
        ensure!(unfinished.is_empty(), "some packages are not configured: {}", unfinished.join(", "));
        // The update restarts services, and the node must have rejoined the cluster before it is rebooted.
        observe::wait_until_writable(run.node, run.deadline)?;
        Ok(((), "all packages are configured".to_owned()))
    })?;
    let reboot = reboots::current_reasons(run.node)?;
    reboots::record_attempt(run.node, &reboot)?;
    Ok(Updated { reboot: reboot.pending })
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use host::Output;

    use super::*;

    /// Returns a node on which apt prints `simulated` for a simulated update.
    fn node_with_updates(simulated: &'static str) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/proc/sys/kernel/osrelease", "6.14.8-2-pve\n");
        fake.on(move |_, cmd| {
            let is_apt = cmd.program == "env" && cmd.line().contains(" apt-get ");
            let stdout = if cmd.line().contains("--simulate") { simulated.to_owned() } else { String::new() };
            is_apt.then(|| Ok(Output { code: Some(0), stdout, stderr: String::new() }))
        });
        fake
    }

    #[test]
    fn new_kernel_is_reported_as_requiring_a_reboot() {
        let fake = node_with_updates(
            "Inst proxmox-kernel-6.17 [6.17.1-1] (6.17.2-1 P [all])\nInst proxmox-kernel-6.17.2-1-pve-signed (6.17.2-1 P [amd64])\n",
        );
        let updates = find_updates(&fake.node(), TOOL_TIMEOUT).unwrap();
        assert_eq!((updates.packages.len(), updates.reboot.pending.len()), (2, 0));
        assert_eq!(updates.reboot_after, ["proxmox-kernel-6.17.2-1-pve-signed installs a new kernel"]);
    }

    #[test]
    fn new_kernel_requires_no_reboot_if_another_one_is_pinned_or_newer() {
        let fake = node_with_updates("Inst proxmox-kernel-6.17.2-1-pve-signed (6.17.2-1 P [amd64])\n");
        let forecast = || {
            let updates = find_updates(&fake.node(), TOOL_TIMEOUT).unwrap();
            (updates.reboot_after.len(), updates.pinned_kernel)
        };
        fake.write("/boot/vmlinuz-6.14.8-2-pve", "");
        assert_eq!(forecast(), (1, None));
        fake.write("/etc/kernel/proxmox-boot-pin", "6.14.8-2-pve\n");
        assert_eq!(forecast(), (0, Some("6.14.8-2-pve".to_owned())));
        fake.write("/etc/kernel/proxmox-boot-pin", "");
        fake.write("/boot/vmlinuz-7.0.1-1-pve", "");
        assert_eq!(forecast(), (0, None));
    }

    #[test]
    fn kernel_update_is_refused_up_front_without_enough_free_space() {
        let fake = node_with_updates("Inst proxmox-kernel-6.17.2-1-pve-signed (6.17.2-1 P [amd64])\n");
        fake.answer(
            "df --portability --block-size=1024 -- / /boot",
            0,
            "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/md1 98497780 4012345 89438888 5% /\n/dev/md0 498000 400000 \
             61440 87% /boot\n",
        );
        let error = find_updates(&fake.node(), TOOL_TIMEOUT).unwrap_err().to_string();
        assert!(error.starts_with("only 60 MiB are free on /boot, but a new kernel needs 200"), "{error}");
    }

    #[test]
    fn grub_update_is_refused_while_its_install_disk_is_missing() {
        for (simulated, is_refused) in [
            ("Inst grub-pc [2.12-8] (2.12-9 P [amd64])\n", true),
            ("Inst vim [9.0] (9.1 D [amd64])\n", false),
        ] {
            let fake = node_with_updates(simulated);
            fake.write(
                "/var/lib/dpkg/status",
                "Package: grub-pc\nStatus: install ok installed\nVersion: 2.12-8\n",
            );
            fake.write("/boot/grub/i386-pc/core.img", "");
            fake.answer("debconf-show grub-pc", 0, "* grub-pc/install_devices: /dev/disk/by-id/ata-A\n");
            let error = find_updates(&fake.node(), TOOL_TIMEOUT).err().map(|error| error.to_string());
            assert_eq!(error.is_some_and(|error| error.contains("ata-A no longer exists")), is_refused);
        }
    }

    #[test]
    fn installing_grub_pc_over_the_grub_of_a_cloud_image_is_refused() {
        let fake = node_with_updates("Inst grub-pc (2.12-9 P [amd64])\n");
        find_updates(&fake.node(), TOOL_TIMEOUT).unwrap();
        fake.write("/boot/grub/i386-pc/core.img", "");
        assert!(
            find_updates(&fake.node(), TOOL_TIMEOUT).unwrap_err().to_string().contains("Pin-Priority -1")
        );
    }

    #[test]
    fn update_that_would_remove_proxmox_ve_is_refused() {
        let error =
            find_updates(&node_with_updates("Remv proxmox-ve [9.1.0]\nRemv vim [9]\n").node(), TOOL_TIMEOUT)
                .unwrap_err()
                .to_string();
        assert!(error.starts_with("the update would remove proxmox-ve: "), "{error}");
    }

    #[test]
    fn update_to_another_major_release_is_refused() {
        for (simulated, expected) in [
            ("Inst proxmox-ve [8.4.0] (9.1.0 P [all])\n", "provide Proxmox VE 9, but this node has 8"),
            ("Inst base-files [12.4+deb12u12] (13.8 D [all])\n", "provide Debian 13"),
            ("Inst ceph-osd [18.2.7-pve1] (19.2.3-pve1 P [all])\n", "provide Ceph 19, but this node has 18"),
        ] {
            let error =
                find_updates(&node_with_updates(simulated).node(), TOOL_TIMEOUT).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(
            find_updates(
                &node_with_updates("Inst proxmox-ve [9.0.0] (9.1.0 P [all])\n").node(),
                TOOL_TIMEOUT
            )
            .is_ok()
        );
    }

    #[test]
    fn source_that_requires_a_subscription_is_reported_with_a_remedy() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(
            apt::SOURCES_LIST,
            "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n",
        );
        let stderr = "E: Failed to fetch https://enterprise.proxmox.com/debian/pve/dists/trixie/InRelease  401  Unauthorized\n";
        fake.on(move |_, _| {
            Some(Ok(Output { code: Some(100), stdout: String::new(), stderr: stderr.to_owned() }))
        });
        let error = find_updates(&fake.node(), TOOL_TIMEOUT).unwrap_err().to_string();
        assert!(
            error.contains("401  Unauthorized") && error.contains("-e pve_repository=no-subscription"),
            "{error}"
        );
    }
}
