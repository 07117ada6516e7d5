//! The releases of Ceph that an upgrade can lead to, with their conditions. A further release is a further entry of [`RELEASES`]. Pure.

use anyhow::Context;
use ceph::release;

/// A release of Ceph, and the ways to it.
#[derive(Debug)]
pub struct Release {
    /// Its number.
    pub number: u32,
    /// The major releases of Proxmox VE for which Proxmox builds it, each with the oldest pve-manager that knows it.
    pub proxmox: &'static [(u32, &'static str)],
    /// The releases from which it is reached in one step, each with its oldest version that leads there. The last is the one before it.
    pub from: &'static [(u32, &'static str)],
    /// Who has the first version of a pair, or a later one, must get at least the second.
    pub successors: &'static [(&'static str, &'static str)],
    /// Modules of the managers that it has no more.
    pub gone_modules: &'static [&'static str],
    /// Whether it runs OSDs with FileStore.
    pub has_filestore: bool,
}

/// From Ceph's release notes, Proxmox's guide to each upgrade, and PVE/Ceph/Releases.pm.
const RELEASES: &[Release] = &[
    Release {
        number: 17,
        proxmox: &[(7, "7.2"), (8, "8.0")],
        from: &[(16, "16.2")],
        successors: &[],
        gone_modules: &[],
        has_filestore: true,
    },
    Release {
        number: 18,
        proxmox: &[(8, "8.0")],
        from: &[(17, "17.2")],
        successors: &[],
        gone_modules: &[],
        has_filestore: false,
    },
    Release {
        number: 19,
        proxmox: &[(8, "8.2.8"), (9, "9.0")],
        from: &[(18, "18.2")],
        successors: &[],
        gone_modules: &[],
        has_filestore: false,
    },
    Release {
        number: 20,
        proxmox: &[(9, "9.1.4")],
        from: &[(18, "18.2"), (19, "19.2.3-pve3")],
        // Earlier versions can't read the keys that 19.2.6 makes.
        successors: &[("19.2.6", "20.2.4")],
        gone_modules: &["restful", "zabbix"],
        has_filestore: false,
    },
];

/// The release of this number.
pub fn find(number: u32) -> anyhow::Result<&'static Release> {
    RELEASES.iter().find(|release| release.number == number).with_context(|| unknown(&number.to_string()))
}

/// The release that a person named, as `tentacle` or `20`.
pub fn named(text: &str) -> anyhow::Result<&'static Release> {
    find(release::number(text).with_context(|| unknown(&format!("{text:?}")))?)
}

fn unknown(what: &str) -> String {
    let known: Vec<String> = RELEASES.iter().map(|release| title(release.number)).collect();
    format!("this collection knows no upgrade to Ceph {what}, only to {}", known.join(", "))
}

/// As a person reads it: `tentacle (20)`.
pub fn title(number: u32) -> String {
    release::name(number).map_or_else(|| number.to_string(), |name| format!("{name} ({number})"))
}

/// The releases that follow each other from one to another, the last included; none where it is there already.
pub fn way(from: u32, to: u32) -> anyhow::Result<Vec<&'static Release>> {
    if from >= to {
        return Ok(Vec::new());
    }
    let last = find(to)?;
    let is_direct = last.from.iter().any(|(number, _)| *number == from);
    let mut way = if is_direct { Vec::new() } else { way(from, to - 1)? };
    way.push(last);
    Ok(way)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_left_out_only_where_the_table_allows_it() {
        let numbers = |from, to| Vec::from_iter(way(from, to).unwrap().iter().map(|release| release.number));
        assert_eq!(numbers(18, 20), [20]);
        assert_eq!(numbers(19, 20), [20]);
        assert_eq!(numbers(17, 19), [18, 19]);
        assert!(numbers(20, 20).is_empty() && numbers(20, 19).is_empty());
        assert!(way(15, 19).is_err() && way(20, 21).is_err());
    }

    #[test]
    fn a_release_goes_by_name_or_number() {
        for text in ["tentacle", " Tentacle", "20", "20.2"] {
            assert_eq!(named(text).unwrap().number, 20);
        }
        for text in ["latest", "", "21", "true"] {
            assert!(named(text).unwrap_err().to_string().ends_with("squid (19), tentacle (20)"), "{text}");
        }
    }
}
