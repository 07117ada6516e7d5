//! Pins NICs to their current names. A different kernel or systemd version may name them differently, and the node
//! would then boot without a network.

use std::collections::BTreeMap;

use host::{FileMode, Node};

use super::links::{self, Link};

/// systemd's default link file, which derives a name from the properties that the kernel reports for the NIC.
const DEFAULT_LINK_FILE: &str = "99-default.link";
/// The directories with link files. If several contain a file of the same name, the first one wins (systemd.link(5)).
const LINK_DIRS: [&str; 4] = [
    "/etc/systemd/network",
    "/run/systemd/network",
    "/usr/local/lib/systemd/network",
    "/usr/lib/systemd/network",
];

/// The NICs whose names are not fixed by a custom link file.
#[derive(Debug, Default)]
pub struct UnpinnedNics {
    /// The NICs that can be pinned.
    pub pinnable: Vec<Link>,
    /// The NICs with a name such as `eth0` on a host with several NICs. Pinning such a name has no effect if the kernel
    /// has already given it to another NIC (systemd.link(5)).
    pub kernel_named: Vec<Link>,
    /// One message for each NIC that may not keep its name, with the reason.
    pub problems: Vec<String>,
}

impl UnpinnedNics {
    /// Returns every NIC that a link file can identify, even if its name is not certain to be free.
    pub fn identifiable(self) -> Vec<Link> {
        [self.pinnable, self.kernel_named].concat()
    }
}

/// Inspects each NIC and the link file that udev applied to it.
pub fn inspect(node: &Node) -> anyhow::Result<UnpinnedNics> {
    let all_nics: Vec<Link> = links::links(node)?.into_iter().filter(Link::is_nic).collect();
    let mut nics = UnpinnedNics::default();
    for nic in &all_nics {
        let name = &nic.name;
        if let Some(file) = link_file(node, name)? {
            // The file may also match other NICs, so adding a drop-in that sets the name is not safe.
            if nic.is_up && !assigns_name(node, &file, name)? {
                nics.problems.push(format!(
                    "{name} is configured by {file}, which must have Name={name} and no NamePolicy"
                ));
            }
            continue;
        }
        let has_kernel_name = name.strip_prefix("eth").is_some_and(|rest| rest.parse::<u32>().is_ok());
        // The value 1 means that the address is generated randomly at each boot (sysfs-class-net).
        let is_random = attribute(node, name, "addr_assign_type")? == "1";
        let reason = match () {
            () if is_random => "gets a different MAC address at each boot",
            () if all_nics
                .iter()
                .any(|other| other.name != *name && other.permanent_mac == nic.permanent_mac) =>
            {
                "shares its MAC address with another NIC"
            }
            () if has_kernel_name && all_nics.len() > 1 => {
                nics.kernel_named.push(nic.clone());
                "is named by the kernel, in the order in which it detects the NICs"
            }
            () => {
                nics.pinnable.push(nic.clone());
                continue;
            }
        };
        if nic.is_up {
            nics.problems.push(format!("{name} {reason}"));
        }
    }
    Ok(nics)
}

/// Pins every NIC that can be pinned, and returns their names.
pub fn pin(node: &Node) -> anyhow::Result<Vec<String>> {
    let nics = inspect(node)?.pinnable;
    write_link_files(node, &nics)?;
    Ok(nics.into_iter().map(|nic| nic.name).collect())
}

/// Writes a link file for each of these NICs. The files are copied into the initramfs of a new kernel.
pub fn write_link_files(node: &Node, nics: &[Link]) -> anyhow::Result<()> {
    node.create_public_dir("/etc/systemd/network")?;
    for nic in nics {
        let (path, text) = nic.pin_file();
        node.remove_temp_files(&path)?;
        node.write(&path, text.as_bytes(), FileMode::Public)?;
    }
    Ok(())
}

fn attribute(node: &Node, name: &str, file_name: &str) -> anyhow::Result<String> {
    Ok(node.read(&format!("/sys/class/net/{name}/{file_name}"))?.unwrap_or_default().trim().to_owned())
}

/// Returns the link file that udev applied to a NIC, unless it is the default or no longer exists. udev applies only
/// one file, so ours must not hide the settings of another.
fn link_file(node: &Node, name: &str) -> anyhow::Result<Option<String>> {
    let udev_data =
        node.read(&format!("/run/udev/data/n{}", attribute(node, name, "ifindex")?))?.unwrap_or_default();
    let applied = udev_data.lines().find_map(|line| line.strip_prefix("E:ID_NET_LINK_FILE="));
    // Only the file name is used, because the initramfs keeps all link files in one directory.
    let file_name =
        applied.and_then(|path| path.rsplit('/').next()).filter(|file_name| *file_name != DEFAULT_LINK_FILE);
    Ok(file_name.and_then(|file_name| {
        LINK_DIRS.iter().map(|directory| format!("{directory}/{file_name}")).find(|path| node.exists(path))
    }))
}

/// Whether a link file and its drop-ins assign this name under any kernel. `NamePolicy=` takes precedence over `Name=`,
/// and `mac` is the only stable policy.
fn assigns_name(node: &Node, file: &str, name: &str) -> anyhow::Result<bool> {
    let file_name = file.rsplit('/').next().unwrap_or(file);
    let mut drop_ins = BTreeMap::new();
    for directory in LINK_DIRS.map(|directory| format!("{directory}/{file_name}.d")) {
        for entry in node.list(&directory)?.into_iter().filter(|entry| entry.ends_with(".conf")) {
            let path = format!("{directory}/{entry}");
            drop_ins.entry(entry).or_insert(path);
        }
    }
    let mut text = String::new();
    for path in [file].into_iter().chain(drop_ins.values().map(String::as_str)) {
        text.extend([&node.read(path)?.unwrap_or_default(), "\n"]);
    }
    let last_value = |key: &str| {
        let mut settings = text.lines().rev().filter_map(|line| line.split_once('='));
        settings.find(|(setting, _)| setting.trim() == key).map_or("", |(_, value)| value.trim())
    };
    Ok(match last_value("NamePolicy").split_whitespace().next() {
        Some(policy) => policy == "mac",
        None => last_value("Name") == name,
    })
}
