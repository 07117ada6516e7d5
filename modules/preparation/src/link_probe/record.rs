//! Converts rows and listeners to and from JSON, so that they can be passed between nodes. Parsing is manual and
//! lenient: missing fields get default values. Deserialisers derived by serde would take ten times as much space in the
//! binary.

use serde_json::{Value, json};

use super::{CorosyncLink, Endpoint, Listener, Path, ProbeCount, RoundTrip, Row, SilenceReason};

impl Listener {
    /// Converts the listener to JSON.
    pub fn to_json(&self) -> Value {
        let endpoints = self.links.iter().map(|endpoint| {
            json!({"number": endpoint.number, "address": endpoint.address, "port": endpoint.port, "is_beside": endpoint.is_fallback_port})
        });
        let counts = self
            .probe_counts
            .iter()
            .map(|entry| json!({"node": entry.node, "link": entry.link, "count": entry.count}));
        let (endpoints, counts) = (endpoints.collect::<Value>(), counts.collect::<Value>());
        json!({"node": self.node, "links": endpoints, "heard": counts})
    }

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
    /// Converts the row to JSON.
    pub fn to_json(&self) -> Value {
        let corosync = self.corosync.as_ref().map(|links| {
            let links = links.iter();
            links
                .map(|link| json!({"link": link.link, "connected": link.connected, "nodes": link.nodes}))
                .collect::<Value>()
        });
        let paths = self.paths.iter().map(Path::to_json).collect::<Value>();
        json!({"node": self.node, "paths": paths, "corosync": corosync})
    }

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
    fn to_json(&self) -> Value {
        let round_trip = self.round_trip.map(|round_trip_times| {
            json!({"fastest": round_trip_times.fastest, "median": round_trip_times.median, "p99": round_trip_times.p99, "jitter": round_trip_times.jitter})
        });
        json!({
            "link": self.link, "to": self.to, "address": self.address, "port": self.port, "is_beside": self.is_fallback_port,
            "sent": self.sent, "answered": self.answered, "loss": self.loss, "round_trip": round_trip,
            "path_mtu": self.path_mtu, "interface_mtu": self.interface_mtu,
            "silence": self.silence_reason.map(SilenceReason::as_str), "grade": self.grade.as_str(),
        })
    }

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
        let reason = SilenceReason::ALL.into_iter().find(|reason| value["silence"] == reason.as_str());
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
    use super::*;

    #[test]
    fn listener_and_row_survive_a_json_round_trip() {
        let endpoint = Endpoint { number: 1, address: "fd00::1".into(), port: 5411, is_fallback_port: true };
        let count = ProbeCount { node: "pve2".into(), link: 1, count: 7 };
        let listener = Listener { node: "pve1".into(), links: vec![endpoint], probe_counts: vec![count] };
        assert_eq!(Listener::from_json(&listener.to_json()), Some(listener));
        let round_trip_times = RoundTrip { fastest: 0.25, median: 1.0, p99: 2.5, jitter: 0.125 };
        let paths = SilenceReason::ALL.into_iter().map(|reason| Path {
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
        assert_eq!(Row::from_json(&row.to_json()), Some(row));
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
