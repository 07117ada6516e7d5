//! Whether the installation can end well on this machine. Nothing of it changes.

use std::cell::OnceCell;
use std::time::Duration;

use formats::check::Check;
use formats::finding::Finding;
use formats::interfaces::edit;
use host::{Cmd, Node};
use tools::{nic_names, efi, grub, packages};

use super::adoption::Adoption;
use super::name::Name;
use super::sources::Rehearsed;
use super::usage::Usage;
use super::{Request, running_kernel, sources};
use crate::network::{self, Wanted};

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// All of them.
pub const CHECKS: &[Check<Look>] = &[
    Check::mandatory(
        "debian-release",
        "The host runs Debian 12 or 13 on amd64.",
        "Install Debian 13 for amd64.",
        release,
    ),
    Check::error(
        "debian-supported",
        "The Proxmox VE version for this Debian release is still supported.",
        "Install Debian 13, or ignore this check to join a cluster that runs the older version.",
        supported,
    ),
    Check::error(
        "debian-machine",
        "The host is not a container.",
        "Use a physical or virtual machine.",
        machine,
    ),
    Check::mandatory(
        "debian-boot",
        "The host boots with GRUB, which can be updated and can start the Proxmox kernel.",
        "Boot from the host's own disk with GRUB. The message states what is missing.",
        boot,
    ),
    Check::error(
        "debian-efi",
        "UEFI cannot start a copy of GRUB that the Proxmox packages would leave outdated.",
        "Mirror the EFI partitions, or remove the boot loader. If the firmware never starts it, ignore this \
         check.",
        efi_loaders,
    ),
    Check::error(
        "debian-fallback",
        "If the Proxmox kernel fails to start, a reset boots the Debian kernel again.",
        "Make sure that you have a console or a rescue system, then ignore this check.",
        fallback,
    ),
    Check::error(
        "debian-modules",
        "No kernel module built by DKMS would be missing afterwards.",
        "Make sure that the host boots and has a working network without these modules, then ignore this \
         check.",
        modules,
    ),
    Check::error(
        "debian-space",
        "There is enough free space for the packages and the kernel.",
        "Free up disk space, or enlarge the file system.",
        space,
    ),
    Check::mandatory(
        "debian-name",
        "The node has a valid name and an address.",
        "Set `pve_node_name` to a name that consists of letters, digits and hyphens.",
        name,
    ),
    Check::mandatory(
        "debian-network",
        "The requested networks can be built from the host's NICs.",
        "Correct `pve_networks`.",
        networks,
    ),
    Check::error(
        "debian-links",
        "No interface, route or rule is lost when the current network management service is replaced.",
        "Ignore this check if another service creates the item, if you do not need it, or if you will add it \
         afterwards.",
        links,
    ),
    Check::warning(
        "debian-cards",
        "The name of each NIC in use can be pinned.",
        "Pin the NIC's name with a `.link` file, or check its network after the installation.",
        card_names,
    ),
    Check::warning(
        "debian-lease",
        "No address is assigned by DHCP, because Proxmox VE requires static addresses.",
        "Make sure that the DHCP server does not assign the address to another host.",
        lease,
    ),
    Check::mandatory(
        "debian-ports",
        "The ports that Proxmox VE needs are free.",
        "Stop the service that uses the port, or move it to another port.",
        ports,
    ),
    Check::error(
        "debian-unused",
        "The host is not in use: it has no listening services and no data.",
        "If the host may be renamed and rebooted twice, add it to `pve_convert`.",
        unused,
    ),
    Check::mandatory(
        "debian-sources",
        "All APT sources are readable, and Proxmox VE can be installed from them.",
        "Correct the source given in the message, or set `pve_mirror`.",
        installable,
    ),
    Check::error(
        "debian-removals",
        "The installation removes only packages that Proxmox VE replaces.",
        "If these packages may be removed, ignore this check.",
        removals,
    ),
    Check::mandatory(
        "debian-kernels",
        "No package other than the kernel headers depends on the Debian kernels, which are removed at the \
         end.",
        "Remove the packages listed in the message.",
        kernels,
    ),
];

