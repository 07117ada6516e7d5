//! Parses the rows and listeners that are passed between nodes as JSON. Parsing is manual and
//! lenient: missing fields get default values. Deserialisers derived by serde would take ten times as much space in the
//! binary.

use serde::Deserialize;
use serde_json::Value;

use super::{CorosyncLink, Endpoint, Listener, Path, ProbeCount, RoundTrip, Row, SilenceReason};

impl Listener {
    /// Parses a listener from JSON. Returns `None` if the node name is missing.
    pub fn from_json(value: &Value) -> Option<Self> {
        let links = list(&value["links"], |endpoint| Endpoint {
            number: number(&endpoint["number"]) as u8,
            address: text(&endpoint["address"]),
            port: number(&endpoint["port"]) as u16,
            is_fallback_port: endpoint["is_beside"] == true,
        });
        let counts = list(&value["heard"], |entry| ProbeCount {
            node: text(&entry["node"]),
            link: number(&entry["link"]) as u8,
            count: number(&entry["count"]),
        });
        Some(Self { node: text(&value["node"]), links, probe_counts: counts })
            .filter(|listener| !listener.node.is_empty())
    }
}

impl Row {
    /// Parses a row from JSON. Returns `None` if the node name is missing.
    pub fn from_json(value: &Value) -> Option<Self> {
        let corosync = value["corosync"].is_array().then(|| {
            list(&value["corosync"], |link| CorosyncLink {
                link: number(&link["link"]) as u8,
                connected: number(&link["connected"]),
                nodes: number(&link["nodes"]),
            })
        });
        let paths = list(&value["paths"], Path::from_json);
        Some(Self { node: text(&value["node"]), paths, corosync }).filter(|row| !row.node.is_empty())
    }
}

impl Path {
    /// Parses a path from JSON. The grade is not read, because the consumer computes it again.
    fn from_json(value: &Value) -> Self {
        let round_trip_times = &value["round_trip"];
        let millis = |key: &str| round_trip_times[key].as_f64().unwrap_or(0.0);
        let round_trip = round_trip_times.is_object().then(|| RoundTrip {
            fastest: millis("fastest"),
            median: millis("median"),
            p99: millis("p99"),
            jitter: millis("jitter"),
        });
        let mtu = |key: &str| Some(number(&value[key])).filter(|mtu| *mtu > 0);
        let reason = SilenceReason::deserialize(&value["silence"]).ok();
        Self {
            link: number(&value["link"]) as u8,
            to: text(&value["to"]),
            address: text(&value["address"]),
            port: number(&value["port"]) as u16,
            is_fallback_port: value["is_beside"] == true,
            sent: number(&value["sent"]),
            answered: number(&value["answered"]),
            loss: value["loss"].as_f64().unwrap_or(0.0),
            round_trip,
            path_mtu: mtu("path_mtu"),
            interface_mtu: mtu("interface_mtu"),
            silence_reason: reason,
            ..Self::default()
        }
    }
}

fn list<T>(value: &Value, parse: impl Fn(&Value) -> T) -> Vec<T> {
    value.as_array().into_iter().flatten().map(parse).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn number(value: &Value) -> u32 {
    value.as_u64().and_then(|number| number.try_into().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn listener_and_row_survive_a_json_round_trip() {
        let endpoint = Endpoint { number: 1, address: "fd00::1".into(), port: 5411, is_fallback_port: true };
        let count = ProbeCount { node: "pve2".into(), link: 1, count: 7 };
        let listener = Listener { node: "pve1".into(), links: vec![endpoint], probe_counts: vec![count] };
        assert_eq!(Listener::from_json(&json!(listener)), Some(listener));
        let round_trip_times = RoundTrip { fastest: 0.25, median: 1.0, p99: 2.5, jitter: 0.125 };
        let paths = [SilenceReason::NoRoute, SilenceReason::HostUnreachable].into_iter().map(|reason| Path {
            link: 7,
            to: "pve2".into(),
            address: "10.0.0.1".into(),
            port: 5412,
            is_fallback_port: true,
            sent: 20,
            answered: 19,
            loss: 5.0,
            round_trip: Some(round_trip_times),
            path_mtu: Some(1400),
            interface_mtu: None,
            silence_reason: Some(reason),
            ..Path::default()
        });
        let corosync = Some(vec![CorosyncLink { link: 0, connected: 1, nodes: 2 }]);
        let row = Row { node: "pve1".into(), paths: paths.collect(), corosync };
        assert_eq!(Row::from_json(&json!(row)), Some(row));
    }

    #[test]
    fn malformed_json_yields_none_or_defaults() {
        for value in [Value::Null, json!([]), json!("pve1"), json!({"links": 7})] {
            assert_eq!((Listener::from_json(&value), Row::from_json(&value)), (None, None));
        }
        let malformed = json!({"node": "pve1", "paths": [7, {"port": -1, "loss": "much", "silence": "odd"}], "corosync": 1});
        let row = Row::from_json(&malformed).unwrap();
        assert_eq!((row.paths, row.corosync), (vec![Path::default(), Path::default()], None));
    }
}
