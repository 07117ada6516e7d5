//! Renders the README that Galaxy requires in each role. It only points to the role's guide and variables.

use anyhow::{Context, Result};

use super::{GENERATED_NOTICE, variables};

/// Each guide in `docs/`, with the roles that it describes.
const GUIDES: [(&str, &str); 25] = [
    ("api-tokens.md", "access"),
    ("backup.md", "backup"),
    ("ceph.md", "ceph"),
    ("change-address-or-name.md", "readdress rename"),
    ("corosync-links.md", "links"),
    ("datacenter.md", "datacenter"),
    ("form-cluster.md", "cluster node_prepare"),
    ("high-availability.md", "ha"),
    ("install-on-bare-metal.md", "provision"),
    ("install-on-debian.md", "debian"),
    ("inventory.md", "inventory"),
    ("join-methods.md#join-through-a-dedicated-user", "cluster_admin"),
    ("maintenance.md", "maintenance"),
    ("monitoring.md", "monitoring"),
    ("networks.md", "network"),
    ("quorum-device.md", "qdevice"),
    ("reinstate.md", "reinstate"),
    ("remove-nodes.md", "leave"),
    ("remove-nodes.md#dissolve-a-cluster", "reset"),
    ("restore.md", "restore"),
    ("shutdown.md", "shutdown start"),
    ("troubleshooting.md#diagnoses-of-recover", "recover"),
    ("update.md", "update"),
    ("upgrade.md", "upgrade"),
    ("zfs.md", "zfs"),
];

/// Returns the link to a role's guide, relative to `docs/`.
pub(super) fn guide(role: &str) -> Result<&'static str> {
    let entry = GUIDES.iter().find(|(_, roles)| roles.split(' ').any(|name| name == role));
    entry.map(|(guide, _)| *guide).with_context(|| format!("add the role {role} to GUIDES in {}", file!()))
}

/// Returns the path and the text of a role's README.
pub(super) fn readme(role: &str, summary: &str) -> Result<(String, String)> {
    let text = format!(
        "{GENERATED_NOTICE}# sddc.pve.{role}\n\n{summary}. See the [guide](../../../docs/{}) and the \
         [variables](../../../docs/variables.md#{}).\n",
        guide(role)?,
        variables::section_of(role)?
    );
    Ok((format!("collection/roles/{role}/README.md"), text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readme_links_to_the_guide_and_a_role_without_one_is_an_error() {
        let (path, text) = readme("start", "Start it").unwrap();
        assert_eq!(path, "collection/roles/start/README.md");
        assert!(text.contains("Start it. See the [guide](../../../docs/shutdown.md) and"), "{text}");
        assert!(readme("new", "").unwrap_err().to_string().starts_with("add the role new to GUIDES"));
    }
}
