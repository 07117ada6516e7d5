//! Countries and time zones that the installer knows: it takes them from tzdata's `zone.tab`, and so does this.

use std::collections::BTreeSet;

use anyhow::Context;
use host::Node;

const TABLE: &str = "/usr/share/zoneinfo/zone.tab";

/// What there is in the world.
pub struct Places {
    /// ISO 3166, in small letters.
    pub countries: BTreeSet<String>,
    /// As in `Europe/Vienna`. Older names, as `Asia/Calcutta`, are not valid.
    pub zones: BTreeSet<String>,
}

impl Places {
    /// Reads the table of this machine.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        let text = node.read(TABLE)?;
        let text = text.with_context(|| format!("there is no {TABLE:?}: install the package tzdata"))?;
        Ok(Self::parse(&text))
    }

    /// Reads lines of country, place, zone and remarks.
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
