//! GRUB: finds kernels in the boot menu, selects the kernel to boot by default or once, and checks that the GRUB
//! package can be updated.

use std::time::Duration;

use anyhow::Context;
use host::{Cmd, FileMode, Node};

use super::apt::Change;
use super::packages;

/// The remedy for an [`install_device_problem`].
pub const INSTALL_DEVICE_REMEDY: &str = "select the disks with dpkg-reconfigure grub-pc";

/// The boot menu, which update-grub generates.
pub const MENU: &str = "/boot/grub/grub.cfg";
/// GRUB's environment block, which it loads before it shows the menu.
const ENV_BLOCK: &str = "/boot/grub/grubenv";
/// Our drop-in, which is read after /etc/default/grub and after all other drop-ins.
pub const DROP_IN: &str = "/etc/default/grub.d/zz-sddc-pve.cfg";
/// Our script for update-grub, which runs before all others and therefore provides the first entry of the menu.
pub const FALLBACK_SCRIPT: &str = "/etc/grub.d/000_sddc_pve";
/// The start of the entry that [`FALLBACK_SCRIPT`] provides.
const FALLBACK_ENTRY: &str = "menuentry 'Fallback: ";
/// Timeout for GRUB's tools. It is long because update-grub scans every disk.
const TIMEOUT: Duration = Duration::from_mins(10);

/// Returns the menu entry of a kernel, in the form that `GRUB_DEFAULT` and grub-reboot(8) accept.
pub fn entry(node: &Node, version: &str) -> anyhow::Result<Option<String>> {
    Ok(find_entry(&node.read(MENU)?.unwrap_or_default(), version))
}

/// Finds a kernel's entry in the menu. Entries have IDs such as `gnulinux-6.12.48+deb13-amd64-advanced-UUID`, and are
/// in a submenu unless submenus are disabled (`/etc/grub.d/10_linux`).
fn find_entry(menu: &str, version: &str) -> Option<String> {
    let id_prefix = format!("gnulinux-{version}-advanced-");
    let mut submenu = None;
    for line in menu.lines() {
        let id = line.split_once("$menuentry_id_option '").and_then(|(_, rest)| rest.split('\'').next());
        match id {
            Some(id) if line.starts_with("submenu") => submenu = Some(id),
            Some(id) if id.starts_with(&id_prefix) => {
                return Some(submenu.map_or(id.to_owned(), |submenu| format!("{submenu}>{id}")));
            }
            _ if line == "}" => submenu = None,
            _ => {}
        }
    }
    None
}

fn required_entry(node: &Node, version: &str) -> anyhow::Result<String> {
    entry(node, version)?.with_context(|| format!("{MENU} has no entry for kernel {version}"))
}

/// Makes this kernel the default and the first entry of the menu, whichever others are installed, and makes every
/// kernel reboot after a panic. `None` restores GRUB's own choice.
pub fn set_default_kernel(node: &Node, version: Option<&str>) -> anyhow::Result<()> {
    match version {
        Some(version) => {
            let entry = required_entry(node, version)?;
            let script = fallback_script(&node.read(MENU)?.unwrap_or_default(), version)
                .with_context(|| format!("cannot parse the entry for kernel {version} in {MENU}"))?;
            // The submenu is disabled so that the ID alone selects an entry.
            let text = format!(
                "# Written by sddc.pve, until Proxmox VE is installed.\nGRUB_DEFAULT='{}'\nGRUB_DISABLE_SUBMENU=y\n\
                 GRUB_CMDLINE_LINUX=\"$GRUB_CMDLINE_LINUX panic=30\"\n",
                entry.rsplit('>').next().unwrap_or_default()
            );
            node.create_public_dir("/etc/default/grub.d")?;
            node.write(DROP_IN, text.as_bytes(), FileMode::Public)?;
            node.create_public_dir("/etc/grub.d")?;
            node.write(FALLBACK_SCRIPT, script.as_bytes(), FileMode::Executable)?;
        }
        None => {
            node.remove(FALLBACK_SCRIPT)?;
            node.remove(DROP_IN)?;
        }
    }
    node.run_ok(&Cmd::new("update-grub", [""; 0], TIMEOUT)).map(drop)
}

/// Selects this kernel for the next boot only. If it cannot be loaded, GRUB boots the `known_good` kernel. Without a
/// fallback, GRUB would wait forever for a key press.
pub fn boot_once(node: &Node, version: &str, known_good: &str) -> anyhow::Result<()> {
    // Release 1.1.0 did not add the entry, and may have begun the installation.
    if !node.read(MENU)?.unwrap_or_default().contains(FALLBACK_ENTRY) {
        set_default_kernel(node, Some(known_good))?;
    }
    let next_entry = format!("next_entry={}", required_entry(node, version)?);
    edit_env(node, "set", vec![next_entry, "fallback=0".to_owned()])
}

