//! The supported target releases of Ceph, with their requirements. To support another release, add an entry to
//! [`RELEASES`].

use anyhow::Context;
use ceph::release;

/// A Ceph release and the supported upgrades to it.
#[derive(Debug)]
pub struct Release {
    /// The major version number.
    pub number: u32,
    /// The major releases of Proxmox VE for which Proxmox builds this release, each with the oldest pve-manager that
    /// supports it.
    pub proxmox: &'static [(u32, &'static str)],
    /// The releases from which a direct upgrade is supported, each with its minimum version. The last entry is the
    /// immediate predecessor.
    pub from: &'static [(u32, &'static str)],
    /// Pairs of versions. A node with at least the first version must be upgraded to at least the second.
    pub version_constraints: &'static [(&'static str, &'static str)],
    /// Manager modules that were removed in this release.
    pub removed_modules: &'static [&'static str],
    /// Whether the release supports OSDs that use FileStore.
    pub has_filestore: bool,
    /// Whether the PG autoscaler must be paused during the upgrade, because this release aims for a different number of
    /// placement groups.
    pub pauses_autoscaler: bool,
}

/// Taken from the Ceph release notes, the Proxmox guide for each upgrade, and PVE/Ceph/Releases.pm.
const RELEASES: &[Release] = &[
    Release {
        number: 17,
        proxmox: &[(7, "7.2"), (8, "8.0")],
        from: &[(16, "16.2")],
        version_constraints: &[],
        removed_modules: &[],
        has_filestore: true,
        pauses_autoscaler: false,
    },
    Release {
        number: 18,
        proxmox: &[(8, "8.0")],
        from: &[(17, "17.2")],
        version_constraints: &[],
        removed_modules: &[],
        has_filestore: false,
        pauses_autoscaler: false,
    },
    Release {
        number: 19,
        proxmox: &[(8, "8.2.8"), (9, "9.0")],
        from: &[(18, "18.2")],
        version_constraints: &[],
        removed_modules: &[],
        has_filestore: false,
        pauses_autoscaler: false,
    },
    Release {
        number: 20,
        proxmox: &[(9, "9.1.4")],
        from: &[(18, "18.2"), (19, "19.2.3-pve3")],
        // Earlier versions cannot read the keys that 19.2.6 creates.
        version_constraints: &[("19.2.6", "20.2.4")],
        removed_modules: &["restful", "zabbix"],
        has_filestore: false,
        pauses_autoscaler: false,
    },
    Release {
        number: 21,
        proxmox: &[(9, "9.2.35")],
        from: &[(20, "20.2")],
        version_constraints: &[],
        removed_modules: &[],
        has_filestore: false,
        pauses_autoscaler: true,
    },
];

/// Returns the release with this major version.
pub fn find(number: u32) -> anyhow::Result<&'static Release> {
    RELEASES
        .iter()
        .find(|release| release.number == number)
        .with_context(|| unsupported_message(&number.to_string()))
}

/// Returns the release that the user specified by name or number, such as `tentacle` or `20`.
pub fn find_by_name(text: &str) -> anyhow::Result<&'static Release> {
    find(release::number(text).with_context(|| unsupported_message(&format!("{text:?}")))?)
}

fn unsupported_message(requested: &str) -> String {
    let supported: Vec<String> = RELEASES.iter().map(|release| display_name(release.number)).collect();
    format!(
        "this collection does not support an upgrade to Ceph {requested}, only to {}",
        supported.join(", ")
    )
}

/// Formats a release for display, such as `tentacle (20)`.
pub fn display_name(number: u32) -> String {
    release::name(number).map_or_else(|| number.to_string(), |name| format!("{name} ({number})"))
}

/// Returns the releases to install, in order, to get from `from` to `to`, including `to`. The list is empty if no
/// upgrade is needed.
pub fn upgrade_path(from: u32, to: u32) -> anyhow::Result<Vec<&'static Release>> {
    if from >= to {
        return Ok(Vec::new());
    }
    let target = find(to)?;
    let is_direct = target.from.iter().any(|(number, _)| *number == from);
    let mut path = if is_direct { Vec::new() } else { upgrade_path(from, to - 1)? };
    path.push(target);
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_is_skipped_only_if_the_table_allows_it() {
        let numbers = |from, to| {
            upgrade_path(from, to).unwrap().iter().map(|release| release.number).collect::<Vec<_>>()
        };
        assert_eq!(numbers(18, 20), [20]);
        assert_eq!(numbers(19, 20), [20]);
        assert_eq!(numbers(19, 21), [20, 21]);
        assert_eq!(numbers(17, 19), [18, 19]);
        assert!(numbers(20, 20).is_empty() && numbers(20, 19).is_empty());
        assert!(upgrade_path(15, 19).is_err() && upgrade_path(21, 22).is_err());
    }

    #[test]
    fn release_is_found_by_name_or_number() {
        for text in ["tentacle", " Tentacle", "20", "20.2"] {
            assert_eq!(find_by_name(text).unwrap().number, 20);
        }
        for text in ["latest", "", "22", "true"] {
            assert!(
                find_by_name(text).unwrap_err().to_string().ends_with("tentacle (20), umbrella (21)"),
                "{text}"
            );
        }
    }
}
