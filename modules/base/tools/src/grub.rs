//! GRUB: which kernels its menu has, which one it boots, booting another one once, and whether its package can be updated.

use std::time::Duration;

use anyhow::Context;
use host::{Cmd, FileMode, Node};

use super::apt::Change;
use super::packages;

/// What to do about a [`disk_fault`].
pub const CHOOSE_DISKS: &str = "choose them with dpkg-reconfigure grub-pc";

const MENU: &str = "/boot/grub/grub.cfg";
/// GRUB reads all its variables before the menu.
const VARIABLES: &str = "/boot/grub/grubenv";
/// Read after /etc/default/grub and all other files beside it.
const CHOICE: &str = "/etc/default/grub.d/zz-sddc-pve.cfg";
/// It looks at every disk.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The entry of a kernel, as `GRUB_DEFAULT` and grub-reboot(8) take it.
pub fn entry(node: &Node, version: &str) -> anyhow::Result<Option<String>> {
    Ok(find(&node.read(MENU)?.unwrap_or_default(), version))
}

/// Entries have ids such as `gnulinux-6.12.48+deb13-amd64-advanced-UUID`, within a submenu unless that is switched off
/// (`/etc/grub.d/10_linux`).
fn find(menu: &str, version: &str) -> Option<String> {
    let start = format!("gnulinux-{version}-advanced-");
    let mut submenu = None;
    for line in menu.lines() {
        let id = line.split_once("$menuentry_id_option '").and_then(|(_, rest)| rest.split('\'').next());
        match id {
            Some(id) if line.starts_with("submenu") => submenu = Some(id),
            Some(id) if id.starts_with(&start) => {
                return Some(submenu.map_or(id.to_owned(), |submenu| format!("{submenu}>{id}")));
            }
            _ if line == "}" => submenu = None,
            _ => {}
        }
    }
    None
}

fn needed(node: &Node, version: &str) -> anyhow::Result<String> {
    entry(node, version)?.with_context(|| format!("{MENU} has no entry for the kernel {version}"))
}

/// Boots this kernel, whichever others are installed, and has any kernel reboot after a panic. `None` leaves it to GRUB again.
pub fn choose(node: &Node, version: Option<&str>) -> anyhow::Result<()> {
    match version {
        Some(version) => {
            let entry = needed(node, version)?;
            // GRUB falls back to no entry in a submenu.
            let text = format!(
                "# Written by sddc.pve, until Proxmox VE is installed.\nGRUB_DEFAULT='{}'\nGRUB_DISABLE_SUBMENU=y\n\
                 GRUB_CMDLINE_LINUX=\"$GRUB_CMDLINE_LINUX panic=30\"\n",
                entry.rsplit('>').next().unwrap_or_default()
            );
            node.create_public_dir("/etc/default/grub.d")?;
            node.write(CHOICE, text.as_bytes(), FileMode::Public)?;
        }
        None => drop(node.remove(CHOICE)?),
    }
    node.run_ok(&Cmd::new("update-grub", [""; 0], TIMEOUT)).map(drop)
}

/// Boots this kernel the next time only. If GRUB can't load it, the `proven` one boots: without that, GRUB waits for a key for ever.
pub fn boot_once(node: &Node, version: &str, proven: &str) -> anyhow::Result<()> {
    let mut words = vec![format!("next_entry={}", needed(node, version)?)];
    words.extend(
        number(&node.read(MENU)?.unwrap_or_default(), proven).map(|number| format!("fallback={number}")),
    );
    edit(node, "set", words)
}

/// The place of a kernel's entry in the top menu: `fallback` takes no id (`grub-core/normal/menu.c`).
fn number(menu: &str, version: &str) -> Option<usize> {
    let mut top = menu.lines().filter(|line| line.starts_with("menuentry ") || line.starts_with("submenu "));
    top.position(|line| line.contains(&format!("'gnulinux-{version}-advanced-")))
}

/// Undoes [`boot_once`]. GRUB forgets the kernel by itself, except where it can't write: on RAID, LVM, ZFS and Btrfs (its manual, "The
/// GRUB environment block").
pub fn forget_once(node: &Node) -> anyhow::Result<()> {
    // The kernel on trial may lack the driver for /boot.
    if !node.exists(MENU) {
        return Ok(());
    }
    edit(node, "unset", ["next_entry", "fallback"].map(str::to_owned).into())
}

/// Why these changes would fail inside dpkg, and the remedy: they bring grub-pc to a node where another package keeps GRUB for BIOS.
pub fn intruder(node: &Node, changes: &[Change]) -> Option<(&'static str, &'static str)> {
    let is_new = changes.iter().any(|change| change.name == "grub-pc" && change.from.is_none());
    (is_new && is_for_bios(node)).then_some((
        "the new kernel would bring the package grub-pc, which fails where another package keeps GRUB",
        "give grub-pc, grub-efi-amd64 and grub-efi-ia32 the Pin-Priority -1 in /etc/apt/preferences.d",
    ))
}

fn is_for_bios(node: &Node) -> bool {
    ["/boot/grub/i386-pc/core.img", "/boot/grub/core.img"].iter().any(|path| node.exists(path))
}

/// Why an update of grub-pc would stop at a question; `None` too where debconf does not say. Its postinst writes to the disks that
/// debconf names, if GRUB for BIOS was ever installed.
pub fn disk_fault(node: &Node) -> anyhow::Result<Option<String>> {
    if !is_for_bios(node) || packages::versions(node, &["grub-pc"])?.is_empty() {
        return Ok(None);
    }
    // `* grub-pc/install_devices: /dev/disk/by-id/ata-A, /dev/disk/by-id/ata-B`
    let Ok(shown) = node.run(&Cmd::new("debconf-show", ["grub-pc"], TIMEOUT)) else { return Ok(None) };
    let value = |key: &str| shown.stdout.lines().find_map(|line| Some(line.split_once(key)?.1.trim()));
    let Some(disks) = value("grub-pc/install_devices:") else { return Ok(None) };
    let why = match disks.split([',', ' ']).find(|disk| !disk.is_empty() && node.canonicalize(disk).is_none()) {
        _ if value("grub-pc/cloud_style_installation:") == Some("true") => return Ok(None),
        Some(disk) => format!("{disk} is gone"),
        None if disks.is_empty() && value("grub-pc/install_devices_empty:") != Some("true") => {
            "none is chosen".to_owned()
        }
        None => return Ok(None),
    };
    Ok(Some(format!(
        "the package grub-pc does not know the disks to boot from ({why}), so its update would fail"
    )))
}

fn edit(node: &Node, verb: &str, words: Vec<String>) -> anyhow::Result<()> {
    let args = [VARIABLES.to_owned(), verb.to_owned()].into_iter().chain(words);
    node.run_ok(&Cmd::new("grub-editenv", args, TIMEOUT)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_found_within_its_submenu_and_without_one() {
        // GRUB 2.12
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
            find(&menu, "6.17.2-1-pve").unwrap(),
            "gnulinux-advanced-U>gnulinux-6.17.2-1-pve-advanced-U"
        );
        assert_eq!(find(&menu, "6.1.0-40-amd64").unwrap(), "gnulinux-6.1.0-40-amd64-advanced-U");
        assert_eq!(find(&menu, "6.17.2"), None);
        assert_eq!([number(&menu, "6.1.0-40-amd64"), number(&menu, "6.17.2-1-pve")], [Some(2), None]);
    }
}