/// Returns a script that prints a copy of a kernel's entry. `fallback` accepts only a position in the menu
/// (`grub-core/normal/menu.c`). The position of the original is not known until the boot, because custom entries may be
/// conditional or come from other files.
fn fallback_script(menu: &str, version: &str) -> Option<String> {
    let id = format!("$menuentry_id_option 'gnulinux-{version}-advanced-");
    let mut lines = menu.lines().skip_while(|line| !line.contains(&id));
    let (heading, _) = lines.next()?.split_once(&id)?;
    let title_and_options = heading.trim_start().strip_prefix("menuentry '")?;
    let body: String = lines.take_while(|line| line.trim() != "}").flat_map(|line| [line, "\n"]).collect();
    // Without the drop-in, the first entry would be the default. The copy must not outlive its kernel either.
    Some(format!(
        "#!/bin/sh\n# Written by sddc.pve, until Proxmox VE is installed.\n\
         [ -e {DROP_IN} ] && [ -e /boot/vmlinuz-{version} ] || exit 0\n\
         cat <<'END'\n{FALLBACK_ENTRY}{title_and_options}{{\n{body}}}\nEND\n"
    ))
}

/// Reverts [`boot_once`]. GRUB clears the selection automatically, except on storage that it cannot write to: RAID,
/// LVM, ZFS and Btrfs (GRUB manual, "The GRUB environment block").
pub fn clear_boot_once(node: &Node) -> anyhow::Result<()> {
    // The kernel that was booted once may lack the driver needed to mount /boot.
    if !node.exists(MENU) {
        return Ok(());
    }
    edit_env(node, "unset", ["next_entry", "fallback"].map(str::to_owned).into())
}

/// Returns a problem and its remedy if the changes would install grub-pc on a node where another package manages GRUB
/// for BIOS. dpkg would fail in that case.
pub fn grub_pc_conflict(node: &Node, changes: &[Change]) -> Option<(&'static str, &'static str)> {
    let is_new = changes.iter().any(|change| change.name == "grub-pc" && change.from.is_none());
    (is_new && has_bios_image(node)).then_some((
        "the new kernel would pull in the grub-pc package, which fails to install when another package manages GRUB",
        "set Pin-Priority -1 for grub-pc, grub-efi-amd64 and grub-efi-ia32 in /etc/apt/preferences.d",
    ))
}

fn has_bios_image(node: &Node) -> bool {
    ["/boot/grub/i386-pc/core.img", "/boot/grub/core.img"].iter().any(|path| node.exists(path))
}

/// Returns the reason why an update of grub-pc would stop at a prompt, or `None` if there is no such problem or debconf
/// gives no information. If GRUB for BIOS was ever installed, the package's postinst writes to the disks that are
/// recorded in debconf.
pub fn install_device_problem(node: &Node) -> anyhow::Result<Option<String>> {
    if !has_bios_image(node) || packages::versions(node, &["grub-pc"])?.is_empty() {
        return Ok(None);
    }
    // The line has the form `* grub-pc/install_devices: /dev/disk/by-id/ata-A, /dev/disk/by-id/ata-B`.
    let Ok(output) = node.run(&Cmd::new("debconf-show", ["grub-pc"], TIMEOUT)) else { return Ok(None) };
    let value = |key: &str| output.stdout.lines().find_map(|line| Some(line.split_once(key)?.1.trim()));
    let Some(disks) = value("grub-pc/install_devices:") else { return Ok(None) };
    let reason =
        match disks.split([',', ' ']).find(|disk| !disk.is_empty() && node.canonicalize(disk).is_none()) {
            _ if value("grub-pc/cloud_style_installation:") == Some("true") => return Ok(None),
            Some(disk) => format!("{disk} no longer exists"),
            None if disks.is_empty() && value("grub-pc/install_devices_empty:") != Some("true") => {
                "no disk is selected".to_owned()
            }
            None => return Ok(None),
        };
    Ok(Some(format!(
        "the grub-pc package cannot determine which disks to install GRUB on ({reason}), so updating it would fail"
    )))
}

fn edit_env(node: &Node, verb: &str, variables: Vec<String>) -> anyhow::Result<()> {
    let args = [ENV_BLOCK.to_owned(), verb.to_owned()].into_iter().chain(variables);
    node.run_ok(&Cmd::new("grub-editenv", args, TIMEOUT)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_found_inside_and_outside_a_submenu() {
        // The menu format of GRUB 2.12.
        let entry = |version: &str, kind: &str| {
            format!(
                "menuentry 'Debian, with Linux {version}' --class os $menuentry_id_option 'gnulinux-{version}-{kind}-U' {{\n"
            )
        };
        let menu = format!(
            "menuentry 'Debian' $menuentry_id_option 'gnulinux-simple-U' {{\n}}\nsubmenu 'Advanced' $menuentry_id_option \
             'gnulinux-advanced-U' {{\n\t{}\t}}\n\t{}\t}}\n}}\n{}}}\n",
            entry("6.17.2-1-pve", "recovery"),
            entry("6.17.2-1-pve", "advanced"),
            entry("6.1.0-40-amd64", "advanced"),
        );
        assert_eq!(
            find_entry(&menu, "6.17.2-1-pve").unwrap(),
            "gnulinux-advanced-U>gnulinux-6.17.2-1-pve-advanced-U"
        );
        assert_eq!(find_entry(&menu, "6.1.0-40-amd64").unwrap(), "gnulinux-6.1.0-40-amd64-advanced-U");
        assert_eq!(find_entry(&menu, "6.17.2"), None);
        let script = fallback_script(&menu, "6.17.2-1-pve").unwrap();
        let copy = "\nmenuentry 'Fallback: Debian, with Linux 6.17.2-1-pve' --class os {\n}\nEND\n";
        assert!(script.ends_with(copy), "{script}");
    }
}
