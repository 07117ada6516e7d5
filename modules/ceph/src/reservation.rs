//! Reserves the ID, device class and weight of an OSD in the CRUSH map while its disk is replaced, so that little data
//! moves when the new disk takes over.
//!
//! `pveceph osd create` always uses the lowest free ID, so any lower free IDs are temporarily occupied while the new
//! OSD is created.

use anyhow::{Context, ensure};
use host::Node;
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::osds::{self, Osd};
use super::{ceph_json, run_ceph};

/// The journal mark that stores the reservation while the OSD is absent from the CRUSH map.
const JOURNAL_MARK: &str = "ceph-place";
pub(super) const CONFIRM_FLAG: &str = "--yes-i-really-mean-it";

/// The properties of an OSD that are preserved for its replacement.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Reservation {
    /// The OSD ID.
    pub id: u32,
    /// The node that the OSD belongs to.
    pub host: String,
    /// Device class.
    pub class: String,
    /// The weight in the CRUSH map.
    pub weight: f64,
    /// Lower IDs that were free and are temporarily occupied.
    #[serde(rename = "held")]
    pub placeholder_ids: Vec<u32>,
}

impl Reservation {
    fn from_osd(osd: &Osd) -> Self {
        Self {
            id: osd.id,
            host: osd.host.clone(),
            class: osd.class.clone(),
            weight: osd.weight,
            placeholder_ids: Vec::new(),
        }
    }
}

/// Records the reservation in the journal before the OSD is destroyed.
pub fn record(run: &mut Run<'_>, osd: &Osd) -> anyhow::Result<()> {
    run.mark(JOURNAL_MARK, &serde_json::to_string(&Reservation::from_osd(osd))?)
}

/// Puts the recorded reservation back into the CRUSH map, unless an OSD has taken its ID. Also releases the temporarily
/// occupied IDs.
pub fn restore(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(mark) = run.mark_value(JOURNAL_MARK).filter(|text| !text.is_empty()) else {
        return Ok(());
    };
    let reservation: Reservation =
        serde_json::from_str(mark).context("cannot parse the journal mark \"ceph-place\"")?;
    let node = run.node;
    let existing = osd_ids(node)?;
    for id in reservation.placeholder_ids.iter().filter(|id| existing.contains(id)) {
        // `purge-new` only removes an OSD that has never started.
        run_ceph(node, &["osd", "purge-new", &id.to_string(), CONFIRM_FLAG])?;
    }
    let id = reservation.id.to_string();
    if !existing.contains(&reservation.id) {
        run_ceph(node, &["osd", "new", &uuid(node)?, &id])?;
        // Otherwise Ceph would map data to the OSD, and that data would lack a replica until the new disk is added.
        run_ceph(node, &["osd", "out", &id])?;
        run_ceph(node, &["osd", "destroy", &id, CONFIRM_FLAG])?;
        let (name, host) = (format!("osd.{id}"), format!("host={}", reservation.host));
        run_ceph(node, &["osd", "crush", "add", &name, &reservation.weight.to_string(), &host])?;
        if !reservation.class.is_empty() {
            run_ceph(node, &["osd", "crush", "set-device-class", &reservation.class, &name])?;
        }
        let is_reserved =
            osds::list(node)?.iter().any(|osd| osd.id == reservation.id && osd.is_destroyed && !osd.is_in);
        ensure!(is_reserved, "Ceph did not keep the ID of osd.{id} reserved");
    }
    run.mark(JOURNAL_MARK, "")
}

/// Frees the lowest reserved ID of a node and occupies all lower free IDs, so that the next OSD to be created gets the
/// reserved ID. Returns `None` if the node has no reservation. The caller must call [`restore`] afterwards, whatever
/// the outcome.
pub fn take(run: &mut Run<'_>, own_name: &str) -> anyhow::Result<Option<Reservation>> {
    let osds = osds::list(run.node)?;
    let Some(osd) =
        osds.iter().filter(|osd| osd.is_destroyed && osd.host == own_name).min_by_key(|osd| osd.id)
    else {
        return Ok(None);
    };
    let existing = osd_ids(run.node)?;
    let placeholder_ids: Vec<u32> = (0..osd.id).filter(|id| !existing.contains(id)).collect();
    let reservation = Reservation { placeholder_ids, ..Reservation::from_osd(osd) };
    run.mark(JOURNAL_MARK, &serde_json::to_string(&reservation)?)?;
    for id in &reservation.placeholder_ids {
        run_ceph(run.node, &["osd", "new", &uuid(run.node)?, &id.to_string()])?;
    }
    run_ceph(run.node, &["osd", "purge", &reservation.id.to_string(), CONFIRM_FLAG])?;
    Ok(Some(reservation))
}

fn osd_ids(node: &Node) -> anyhow::Result<Vec<u32>> {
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
