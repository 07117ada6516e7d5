//! The output of `ha-manager status` and the responses of `/cluster/ha/status` (see PVE/API2/HA/Status.pm and the
//! golden transcripts in 61-ha).

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::config::{Section, resources};
use super::{LrmStatus, ManagerStatus, Service, lrm_status, manager_status, to_json};
use crate::corosync;
use crate::host::Host;
use crate::http::message::http_date;
use crate::tasks::epoch;

/// A manager or node whose timestamp is older than this many seconds is presumed dead.
const STALE_AFTER_SECS: u64 = 30;

fn is_recent(time: u64) -> bool {
    time + STALE_AFTER_SECS >= epoch()
}

/// Returns the rows of `/cluster/ha/status/current`.
pub fn rows(host: &Host) -> Vec<Value> {
    let (own_name, status) = (host.nodename(), manager_status(host));
    let is_quorate = corosync::has_quorum(host);
    let label = if is_quorate { "OK".to_owned() } else { format!("No quorum on node '{own_name}'!") };
    let mut rows = vec![json!({
        "id": "quorum", "node": own_name, "quorate": u8::from(is_quorate), "status": label, "type": "quorum",
    })];
    let configured = resources(host);
    if let (Some(master), Some(time)) = (&status.master_node, status.timestamp) {
        let state = match is_recent(time) {
            true => "active",
            false if is_quorate && configured.is_empty() => "idle",
            false => "old timestamp - dead?",
        };
        let disarm = status.disarm.as_ref();
        let disarm_note = disarm
            .map(|disarm| format!(" - {}, resource mode: {}", disarm.state, disarm.mode))
            .unwrap_or_default();
        rows.push(json!({
            "id": "master", "node": master, "status": format!("{master} ({state}, {}){disarm_note}", date(time)),
            "timestamp": time, "type": "master",
        }));
    }
    rows.push(fencing(&status, &own_name));
    for node in status.node_status.keys() {
        let lrm = lrm_status(host, node);
        let has_active_resources =
            status.service_status.values().any(|service| service.node == *node && service.state != "stopped");
        let text = format!("{node} ({}, {})", lrm_summary(&lrm, has_active_resources), date(lrm.timestamp));
        rows.push(json!({"id": format!("lrm:{node}"), "node": node, "status": text, "timestamp": lrm.timestamp, "type": "lrm"}));
    }
    let sids: BTreeSet<String> =
        status.service_status.keys().cloned().chain(configured.iter().map(Section::sid)).collect();
    for sid in sids {
        let section = configured.iter().find(|section| section.sid() == sid);
        rows.push(service_row(host, &sid, section, &status));
    }
    rows
}

fn fencing(status: &ManagerStatus, own_name: &str) -> Value {
    let node = status.master_node.as_deref().unwrap_or(own_name);
    if let Some(disarm) = &status.disarm {
        let watchdog = if disarm.state == "disarmed" { "released" } else { "active" };
        let text = format!("{}, resource mode: {} (CRM watchdog {watchdog})", disarm.state, disarm.mode);
        return json!({
            "armed-state": disarm.state, "id": "fencing", "node": node, "resource_mode": disarm.mode, "status": text,
            "type": "fencing",
        });
    }
    let is_active = status.master_node.is_some() && status.timestamp.is_some_and(is_recent);
    let (armed, watchdog) = if is_active { ("armed", "active") } else { ("standby", "standby") };
    let text = format!("{armed} (CRM watchdog {watchdog})");
    json!({"armed-state": armed, "id": "fencing", "node": node, "status": text, "type": "fencing"})
}

fn lrm_summary(lrm: &LrmStatus, has_active_resources: bool) -> String {
    let is_recent = is_recent(lrm.timestamp);
    let watchdog = match lrm.state.as_str() {
        "active" | "maintenance" if is_recent => "active",
        _ if lrm.mode == "disarm" => "released",
        _ => "standby",
    };
    let state = match lrm.mode.as_str() {
        mode @ ("maintenance" | "disarm") => format!("{mode} mode"),
        _ if !is_recent => "old timestamp - dead?".to_owned(),
        _ if lrm.state == "wait_for_agent_lock" && !has_active_resources => "idle".to_owned(),
        _ => lrm.state.clone(),
    };
    format!("{state}, watchdog {watchdog}")
}

