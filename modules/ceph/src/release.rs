//! Maps Ceph release numbers to names, and chooses the release to install on a node.
//!
//! Daemons must be upgraded in order, monitors first, and cannot be downgraded (Ceph manual, "Upgrading Ceph"). An
//! additional node therefore gets the same release as the other nodes, regardless of the default of `pveceph install`.

use formats::ceph::CephFacts;
use formats::package_version::major;

/// Major version numbers and their names as `pveceph install --version` expects them (PVE/Ceph/Releases.pm).
const RELEASE_NAMES: [(u32, &str); 6] =
    [(16, "pacific"), (17, "quincy"), (18, "reef"), (19, "squid"), (20, "tentacle"), (21, "umbrella")];

/// Returns the major number of a release given by the user, such as `squid`, `Squid`, `19` or `19.2`.
pub fn number(text: &str) -> Option<u32> {
    let by_name = RELEASE_NAMES.iter().find(|(_, name)| name.eq_ignore_ascii_case(text.trim()));
    by_name.map(|(number, _)| *number).or_else(|| major(text.trim()))
}

/// Returns the name of the release with this major number.
pub fn name(number: u32) -> Option<&'static str> {
    RELEASE_NAMES.iter().find(|(major_number, _)| *major_number == number).map(|(_, name)| *name)
}

/// Returns the release that additional nodes must install, or `None` if no node has Ceph yet. During an upgrade this is
/// the oldest installed release, because no daemon may be newer than the monitors.
pub(super) fn in_use<'f>(nodes: impl Iterator<Item = &'f CephFacts>) -> Option<u32> {
    // A node with daemons counts even if it lacks a package that was introduced later, such as `ceph-volume`. A node
    // with missing packages and no daemons does not count, because its installed packages may come from Debian.
    let ceph_nodes = nodes.filter(|facts| facts.missing_packages.is_empty() || !facts.daemons.is_empty());
    ceph_nodes.filter_map(|facts| major(facts.version.as_deref()?)).min()
}

/// Returns the release name to pass to `pveceph install`, if any, or the reason why the requested release cannot be
/// used.
pub(super) fn choose(requested: Option<&str>, existing: Option<u32>) -> Result<Option<String>, String> {
    let names = RELEASE_NAMES.map(|(_, name)| name).join(", ");
    let requested = requested
        .map(|text| number(text).ok_or_else(|| format!("{text:?} is not a Ceph release ({names})")))
        .transpose()?;
    let label = |number: u32| name(number).map_or_else(|| format!("release {number}"), str::to_owned);
    match (requested, existing) {
        (Some(requested), Some(existing)) if requested != existing => Err(format!(
            "the other nodes have Ceph {} ({existing}), not {}",
            label(existing),
            label(requested)
        )),
        (None, None) => Ok(None),
        (requested, existing) => {
            let number = requested.or(existing).unwrap_or_default();
            let release_name = name(number).map(|name| Some(name.to_owned()));
            release_name
                .ok_or_else(|| format!("this collection does not know the name of Ceph release {number}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(version: &str, missing: &[&str]) -> CephFacts {
        let missing = missing.iter().map(|name| (*name).to_owned()).collect();
        CephFacts { version: Some(version.to_owned()), missing_packages: missing, ..CephFacts::default() }
    }

    #[test]
    fn additional_node_gets_the_release_of_the_other_nodes() {
        let nodes = [node("19.2.3", &[]), node("20.2.0", &[]), node("18.2.7", &["ceph-mon"])];
        assert_eq!(in_use(nodes.iter()), Some(19));
        assert_eq!(choose(None, Some(19)), Ok(Some("squid".to_owned())));
        assert_eq!(choose(None, Some(21)), Ok(Some("umbrella".to_owned())));
        assert_eq!(choose(Some("19.2"), Some(19)), Ok(Some("squid".to_owned())));
        assert_eq!(in_use(nodes[2..].iter()), None);
        let old = CephFacts { daemons: vec!["osd.1".to_owned()], ..node("19.2.3", &["ceph-volume"]) };
        assert_eq!(in_use([old].iter()), Some(19));
    }

    #[test]
    fn first_nodes_get_the_requested_release() {
        assert_eq!(choose(Some("Tentacle"), None), Ok(Some("tentacle".to_owned())));
        assert_eq!(choose(None, None), Ok(None));
    }

    #[test]
    fn different_or_unknown_release_is_refused() {
        let error = choose(Some("tentacle"), Some(19)).unwrap_err();
        assert_eq!(error, "the other nodes have Ceph squid (19), not tentacle");
        assert!(choose(Some("latest"), None).is_err());
        assert!(choose(None, Some(99)).is_err());
    }
}
