//! Checks whether Proxmox VE can be installed successfully on a Debian host. The checks do not modify the host.

use std::cell::OnceCell;
use std::time::Duration;

use formats::check::Check;
use formats::finding::Finding;
use formats::interfaces::edit;
use host::{Cmd, Node};
use tools::{efi, grub, nic_names, packages};

use super::conversion::NetworkConversion;
use super::name::HostName;
use super::sources::DryRunResult;
use super::usage::Usage;
use super::{Request, running_kernel, sources};
use crate::network::{self, DesiredInterface};

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The checks that run before the first stage of the installation.
pub const CHECKS: &[Check<CheckFn>] = &[
    Check::mandatory(
        "debian-release",
        "The host runs Debian 12 or 13 on amd64.",
        "Install Debian 13 for amd64.",
        check_release,
    ),
    Check::error(
        "debian-supported",
        "The Proxmox VE version for this Debian release is still supported.",
        "Install Debian 13, or ignore this check to join a cluster that runs the older version.",
        check_supported,
    ),
    Check::error(
        "debian-machine",
        "The host is not a container.",
        "Use a physical or virtual machine.",
        check_not_container,
    ),
    Check::mandatory(
        "debian-boot",
        "The host boots with GRUB, which can be updated and can start the Proxmox kernel.",
        "Boot from the host's own disk with GRUB. The message states what is missing.",
        check_boot,
    ),
    Check::error(
        "debian-efi",
        "The Proxmox packages would update every copy of GRUB that UEFI can start.",
        "Mirror the EFI partitions, or remove the boot loader. If the firmware never starts it, ignore this \
         check.",
        check_efi_loaders,
    ),
    Check::error(
        "debian-fallback",
        "If the Proxmox kernel fails to start, a reset boots the Debian kernel again.",
        "Make sure that you have a console or a rescue system, then ignore this check.",
        check_fallback,
    ),
    Check::error(
        "debian-modules",
        "No kernel module built by DKMS would be missing after the installation.",
        "Make sure that the host boots and has a working network without these modules, then ignore this \
         check.",
        check_modules,
    ),
    Check::error(
        "debian-space",
        "There is enough free space for the packages and the kernel.",
        "Free up disk space, or enlarge the file system.",
        check_space,
    ),
    Check::mandatory(
        "debian-name",
        "The node has a valid name and an address.",
        "Set `pve_node_name` to a name that consists of letters, digits and hyphens.",
        check_name,
    ),
    Check::mandatory(
        "debian-network",
        "The requested networks can be built from the host's NICs.",
        "Correct `pve_networks`.",
        check_networks,
    ),
    Check::error(
        "debian-links",
        "No interface, route or rule is lost when the current network management service is replaced.",
        "Ignore this check if another service creates the item, if you do not need it, or if you will add it \
         afterwards.",
        check_links,
    ),
    Check::warning(
        "debian-cards",
        "Each NIC in use is certain to keep its name.",
        "Pin the NIC's name with a `.link` file, or check its network after the installation.",
        check_nic_names,
    ),
    Check::warning(
        "debian-lease",
        "No address is assigned by DHCP, because Proxmox VE requires static addresses.",
        "Make sure that the DHCP server does not assign the address to another host.",
        check_lease,
    ),
    Check::mandatory(
        "debian-ports",
        "The ports that Proxmox VE needs are free.",
        "Stop the service that uses the port, or move it to another port.",
        check_ports,
    ),
    Check::error(
        "debian-unused",
        "The host is not in use: it has no listening services and no data.",
        "If it is acceptable to rename the host and reboot it twice, add it to `pve_convert`.",
        check_unused,
    ),
    Check::mandatory(
        "debian-sources",
        "All APT sources are readable, and Proxmox VE can be installed from them.",
        "Correct the source given in the message, or set `pve_mirror`.",
        check_installable,
    ),
    Check::error(
        "debian-removals",
        "The installation removes only packages that Proxmox VE replaces.",
        "If these packages may be removed, ignore this check.",
        check_removals,
    ),
    Check::mandatory(
        "debian-kernels",
        "No package other than the kernel headers depends on the Debian kernels, which are removed at the \
         end.",
        "Remove the packages listed in the message.",
        check_kernels,
    ),
];

