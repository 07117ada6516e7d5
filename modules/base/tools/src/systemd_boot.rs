//! Removes Debian 13's systemd-boot package, whose triggers fail if no EFI partition is mounted. proxmox-boot-tool does
//! not keep one mounted, and needs only the loader and bootctl, which are separate packages in that release
//! (pve-manager, commit 65ffcdd0).

use std::time::Duration;

use host::{Cmd, Node};

use super::{apt_get, packages};

const PACKAGE: &str = "systemd-boot";
const TOOLS: &str = "systemd-boot-tools";
const TIMEOUT: Duration = Duration::from_secs(60);

/// Whether the package is installed alongside proxmox-boot-tool and can be removed safely. Its prerm erases the loader
/// from any EFI partition that bootctl finds.
pub fn is_removable(node: &Node) -> anyhow::Result<bool> {
    Ok(node.exists(crate::boot_tool::LIST)
        && packages::unpacked_version(node, PACKAGE)?.is_some()
        && !packages::versions(node, &[TOOLS])?.is_empty()
        && !node.run(&Cmd::new("bootctl", ["--print-esp-path"], TIMEOUT))?.is_success())
}

/// Removes the package. The loader and bootctl are marked as manually installed, so that apt does not remove them
/// afterwards.
pub fn remove(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    let required_packages =
        packages::versions(node, &["systemd-boot-efi", "systemd-boot-efi-signed", TOOLS])?;
    let args = ["manual"].into_iter().chain(required_packages.keys().map(String::as_str));
    node.run_ok(&Cmd::new("apt-mark", args, TIMEOUT))?;
    apt_get::remove(node, &[PACKAGE.to_owned()], timeout)
}
