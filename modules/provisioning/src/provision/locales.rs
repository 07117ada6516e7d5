//! The countries and time zones that the installer accepts. Like the installer, this module reads them from tzdata's
//! `zone.tab`.

use std::collections::BTreeSet;

use anyhow::Context;
use host::Node;

const ZONE_TAB: &str = "/usr/share/zoneinfo/zone.tab";

/// The valid countries and time zones.
pub struct Locales {
    /// ISO 3166 country codes, in lower case.
    pub countries: BTreeSet<String>,
    /// Time zone names such as `Europe/Vienna`. Obsolete names such as `Asia/Calcutta` are not valid.
    pub zones: BTreeSet<String>,
}

impl Locales {
    /// Reads `zone.tab` on this host.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        let text = node.read(ZONE_TAB)?;
        let text = text.with_context(|| format!("{ZONE_TAB:?} is missing: install the tzdata package"))?;
        Ok(Self::parse(&text))
    }

    /// Parses `zone.tab`, whose columns are country, coordinates, time zone and comments.
    pub fn parse(text: &str) -> Self {
        let (mut countries, mut zones) = (BTreeSet::new(), BTreeSet::from(["UTC".to_owned()]));
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let mut fields = line.split('\t');
            if let (Some(country), Some(_), Some(zone)) = (fields.next(), fields.next(), fields.next()) {
                countries.insert(country.to_lowercase());
                zones.insert(zone.to_owned());
            }
        }
        Self { countries, zones }
    }
}