const TIMEOUT: Duration = Duration::from_secs(30);
const EFI: &str = "/sys/firmware/efi";
/// Free space required, in MiB: for the installed packages, the package archives and a kernel.
const REQUIRED_SPACE: [(&str, u64); 3] = [("/usr", 3072), ("/var", 1024), ("/boot", 200)];
/// Name prefixes of the packages for which Proxmox VE provides its own replacement.
const REPLACED: [&str; 9] =
    ["ifupdown", "ifenslave", "vlan", "systemd-timesyncd", "ntp", "firmware-", "grub", "shim", "qemu-utils"];

/// The host to check and the requested installation.
pub struct Subject<'a> {
    node: &'a Node,
    request: &'a Request,
    interfaces: &'a [DesiredInterface],
    bridge: Option<&'a str>,
    usage: &'a Usage,
    dry_run: OnceCell<Result<DryRunResult, String>>,
}

impl<'a> Subject<'a> {
    /// Creates the subject. `interfaces` and `bridge` are the arguments that [`network::prepare`] will receive after
    /// the installation.
    pub fn new(
        node: &'a Node,
        request: &'a Request,
        interfaces: &'a [DesiredInterface],
        bridge: Option<&'a str>,
        usage: &'a Usage,
    ) -> Self {
        Self { node, request, interfaces, bridge, usage, dry_run: OnceCell::new() }
    }

    /// Returns the content that /etc/network/interfaces will have once the installation is complete.
    pub fn network(&self) -> anyhow::Result<String> {
        let (node_name, NetworkConversion { file, text, links, .. }) = self.plan_conversion()?;
        let after = network::predict(&file, self.interfaces, self.bridge, &links)?;
        let is_lost = file.owner(node_name.address).is_some() && after.owner(node_name.address).is_none();
        anyhow::ensure!(!is_lost, "the node would lose its address {}", node_name.address);
        edit(&text, &after, &file.differing(&after))
    }

    fn plan_conversion(&self) -> anyhow::Result<(HostName, NetworkConversion)> {
        let name = HostName::find(self.node, self.request)?;
        NetworkConversion::plan(self.node, name.address).map(|conversion| (name, conversion))
    }

    fn dry_run(&self) -> &Result<DryRunResult, String> {
        self.dry_run.get_or_init(|| {
            sources::simulate_installation(self.node, self.request).map_err(|error| format!("{error:#}"))
        })
    }

    fn output(&self, program: &str, args: &[&str]) -> anyhow::Result<String> {
        Ok(self.node.run(&Cmd::new(program, args.iter().copied(), TIMEOUT))?.stdout.trim().to_owned())
    }

    /// Reads an EFI variable, omitting the first four bytes, which hold its attributes.
    fn efi_variable(&self, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let directory = format!("{EFI}/efivars");
        let file = self.node.list(&directory)?.into_iter().find(|file| file.split('-').next() == Some(name));
        let bytes =
            file.map(|file| self.node.read_bytes(&format!("{directory}/{file}"))).transpose()?.flatten();
        Ok(bytes.map(|bytes| bytes.into_iter().skip(4).collect()))
    }
}

fn check_release(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    const HINT: &str = "install Debian 13 for amd64, or use the Proxmox VE installer";
    let release = match sources::release(subject.node) {
        Ok(release) => release,
        Err(error) => return Finding::failed(format!("{error:#}"), HINT),
    };
    match subject.output("dpkg", &["--print-architecture"])?.as_str() {
        "amd64" => {
            Finding::passed(format!("Debian {} is the base for Proxmox VE {}", release.suite, release.pve))
        }
        other => Finding::failed(format!("the host runs Debian for {other}"), HINT),
    }
}

fn check_supported(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match sources::release(subject.node) {
        Ok(release) if !release.is_supported => Finding::failed(
            format!(
                "Debian {} is the base for Proxmox VE {}, which no longer receives updates",
                release.suite, release.pve
            ),
            "install Debian 13, or ignore this check to join a cluster that runs that version",
        ),
        Ok(_) => Finding::passed(""),
        Err(_) => Finding::skipped("the Debian release is not recognised"),
    }
}

fn check_not_container(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match subject.output("systemd-detect-virt", &["--container"])?.as_str() {
        "none" => Finding::passed(""),
        kind => Finding::failed(
            format!("the host is a container ({kind}) and cannot boot its own kernel"),
            "use a physical or virtual machine",
        ),
    }
}