/// Returns the displayed state of a resource (PVE/HA/Tools.pm, `get_verbose_service_state`).
fn verbose_state(section: Option<&Section>, service: Option<&Service>, guest_exists: bool) -> String {
    let Some(section) = section else { return "deleting".to_owned() };
    let Some(service) = service else {
        let label = if section.state() == "ignored" { "ignored" } else { "queued" };
        return if guest_exists || label == "ignored" { label.to_owned() } else { "not found".to_owned() };
    };
    match (service.state.as_str(), section.state()) {
        (_, "ignored") => "ignored",
        ("stopped", "started") => "starting",
        ("stopped", "disabled") => "disabled",
        ("started", _) if service.running.is_none() => "starting",
        ("started", "stopped" | "disabled") => "stopping",
        ("error", "disabled") => "clearing error flag",
        (state, _) => state,
    }
    .to_owned()
}

fn service_row(host: &Host, sid: &str, section: Option<&Section>, status: &ManagerStatus) -> Value {
    let service = status.service_status.get(sid);
    let location = crate::guests::locations_by_sid(host).remove(sid);
    let node =
        service.map(|service| service.node.clone()).or(location.clone()).unwrap_or_else(|| "---".to_owned());
    let is_ignored = status.disarm.as_ref().is_some_and(|disarm| disarm.mode == "ignore");
    let state =
        if is_ignored { "ignore".to_owned() } else { verbose_state(section, service, location.is_some()) };
    let mut row = Map::new();
    let mut put = |key: &str, value: Value| drop(row.insert(key.to_owned(), value));
    put("id", format!("service:{sid}").into());
    put("node", node.as_str().into());
    put("sid", sid.into());
    put("state", state.as_str().into());
    put("status", format!("{sid} ({node}, {state})").into());
    put("type", "service".into());
    if let Some(service) = service {
        put("crm_state", service.state.as_str().into());
    }
    if let Some(section) = section {
        let number = |key: &str| section.value(key).and_then(|value| value.parse().ok()).unwrap_or(1u32);
        put("request_state", section.state().into());
        ["failback", "max_relocate", "max_restart"].iter().for_each(|key| put(key, number(key).into()));
        if let Some(comment) = section.value("comment") {
            put("comment", comment.into());
        }
    }
    Value::Object(row)
}

/// Returns the response of `/cluster/ha/status/manager_status`, which is also the extra output of `ha-manager status
/// --verbose`.
pub fn full_status(host: &Host) -> Value {
    let status = manager_status(host);
    let mut report = json!({
        "quorum": {"node": host.nodename(), "quorate": if corosync::has_quorum(host) { "1" } else { "" }},
    });
    for node in status.node_status.keys() {
        report["lrm_status"][node] = to_json(lrm_status(host, node));
    }
    report["manager_status"] = to_json(status);
    if let Some(map) = report["manager_status"].as_object_mut() {
        // Perl creates `node_status` simply by accessing it. All other empty maps are absent.
        map.retain(|key, value| {
            key == "node_status" || value.as_object().is_none_or(|inner| !inner.is_empty())
        });
    }
    report
}

/// Formats a time like `Thu Dec 17 18:51:02 2026`.
fn date(time: u64) -> String {
    let text = http_date(time);
    let fields: Vec<&str> = text.split_whitespace().collect();
    let [weekday, day, month, year, time_of_day, ..] = fields[..] else { return text };
    let day = day.trim_start_matches('0');
    format!("{} {month} {day:>2} {time_of_day} {year}", weekday.trim_end_matches(','))
}

/// Returns the output of `ha-manager status`.
pub fn text(host: &Host) -> String {
    let line = |row: &Value| {
        let kind = row["type"].as_str().unwrap_or_default();
        format!("{kind} {}\n", row["status"].as_str().unwrap_or_default())
    };
    rows(host).iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_formatted_as_in_perl() {
        assert_eq!(date(1_797_533_462), "Thu Dec 17 18:51:02 2026");
    }
}
