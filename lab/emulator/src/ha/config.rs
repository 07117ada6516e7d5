//! Reads and writes `resources.cfg` and `rules.cfg` in PVE's section format, and implements the API calls for HA
//! resources.

use std::collections::BTreeMap;

use ring::digest;
use serde_json::{Map, Value};

use super::{RESOURCES, RULES, ensure_ready, read_or_empty, with_ha_lock, write};
use crate::api::{ApiError, Params};
use crate::guests;
use crate::host::Host;

/// One section of a PVE configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    pub kind: String,
    pub id: String,
    pub values: BTreeMap<String, String>,
}

impl Section {
    pub fn sid(&self) -> String {
        format!("{}:{}", self.kind, self.id)
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Returns the items of a comma-separated value, such as `resources`.
    pub fn list(&self, key: &str) -> Vec<&str> {
        self.value(key).unwrap_or_default().split(',').filter(|item| !item.is_empty()).collect()
    }

    /// Returns the requested state of a resource.
    pub fn state(&self) -> &str {
        self.value("state").filter(|state| *state != "enabled").unwrap_or("started")
    }
}

pub fn sections(text: &str) -> Vec<Section> {
    let mut parsed: Vec<Section> = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        if line.starts_with(['\t', ' ']) {
            let (key, value) = line.trim().split_once(' ').unwrap_or((line.trim(), "1"));
            if let Some(section) = parsed.last_mut() {
                section.values.insert(key.to_owned(), value.trim().to_owned());
            }
        } else if let Some((kind, id)) = line.split_once(": ") {
            let (kind, id) = (kind.to_owned(), id.trim().to_owned());
            parsed.push(Section { kind, id, values: BTreeMap::new() });
        }
    }
    parsed
}

/// Formats sections in PVE's key order: the comment, the `disable` flag, the required keys and then the rest.
pub fn render(sections: &[Section]) -> String {
    let mut text = String::new();
    for section in sections {
        text.push_str(&format!("{}: {}\n", section.kind, section.id));
        let rank = |key: &str| ["comment", "disable"].iter().position(|name| *name == key);
        let mut values: Vec<_> = section.values.iter().collect();
        values.sort_by_key(|(key, _)| (rank(key).unwrap_or(2), *key == "strict", *key));
        for (key, value) in values {
            let value = if key == "disable" { String::new() } else { format!(" {value}") };
            text.push_str(&format!("\t{key}{value}\n"));
        }
        text.push('\n');
    }
    text
}

pub fn resources(host: &Host) -> Vec<Section> {
    sections(&read_or_empty(host, RESOURCES))
}

pub fn rules(host: &Host) -> Vec<Section> {
    sections(&read_or_empty(host, RULES))
}

/// Returns the SHA-1 digest of a file, which lets a writer detect a concurrent change.
pub fn digest_of(host: &Host, path: &str) -> String {
    let text = host.read(path).unwrap_or_default();
    let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &text);
    hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the resource ID for `text`, which is either a resource ID or a guest ID.
pub fn parse_sid(host: &Host, text: &str) -> Result<String, ApiError> {
    if text.contains(':') {
        return Ok(text.to_owned());
    }
    let location =
        guests::locations_by_sid(host).into_iter().find(|(sid, _)| sid.ends_with(&format!(":{text}")));
    location.map(|(sid, _)| sid).ok_or_else(|| {
        ApiError::die(format!("unable to detect SID from VMID - VM/CT {text} does not exist\n"))
    })
}

/// Returns the parameters of a request that are resource settings.
fn settings(params: &Params) -> impl Iterator<Item = (&String, &String)> {
    params.iter().filter(|(key, _)| !["sid", "delete", "digest", "type", "purge"].contains(&key.as_str()))
}

pub fn add(host: &Host, params: &Params) -> Result<(), ApiError> {
    ensure_ready(host)?;
    let sid = parse_sid(host, &params["sid"])?;
    let (kind, id) = sid.split_once(':').unwrap_or(("vm", &sid));
    // Perl exits with the last errno. Here that is EEXIST, from creating the directory that already existed.
    if !["vm", "ct"].contains(&kind) {
        return Err(ApiError::errno(format!("unknown section type '{kind}'\n"), 17));
    }
    if !guests::locations_by_sid(host).contains_key(&sid) {
        return Err(ApiError::errno(format!("resource '{sid}' does not exist in cluster\n"), 17));
    }
    with_ha_lock(host, "create resource failed", || {
        let mut sections = resources(host);
        if sections.iter().any(|section| section.sid() == sid) {
            return Err(ApiError::die(format!("resource ID '{sid}' already defined\n")));
        }
        let values = settings(params).map(|(key, value)| (key.clone(), value.clone())).collect();
        sections.push(Section { kind: kind.to_owned(), id: id.to_owned(), values });
        write(host, RESOURCES, &render(&sections))
    })
}

/// Updates the settings of a resource.
pub fn set(host: &Host, sid: &str, params: &Params) -> Result<(), ApiError> {
    let sid = parse_sid(host, sid)?;
    with_ha_lock(host, "update resources config failed", || {
        let mut sections = resources(host);
        let existing = sections.iter_mut().find(|section| section.sid() == sid);
        let section = existing.ok_or_else(|| ApiError::die(format!("no such resource '{sid}'\n")))?;
        section.values.extend(settings(params).map(|(key, value)| (key.clone(), value.clone())));
        for key in params.get("delete").iter().flat_map(|list| list.split(',')) {
            section.values.remove(key);
        }
        write(host, RESOURCES, &render(&sections))
    })
}

/// Removes a resource from the configuration and, by default, from its rules.
pub fn remove(host: &Host, sid: &str, params: &Params) -> Result<(), ApiError> {
    let sid = parse_sid(host, sid)?;
    if !resources(host).iter().any(|section| section.sid() == sid) {
        return Err(ApiError::die(format!("cannot delete service '{sid}', not HA managed!\n")));
    }
    with_ha_lock(host, "delete resource failed", || {
        let mut sections = resources(host);
        sections.retain(|section| section.sid() != sid);
        write(host, RESOURCES, &render(&sections))?;
        let mut rules = rules(host);
        if params.get("purge").is_some_and(|purge| purge == "0") || rules.is_empty() {
            return Ok(());
        }
        for rule in &mut rules {
            let remaining: Vec<&str> =
                rule.list("resources").into_iter().filter(|resource| *resource != sid).collect();
            let remaining = remaining.join(",");
            rule.values.insert("resources".to_owned(), remaining);
        }
        rules.retain(|rule| !rule.list("resources").is_empty());
        write(host, RULES, &render(&rules))
    })
}

/// Converts a resource to the JSON that the API reports.
pub fn to_api_json(host: &Host, section: &Section) -> Value {
    let mut map = Map::new();
    for (key, value) in &section.values {
        let number = value.parse::<u64>().ok().filter(|_| key != "comment");
        map.insert(key.clone(), number.map_or_else(|| value.as_str().into(), Value::from));
    }
    map.insert("digest".to_owned(), digest_of(host, RESOURCES).into());
    map.insert("sid".to_owned(), section.sid().into());
    map.insert("type".to_owned(), section.kind.as_str().into());
    Value::Object(map)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsing_and_rendering_round_trips() {
        let text =
            "node-affinity: a\n\tcomment x\n\tdisable\n\tnodes pve1\n\tresources ct:100\n\tstrict 1\n\n";
        assert_eq!(render(&sections(text)), text);
    }
}