fn check_boot(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (node, kernel) = (subject.node, running_kernel(subject.node)?);
    let is_installed =
        |package: &str| packages::versions(node, &[package]).map(|versions| !versions.is_empty());
    // The value is encoded in UTF-16.
    let loader: Vec<u8> =
        subject.efi_variable("LoaderInfo")?.unwrap_or_default().into_iter().step_by(2).collect();
    if loader.starts_with(b"systemd-boot") || grub::entry(node, &kernel)?.is_none() {
        return Finding::failed(
            format!("kernel {kernel} was not booted from the GRUB menu"),
            "boot the host from its own disk with GRUB, not with a kernel supplied by the hosting provider",
        );
    }
    if subject.efi_variable("SecureBoot")?.is_some_and(|value| value == [1]) {
        return Finding::failed(
            "Secure Boot is enabled, and the Debian shim cannot start the Proxmox kernel",
            "disable Secure Boot in the firmware until Proxmox VE is installed",
        );
    }
    if node.exists(EFI) && !is_installed("grub-efi-amd64")? && !is_installed("grub-cloud-amd64")? {
        return Finding::failed(
            "the host boots with UEFI, but no installed package keeps its boot loader up to date",
            "install the grub-efi-amd64 package",
        );
    }
    if let Some(problem) = grub::install_device_problem(node)? {
        return Finding::failed(problem, grub::INSTALL_DEVICE_REMEDY);
    }
    Finding::passed(format!("GRUB boots {kernel}"))
}

fn check_efi_loaders(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let lines = efi::unmaintained_loaders(subject.node)?;
    Finding::failed_if_any(
        &lines,
        &format!("{}. If the firmware never starts them, ignore this check", efi::REMEDY),
    )
}

fn check_fallback(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let mount_info =
        subject.output("findmnt", &["--noheadings", "--output", "SOURCE,FSTYPE", "--target", "/boot"])?;
    let is_unwritable_by_grub = |field: &&str| {
        ["/dev/md", "/dev/mapper/", "/dev/dm-"].iter().any(|prefix| field.starts_with(prefix))
            || ["zfs", "btrfs"].contains(field)
    };
    match mount_info.split_whitespace().find(is_unwritable_by_grub) {
        Some(location) => Finding::failed(
            format!(
                "GRUB cannot write to /boot on {location}, so a kernel that fails to start would be retried on every \
                 boot"
            ),
            "make sure that you have a console or a rescue system, then ignore this check",
        ),
        None => Finding::passed(""),
    }
}

fn check_modules(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut dkms_modules = subject.node.list("/var/lib/dkms")?;
    dkms_modules.retain(|name| subject.node.files().is_dir(&format!("/var/lib/dkms/{name}")));
    let dkms_modules: Vec<String> =
        dkms_modules.iter().map(|name| format!("kernel module {name} was built by DKMS")).collect();
    Finding::failed_if_any(
        &dkms_modules,
        "the Proxmox kernel will not have these modules. If the host works without them, ignore this check",
    )
}

fn check_space(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let args = [
        &["--output=avail,target", "--block-size=1M", "--"][..],
        &REQUIRED_SPACE.map(|(location, _)| location),
    ]
    .concat();
    let stdout = subject.output("df", &args)?;
    let rows = stdout.lines().skip(1).filter_map(|line| line.trim().split_once(' ')).zip(REQUIRED_SPACE);
    let rows: Vec<(u64, &str, u64)> = rows
        .map(|((free, mount), (_, needed))| Ok((free.parse()?, mount.trim(), needed)))
        .collect::<anyhow::Result<_>>()?;
    anyhow::ensure!(rows.len() == REQUIRED_SPACE.len(), "unexpected output from df");
    let mut shortages = Vec::new();
    for (free, mount, _) in &rows {
        let needed: u64 = rows.iter().filter(|(_, other, _)| other == mount).map(|(.., needed)| needed).sum();
        let line = format!("only {free} MiB are free on {mount}, but {needed} MiB are required");
        shortages.extend(Some(line).filter(|line| *free < needed && !shortages.contains(line)));
    }
    Finding::failed_if_any(&shortages, "free up disk space, or enlarge the file system")
}