const TIMEOUT: Duration = Duration::from_secs(30);
const EFI: &str = "/sys/firmware/efi";
/// MiB for packages, for their archives, and for a kernel.
const ROOM: [(&str, u64); 3] = [("/usr", 3072), ("/var", 1024), ("/boot", 200)];
/// Beginnings of the names of packages that Proxmox VE has its own of.
const REPLACED: [&str; 9] =
    ["ifupdown", "ifenslave", "vlan", "systemd-timesyncd", "ntp", "firmware-", "grub", "shim", "qemu-utils"];

/// A machine, and what it is to become.
pub struct Subject<'a> {
    node: &'a Node,
    request: &'a Request,
    interfaces: &'a [Wanted],
    bridge: Option<&'a str>,
    usage: &'a Usage,
    rehearsed: OnceCell<Result<Rehearsed, String>>,
}

impl<'a> Subject<'a> {
    /// `interfaces` and `bridge` are as [`network::inspect`] takes them afterwards.
    pub fn new(
        node: &'a Node,
        request: &'a Request,
        interfaces: &'a [Wanted],
        bridge: Option<&'a str>,
        usage: &'a Usage,
    ) -> Self {
        Self { node, request, interfaces, bridge, usage, rehearsed: OnceCell::new() }
    }

    /// /etc/network/interfaces in the end.
    pub fn network(&self) -> anyhow::Result<String> {
        let (own, Adoption { file, text, links, .. }) = self.adoption()?;
        let after = network::foresee(&file, self.interfaces, self.bridge, &links)?;
        let is_lost = file.owner(own.address).is_some() && after.owner(own.address).is_none();
        anyhow::ensure!(!is_lost, "the node would lose its address {}", own.address);
        edit(&text, &after, &file.differing(&after))
    }

    fn adoption(&self) -> anyhow::Result<(Name, Adoption)> {
        let name = Name::find(self.node, self.request)?;
        Adoption::look(self.node, name.address).map(|adoption| (name, adoption))
    }

    fn rehearsed(&self) -> &Result<Rehearsed, String> {
        self.rehearsed
            .get_or_init(|| sources::rehearse(self.node, self.request).map_err(|error| format!("{error:#}")))
    }

    fn output(&self, program: &str, args: &[&str]) -> anyhow::Result<String> {
        Ok(self.node.run(&Cmd::new(program, args.iter().copied(), TIMEOUT))?.stdout.trim().to_owned())
    }

    /// The value of a variable of the firmware; the first four bytes are its attributes.
    fn efi_variable(&self, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let folder = format!("{EFI}/efivars");
        let file = self.node.list(&folder)?.into_iter().find(|file| file.split('-').next() == Some(name));
        let bytes = file.map(|file| self.node.read_bytes(&format!("{folder}/{file}"))).transpose()?.flatten();
        Ok(bytes.map(|bytes| bytes.into_iter().skip(4).collect()))
    }
}

fn release(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    const HINT: &str = "install Debian 13 for amd64, or Proxmox VE by its installer";
    let release = match sources::release(subject.node) {
        Ok(release) => release,
        Err(error) => return Finding::failed(format!("{error:#}"), HINT),
    };
    match subject.output("dpkg", &["--print-architecture"])?.as_str() {
        "amd64" => Finding::passed(format!("Debian {} takes Proxmox VE {}", release.suite, release.pve)),
        other => Finding::failed(format!("the machine runs Debian for {other}"), HINT),
    }
}

fn supported(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match sources::release(subject.node) {
        Ok(release) if !release.is_supported => Finding::failed(
            format!("Debian {} takes Proxmox VE {}, which gets no more updates", release.suite, release.pve),
            "install Debian 13, or ignore this check to join a cluster of that version",
        ),
        Ok(_) => Finding::passed(""),
        Err(_) => Finding::skipped("the release is not known"),
    }
}

