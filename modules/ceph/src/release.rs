//! Releases of Ceph: what they are called, and which one a node gets. A cluster's daemons are upgraded in an order, monitors first, and
//! there is no way back (Ceph's manual, "Upgrading Ceph"): so a further node gets the release that the others have, whatever
//! `pveceph install` would choose by itself.

use formats::ceph::CephFacts;

/// By their major numbers, as `pveceph install --version` names them (PVE/Ceph/Releases.pm).
const NAMES: [(u32, &str); 5] =
    [(16, "pacific"), (17, "quincy"), (18, "reef"), (19, "squid"), (20, "tentacle")];

/// The number before the first point, as in 19.2.3.
pub(super) fn major(version: &str) -> Option<u32> {
    version.split('.').next()?.parse().ok()
}

/// The number of a release that a person named, as in `squid`, `Squid`, `19` or `19.2`.
pub fn number(named: &str) -> Option<u32> {
    let by_name = NAMES.iter().find(|(_, name)| name.eq_ignore_ascii_case(named.trim()));
    by_name.map(|(number, _)| *number).or_else(|| major(named.trim()))
}

/// What a release is called.
pub fn name(number: u32) -> Option<&'static str> {
    NAMES.iter().find(|(known, _)| *known == number).map(|(_, name)| *name)
}

/// The release that further nodes get: the oldest where an upgrade is under way, since no daemon may be newer than the monitors. `None`
/// where no node has Ceph yet.
pub(super) fn there<'f>(nodes: impl Iterator<Item = &'f CephFacts>) -> Option<u32> {
    // One with daemons may lack a package that came later, as `ceph-volume`; any other may have what Debian offers.
    let whole = nodes.filter(|facts| facts.missing.is_empty() || !facts.daemons.is_empty());
    whole.filter_map(|facts| major(facts.version.as_deref()?)).min()
}

/// The release to install, as `pveceph install` takes it, where one is given; or what is wrong with the one that was asked for.
pub(super) fn chosen(asked: Option<&str>, there: Option<u32>) -> Result<Option<String>, String> {
    let asked = asked
        .map(|text| number(text).ok_or_else(|| format!("{text:?} is not a release of Ceph")))
        .transpose()?;
    let named = |number: u32| name(number).map_or_else(|| format!("release {number}"), str::to_owned);
    match (asked, there) {
        (Some(asked), Some(there)) if asked != there => {
            Err(format!("the other nodes have Ceph {} ({there}), not {}", named(there), named(asked)))
        }
        (None, None) => Ok(None),
        (asked, there) => {
            let number = asked.or(there).unwrap_or_default();
            let known = name(number).map(|name| Some(name.to_owned()));
            known.ok_or_else(|| format!("this collection does not know the name of Ceph's release {number}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(version: &str, missing: &[&str]) -> CephFacts {
        let missing = missing.iter().map(|name| (*name).to_owned()).collect();
        CephFacts { version: Some(version.to_owned()), missing, ..CephFacts::default() }
    }

    #[test]
    fn a_further_node_gets_the_release_of_the_others() {
        let nodes = [node("19.2.3", &[]), node("20.2.0", &[]), node("18.2.7", &["ceph-mon"])];
        assert_eq!(there(nodes.iter()), Some(19));
        assert_eq!(chosen(None, Some(19)), Ok(Some("squid".to_owned())));
        assert_eq!(chosen(Some("19.2"), Some(19)), Ok(Some("squid".to_owned())));
        assert_eq!(there(nodes[2..].iter()), None);
        let old = CephFacts { daemons: vec!["osd.1".to_owned()], ..node("19.2.3", &["ceph-volume"]) };
        assert_eq!(there([old].iter()), Some(19));
    }

    #[test]
    fn the_first_nodes_get_what_was_asked_for() {
        assert_eq!(chosen(Some("Tentacle"), None), Ok(Some("tentacle".to_owned())));
        assert_eq!(chosen(None, None), Ok(None));
    }

    #[test]
    fn another_release_is_refused() {
        let fault = chosen(Some("tentacle"), Some(19)).unwrap_err();
        assert_eq!(fault, "the other nodes have Ceph squid (19), not tentacle");
        assert!(chosen(Some("latest"), None).is_err());
        assert!(chosen(None, Some(99)).is_err());
    }
}