fn check_name(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match HostName::find(subject.node, subject.request) {
        Ok(name) => Finding::passed(format!("{} with address {}", name.fqdn, name.address)),
        Err(error) => Finding::failed(
            format!("{error:#}"),
            "set pve_node_name to a name that consists of letters, digits and hyphens",
        ),
    }
}

fn check_networks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match (HostName::find(subject.node, subject.request), subject.network()) {
        (Err(_), _) => Finding::skipped("the node's address is unknown"),
        (_, Ok(_)) => Finding::passed(""),
        (_, Err(error)) => Finding::failed(format!("{error:#}"), "check pve_networks"),
    }
}

fn check_links(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (_, conversion) = subject.plan_conversion()?;
    let manager =
        if conversion.managers.is_empty() { "DHCP".to_owned() } else { conversion.managers.join(" and ") };
    let at_risk = conversion.not_converted(subject.node)?;
    let at_risk: Vec<String> = at_risk
        .iter()
        .map(|item| format!("{item} may be lost when the host stops using {manager}"))
        .collect();
    Finding::failed_if_any(
        &at_risk,
        "ignore this check if another service creates the item, if you do not need it, or if you will add it \
         afterwards",
    )
}

fn check_nic_names(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(
        &nic_names::inspect(subject.node)?.problems,
        "the Proxmox kernel may give the NIC a different name, and the automatic rollback protects only the \
         management connection. Check the NIC's network after the installation",
    )
}

fn check_lease(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (_, NetworkConversion { file, links, .. }) = subject.plan_conversion()?;
    let leased = links
        .iter()
        .flat_map(|link| &link.leased)
        .filter(|lease_address| file.owner(lease_address.addr()).is_some());
    let leased: Vec<String> =
        leased.map(|address| format!("the DHCP address {address} will become static")).collect();
    Finding::failed_if_any(
        &leased,
        "make sure that the DHCP server does not assign the address to another host",
    )
}

fn check_ports(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let listeners =
        subject.usage.ports.iter().flat_map(|(program, ports)| ports.iter().map(move |port| (program, port)));
    let conflicts = listeners.filter(|(_, port)| [85, 3128, 8006].contains(*port));
    let conflicts: Vec<String> =
        conflicts.map(|(program, port)| format!("{program} is listening on port {port}")).collect();
    Finding::failed_if_any(&conflicts, "Proxmox VE needs this port, so move the service to another one")
}

fn check_unused(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let uses =
        [("has ports opened by", subject.usage.services()), ("has data in", subject.usage.data.clone())];
    let uses = uses
        .iter()
        .filter(|(_, items)| !items.is_empty())
        .map(|(verb, items)| format!("{verb} {}", items.join(", ")));
    match uses.collect::<Vec<_>>().join(" and ").as_str() {
        "" => Finding::passed(""),
        description => Finding::failed(
            format!("the host {description}"),
            "services and data are kept, but the host will be renamed and rebooted twice. If that is acceptable, add \
             it to pve_convert or ignore this check",
        ),
    }
}

fn check_installable(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if sources::release(subject.node).is_err() {
        return Finding::skipped("the Debian release is not recognised");
    }
    match subject.dry_run() {
        Ok(DryRunResult { changes, .. }) => {
            Finding::passed(format!("{} packages would change", changes.len()))
        }
        Err(error) => {
            Finding::failed(error, "correct the APT source given in the message, or set pve_mirror")
        }
    }
}

fn check_removals(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(DryRunResult { changes, .. }) = subject.dry_run() else {
        return Finding::skipped("the installation could not be simulated");
    };
    let removed = changes.iter().filter(|change| change.to.is_none()).map(|change| &*change.name);
    match removed.filter(|name| !REPLACED.iter().any(|prefix| name.starts_with(prefix))).collect::<Vec<_>>()[..]
    {
        [] => Finding::passed(""),
        ref removed => Finding::failed(
            format!("apt would remove {}", removed.join(", ")),
            "these packages conflict with Proxmox VE. If they may be removed, ignore this check",
        ),
    }
}

fn check_kernels(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(DryRunResult { dependants, .. }) = subject.dry_run() else {
        return Finding::skipped("the installation could not be simulated");
    };
    let lines: Vec<String> = dependants
        .iter()
        .map(|name| format!("{name} depends on the Debian kernel or on os-prober"))
        .collect();
    Finding::failed_if_any(&lines, "remove that package first")
}