fn machine(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match subject.output("systemd-detect-virt", &["--container"])?.as_str() {
        "none" => Finding::passed(""),
        kind => Finding::failed(
            format!("this is a container ({kind}), which can't boot a kernel"),
            "use a physical or a virtual machine",
        ),
    }
}

fn boot(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (node, kernel) = (subject.node, running_kernel(subject.node)?);
    let has = |package: &str| packages::versions(node, &[package]).map(|found| !found.is_empty());
    // In UTF-16.
    let loader: Vec<u8> =
        subject.efi_variable("LoaderInfo")?.unwrap_or_default().into_iter().step_by(2).collect();
    if loader.starts_with(b"systemd-boot") || grub::entry(node, &kernel)?.is_none() {
        return Finding::failed(
            format!("the kernel {kernel} was not booted from GRUB's menu"),
            "let the machine boot from its own disk with GRUB, and not a kernel of the hoster",
        );
    }
    if subject.efi_variable("SecureBoot")?.is_some_and(|value| value == [1]) {
        return Finding::failed(
            "Secure Boot is on, and Debian's shim does not start Proxmox's kernel",
            "switch it off in the firmware until Proxmox VE is installed",
        );
    }
    if node.exists(EFI) && !has("grub-efi-amd64")? && !has("grub-cloud-amd64")? {
        return Finding::failed(
            "the machine boots by UEFI, and no package keeps that boot loader up to date",
            "install the package grub-efi-amd64",
        );
    }
    if let Some(fault) = grub::install_device_problem(node)? {
        return Finding::failed(fault, grub::INSTALL_DEVICE_REMEDY);
    }
    Finding::passed(format!("GRUB boots {kernel}"))
}

fn efi_loaders(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let lines = efi::unmaintained_loaders(subject.node)?;
    Finding::failed_if_any(
        &lines,
        &format!("{}; if the firmware never starts it, ignore this check", efi::REMEDY),
    )
}

fn fallback(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let found =
        subject.output("findmnt", &["--noheadings", "--output", "SOURCE,FSTYPE", "--target", "/boot"])?;
    let is_beyond_grub = |word: &&str| {
        ["/dev/md", "/dev/mapper/", "/dev/dm-"].iter().any(|start| word.starts_with(start))
            || ["zfs", "btrfs"].contains(word)
    };
    match found.split_whitespace().find(is_beyond_grub) {
        Some(place) => Finding::failed(
            format!(
                "GRUB can't write to /boot on {place}: a kernel that does not start at all would be tried forever"
            ),
            "make sure that you have a console or a rescue system, and ignore this check",
        ),
        None => Finding::passed(""),
    }
}

fn modules(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut built = subject.node.list("/var/lib/dkms")?;
    built.retain(|name| subject.node.path(&format!("/var/lib/dkms/{name}")).is_dir());
    let built: Vec<String> = built.iter().map(|name| format!("DKMS has built {name}")).collect();
    Finding::failed_if_any(
        &built,
        "Proxmox's kernel boots without it: if the machine can too, ignore this check",
    )
}

fn space(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let args =
        [&["--output=avail,target", "--block-size=1M", "--"][..], &ROOM.map(|(place, _)| place)].concat();
    let listed = subject.output("df", &args)?;
    let rows = listed.lines().skip(1).filter_map(|line| line.trim().split_once(' ')).zip(ROOM);
    let rows: Vec<(u64, &str, u64)> = rows
        .map(|((free, mount), (_, needed))| Ok((free.parse()?, mount.trim(), needed)))
        .collect::<anyhow::Result<_>>()?;
    anyhow::ensure!(rows.len() == ROOM.len(), "the output of df is not as expected");
    let mut short = Vec::new();
    for (free, mount, _) in &rows {
        let needed: u64 = rows.iter().filter(|(_, other, _)| other == mount).map(|(.., needed)| needed).sum();
        let line = format!("{free} MiB are free on {mount}, and {needed} are needed");
        short.extend(Some(line).filter(|line| *free < needed && !short.contains(line)));
    }
    Finding::failed_if_any(&short, "free some space, or enlarge the file system")
}

