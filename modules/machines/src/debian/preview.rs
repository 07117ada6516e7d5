//! Describes what the installation changes on a host, apart from its packages and its network configuration.

use host::Node;
use tools::{cloud_init, grub, nic_names};

use super::name::{CLOUD_INIT_DISABLED, HostName};
use super::{Request, Stage, sources};

/// Returns the path and the new content of each file that the first stage writes and that the host keeps.
pub fn files(node: &Node, request: &Request) -> anyhow::Result<Vec<(String, String)>> {
    let mut files = Vec::from(HostName::find(node, request)?.files(node, &request.cluster_name)?);
    files.extend(nic_names::inspect(node)?.identifiable().iter().map(|nic| nic.pin_file()));
    Ok(files)
}

/// Describes the other files that change from `stage` on, with one line for each.
pub fn side_effects(node: &Node, request: &Request, stage: Stage) -> anyhow::Result<String> {
    let mut lines = Vec::new();
    if stage == Stage::Kernel {
        if cloud_init::read(node)?.is_some() {
            lines.push(format!("{CLOUD_INIT_DISABLED}: disables cloud-init"));
        }
        lines.extend(sources::side_effects(node, request)?);
    }
    if stage != Stage::Done {
        lines.push(format!(
            "{}, {}: until the installation is complete, GRUB has a fixed default kernel, a fallback entry and no \
             submenu, and the host reboots after a kernel panic",
            grub::DROP_IN,
            grub::FALLBACK_SCRIPT
        ));
        lines.push(format!(
            "{}: generated again, and finally without the Debian kernels and the systems that os-prober found",
            grub::MENU
        ));
    }
    Ok(lines.into_iter().map(|line| line + "\n").collect())
}
