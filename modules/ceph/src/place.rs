//! The place of an OSD whose disk is replaced: its number, class and weight stay in Ceph's map, so that little data moves when the
//! next disk takes it. `pveceph osd create` takes the lowest number that is free; so the others are held for that moment.

use anyhow::{Context, ensure};
use host::Node;
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::osds::{self, Osd};
use super::{ceph_json, run_ceph};

/// The mark that holds the place while it is in nobody's map.
const MARK: &str = "ceph-place";
pub(super) const REALLY: &str = "--yes-i-really-mean-it";

/// What must come back.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Place {
    /// Number.
    pub id: u32,
    /// Node.
    pub host: String,
    /// Device class.
    pub class: String,
    /// Weight in the CRUSH map.
    pub weight: f64,
    /// Lower numbers that are free, and held meanwhile.
    pub held: Vec<u32>,
}

impl Place {
    fn of(osd: &Osd) -> Self {
        Self {
            id: osd.id,
            host: osd.host.clone(),
            class: osd.class.clone(),
            weight: osd.weight,
            held: Vec::new(),
        }
    }
}

/// Notes the place of an OSD that is about to be destroyed.
pub fn note(run: &mut Run<'_>, osd: &Osd) -> anyhow::Result<()> {
    run.mark(MARK, &serde_json::to_string(&Place::of(osd))?)
}

/// Gives the place that was noted back to Ceph's map, unless an OSD has it. Whatever was held is free again.
pub fn restore(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(place) = run.mark_value(MARK).filter(|text| !text.is_empty()) else { return Ok(()) };
    let place: Place = serde_json::from_str(place).context("the journal's mark \"ceph-place\"")?;
    let node = run.node;
    let there = numbers(node)?;
    for id in place.held.iter().filter(|id| there.contains(id)) {
        // Only one that never ran can go like this.
        run_ceph(node, &["osd", "purge-new", &id.to_string(), REALLY])?;
    }
    let id = place.id.to_string();
    if !there.contains(&place.id) {
        run_ceph(node, &["osd", "new", &uuid(node)?, &id])?;
        // Else data would be meant for it, and lack a copy until the disk is there.
        run_ceph(node, &["osd", "out", &id])?;
        run_ceph(node, &["osd", "destroy", &id, REALLY])?;
        let (name, host) = (format!("osd.{id}"), format!("host={}", place.host));
        run_ceph(node, &["osd", "crush", "add", &name, &place.weight.to_string(), &host])?;
        if !place.class.is_empty() {
            run_ceph(node, &["osd", "crush", "set-device-class", &place.class, &name])?;
        }
        let is_kept =
            osds::list(node)?.iter().any(|osd| osd.id == place.id && osd.is_destroyed && !osd.is_in);
        ensure!(is_kept, "Ceph did not keep the place of osd.{id}");
    }
    run.mark(MARK, "")
}

/// Frees the lowest place that a node has for a disk to come, and holds all lower numbers; who makes an OSD now gets it. `None` where
/// there is none. [`restore`] must follow, whatever came of it.
pub fn take(run: &mut Run<'_>, own: &str) -> anyhow::Result<Option<Place>> {
    let osds = osds::list(run.node)?;
    let Some(osd) = osds.iter().filter(|osd| osd.is_destroyed && osd.host == own).min_by_key(|osd| osd.id)
    else {
        return Ok(None);
    };
    let there = numbers(run.node)?;
    let held: Vec<u32> = (0..osd.id).filter(|id| !there.contains(id)).collect();
    let place = Place { held, ..Place::of(osd) };
    run.mark(MARK, &serde_json::to_string(&place)?)?;
    for id in &place.held {
        run_ceph(run.node, &["osd", "new", &uuid(run.node)?, &id.to_string()])?;
    }
    run_ceph(run.node, &["osd", "purge", &place.id.to_string(), REALLY])?;
    Ok(Some(place))
}

fn numbers(node: &Node) -> anyhow::Result<Vec<u32>> {
    let ids = ceph_json(node, &["osd", "ls"])?;
    Ok(ids
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_u64)
        .filter_map(|id| id.try_into().ok())
        .collect())
}

fn uuid(node: &Node) -> anyhow::Result<String> {
    let uuid = node.read("/proc/sys/kernel/random/uuid")?.context("the kernel returned no UUID")?;
    Ok(uuid.trim().to_owned())
}