fn name(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match Name::find(subject.node, subject.request) {
        Ok(name) => Finding::passed(format!("{} on {}", name.full, name.address)),
        Err(error) => {
            Finding::failed(format!("{error:#}"), "set pve_node_name to letters, digits and hyphens")
        }
    }
}

fn networks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match (Name::find(subject.node, subject.request), subject.network()) {
        (Err(_), _) => Finding::skipped("the node's address is not known"),
        (_, Ok(_)) => Finding::passed(""),
        (_, Err(error)) => Finding::failed(format!("{error:#}"), "check pve_networks"),
    }
}

fn links(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (_, adoption) = subject.adoption()?;
    let manager =
        if adoption.managers.is_empty() { "DHCP".to_owned() } else { adoption.managers.join(" and ") };
    let left = adoption.left_behind(subject.node)?;
    let left: Vec<String> = left.iter().map(|one| format!("{one} may be gone with {manager}")).collect();
    Finding::failed_if_any(
        &left,
        "if another service makes it, you do not need it, or you add it afterwards, ignore this check",
    )
}

fn card_names(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    Finding::failed_if_any(
        &nic_names::inspect(subject.node)?.problems,
        "Proxmox's kernel may name it otherwise, and only the way in is on trial: check its network afterwards",
    )
}

fn lease(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (_, Adoption { file, links, .. }) = subject.adoption()?;
    let leased = links.iter().flat_map(|link| &link.leased).filter(|one| file.owner(one.addr()).is_some());
    let leased: Vec<String> =
        leased.map(|address| format!("the leased address {address} becomes a fixed one")).collect();
    Finding::failed_if_any(&leased, "make sure that the DHCP server gives it to nobody else")
}

fn ports(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let all =
        subject.usage.ports.iter().flat_map(|(program, ports)| ports.iter().map(move |port| (program, port)));
    let taken = all.filter(|(_, port)| [85, 3128, 8006].contains(*port));
    let taken: Vec<String> = taken.map(|(program, port)| format!("{program} has port {port}")).collect();
    Finding::failed_if_any(&taken, "Proxmox VE needs that port: give the service another one")
}

fn unused(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let signs = [("serves", subject.usage.services()), ("has data in", subject.usage.data.clone())];
    let signs = signs
        .iter()
        .filter(|(_, all)| !all.is_empty())
        .map(|(verb, all)| format!("{verb} {}", all.join(", ")));
    match Vec::from_iter(signs).join(" and ").as_str() {
        "" => Finding::passed(""),
        signs => Finding::failed(
            format!("the machine {signs}"),
            "these stay, but it is renamed and reboots twice: if that is right, name it in pve_convert, or ignore this check",
        ),
    }
}

fn installable(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if sources::release(subject.node).is_err() {
        return Finding::skipped("the release is not known");
    }
    match subject.rehearsed() {
        Ok(Rehearsed { changes, .. }) => Finding::passed(format!("{} packages change", changes.len())),
        Err(error) => Finding::failed(error, "correct the source that it names, or set pve_mirror"),
    }
}

fn removals(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(Rehearsed { changes, .. }) = subject.rehearsed() else {
        return Finding::skipped("apt has no plan");
    };
    let gone = changes.iter().filter(|change| change.to.is_none()).map(|change| &*change.name);
    match gone.filter(|name| !REPLACED.iter().any(|start| name.starts_with(start))).collect::<Vec<_>>()[..] {
        [] => Finding::passed(""),
        ref gone => Finding::failed(
            format!("apt would remove {}", gone.join(", ")),
            "they can't be installed beside Proxmox VE: if they may go, ignore this check",
        ),
    }
}

fn kernels(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(Rehearsed { dependants, .. }) = subject.rehearsed() else {
        return Finding::skipped("apt has no plan");
    };
    let lines: Vec<String> =
        dependants.iter().map(|name| format!("{name} needs Debian's kernel or os-prober")).collect();
    Finding::failed_if_any(&lines, "remove that package first")
}
