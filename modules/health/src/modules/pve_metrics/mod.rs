//! `pve_metrics`: has a node write what Prometheus should know of its cluster.

pub mod spec;

use std::net::IpAddr;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use ipnet::IpNet;
use module_support::steps::Steps;

use crate::monitor;
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let interval = args.interval;
    let clients =
        args.clients.iter().flatten().map(|text| client(text)).collect::<Result<Vec<IpNet>, Failure>>()?;
    let mut steps = Steps::start(node);
    let is_wanted = args.state == State::Present;
    let is_timer_right = steps.attempt(node, "look at the timer", || match args.state {
        State::Present => monitor::is_set_up(node, interval),
        State::Absent => Ok(!monitor::is_there(node)),
    })?;
    let is_ceph_right = steps.attempt(node, "look at Ceph's exporter", || match args.state {
        State::Present => monitor::ceph::is_right(node, &clients),
        State::Absent => monitor::ceph::is_off(node),
    })?;
    let has_manager = monitor::ceph::has_manager(node).map_err(|error| Failure::new(format!("{error:#}")))?;
    let is_right = is_timer_right && is_ceph_right;
    let msg = match (args.state, is_right, is_check) {
        (State::Present, true, _) => "the node writes its metrics",
        (State::Present, false, true) => "the node would write its metrics",
        (State::Present, false, false) => "the node writes its metrics from now on",
        (State::Absent, true, _) => "the node writes no metrics",
        (State::Absent, false, true) => "the node would write no metrics any more",
        (State::Absent, false, false) => "the node writes no metrics any more",
    };
    if !is_timer_right && !is_check {
        steps.attempt(node, "change the timer", || match args.state {
            State::Present => monitor::set_up(node, interval),
            State::Absent => monitor::remove(node),
        })?;
    }
    if !is_ceph_right && !is_check {
        steps.attempt(node, "switch Ceph's exporter", || match args.state {
            State::Present => monitor::ceph::switch_on(node, &clients),
            State::Absent => monitor::ceph::switch_off(node),
        })?;
    }
    let ceph_port = (is_wanted && has_manager).then_some(monitor::ceph::PORT);
    steps.finish(
        node,
        Ok::<_, Failure>(
            Outcome::new(!is_right, msg).with("file", monitor::FILE).with("ceph_port", ceph_port),
        ),
    )
}

fn client(text: &str) -> Result<IpNet, Failure> {
    let address = text.parse::<IpAddr>().map(IpNet::from);
    address.or_else(|_| text.parse()).map_err(|_| {
        Failure::new(format!(
            "clients has {text:?}: give addresses or networks, as in 10.10.1.30 or 10.10.1.0/24"
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use fake::Fake;
    use fake::harness::{run_module, fields, invocation};
    use fake::fixtures::{assert_unchanged, with_check_mode, state};
    use serde_json::json;

    use super::*;

    #[test]
    fn without_the_exporter_nothing_is_written() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let before = state(&fake);
        let refused = fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({}))));
        assert!(refused["msg"].as_str().unwrap().contains("prometheus-node-exporter"), "{refused:?}");
        let foretold = fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, json!({})), true)));
        assert_eq!(foretold["changed"], true);
        assert_unchanged(&fake, &before);
        assert_eq!(
            fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"state": "absent"}))))["changed"],
            false
        );
    }

    /// A node with Debian's exporter, whose timer writes the file.
    fn with_exporter() -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/var/lib/prometheus/node-exporter/.keep", "");
        fake.on(|machine, cmd| {
            if cmd.line() == "systemctl start sddc-pve-metrics.service" {
                machine.write(monitor::FILE, "sddc_pve_member 0\n");
            }
            None
        });
        fake
    }

    fn changed(fake: &Fake, args: serde_json::Value) -> bool {
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        result.get("changed").and_then(serde_json::Value::as_bool).unwrap_or_else(|| panic!("{result:?}"))
    }

    #[test]
    fn it_is_set_up_once_and_leaves_nothing() {
        let fake = with_exporter();
        assert!(changed(&fake, json!({})));
        assert!(!changed(&fake, json!({})));
        assert!(changed(&fake, json!({"interval": 20})));
        assert!(
            fake.machine().read("/etc/systemd/system/sddc-pve-metrics.timer").contains("OnUnitActiveSec=20")
        );
        assert!(!changed(&fake, json!({"interval": 20})));
        assert!(changed(&fake, json!({"state": "absent"})));
        assert!(!changed(&fake, json!({"state": "absent"})));
        for kind in ["service", "timer"] {
            assert!(!fake.node().exists(&format!("/etc/systemd/system/sddc-pve-metrics.{kind}")));
        }
        assert!(!fake.node().exists(monitor::FILE));
    }

    #[test]
    fn an_interval_that_is_invalid_is_refused() {
        let fake = with_exporter();
        for interval in [0, 9, 121, -60] {
            let refused =
                fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"interval": interval}))));
            assert!(refused["msg"].as_str().unwrap().contains("10 to 120"), "{refused:?}");
        }
    }

    /// Ceph's own store and its module, as `ceph` reports them.
    #[derive(Default)]
    struct Store {
        is_on: bool,
        is_ours: bool,
        settings: BTreeMap<String, String>,
    }

    impl Store {
        fn answer(&mut self, asked: &str) -> Option<(i32, String)> {
            let done = Some((0, String::new()));
            let words: Vec<&str> = asked.split(' ').collect();
            match words.as_slice() {
                ["mgr", "module", "ls", ..] => {
                    let module = if self.is_on { "prometheus" } else { "iostat" };
                    Some((0, format!(r#"{{"enabled_modules": ["{module}"]}}"#)))
                }
                ["mgr", "module", verb, "prometheus"] => (self.is_on = *verb == "enable", done).1,
                ["config-key", "exists", _] => Some((if self.is_ours { 0 } else { 2 }, String::new())),
                ["config-key", verb, ..] => (self.is_ours = *verb == "set", done).1,
                ["config", "dump", ..] => {
                    let all: Vec<_> = self.settings.iter().map(|(name, value)| {
                        json!({"section": "mgr", "name": name, "level": "advanced", "value": value, "mask": ""})
                    }).collect();
                    Some((0, json!(all).to_string()))
                }
                // As Quincy, which has no such setting.
                ["config", "get", ..] => Some((2, String::new())),
                ["config", "set", "mgr", name, value] => {
                    self.settings.insert((*name).to_owned(), (*value).to_owned());
                    done
                }
                ["config", "rm", "mgr", name] => (self.settings.remove(*name), done).1,
                _ => None,
            }
        }
    }

    fn with_manager(store: &Arc<Mutex<Store>>) -> Fake {
        let fake = with_exporter();
        fake.write("/var/lib/ceph/mgr/ceph-pve1/keyring", "x");
        let store = Arc::clone(store);
        fake.on(move |_, cmd| {
            let line = cmd.line();
            let (_, asked) = line.split_once("--connect-timeout 55 ")?;
            let (code, stdout) = store.lock().unwrap().answer(asked)?;
            Some(Ok(host::Output { code: Some(code), stdout, stderr: String::new() }))
        });
        fake
    }

    const SOCKET: &str = "/etc/systemd/system/sddc-pve-ceph-metrics.socket";

    #[test]
    fn cephs_exporter_answers_the_named_clients_and_goes() {
        let store = Arc::new(Mutex::new(Store::default()));
        // As an earlier release set it.
        let earlier = ("mgr/prometheus/pve1/server_addr".to_owned(), "10.88.0.11".to_owned());
        store.lock().unwrap().settings.extend([earlier]);
        let fake = with_manager(&store);
        let wanted = json!({"clients": ["10.88.0.30", "10.99.0.0/24"]});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, wanted.clone())));
        assert_eq!(result.get("ceph_port"), Some(&json!(9283)), "{result:?}");
        assert!(!changed(&fake, wanted));
        let listens = BTreeMap::from([("mgr/prometheus/server_addr".to_owned(), "127.0.0.1".to_owned())]);
        assert_eq!(store.lock().unwrap().settings, listens);
        let socket = fake.machine().read(SOCKET);
        assert!(socket.contains("ListenStream=10.88.0.11:9283\n"), "{socket}");
        assert!(
            socket.contains("IPAddressDeny=any\nIPAddressAllow=localhost 10.88.0.30/32 10.99.0.0/24\n"),
            "{socket}"
        );
        assert!(changed(&fake, json!({})));
        assert!(!fake.machine().read(SOCKET).contains("IPAddress"));
        assert!(changed(&fake, json!({"state": "absent"})));
        assert!(!changed(&fake, json!({"state": "absent"})));
        let store = store.lock().unwrap();
        assert!(store.settings.is_empty() && !store.is_on && !fake.node().exists(SOCKET));
    }

    #[test]
    fn an_exporter_of_ceph_that_was_on_before_stays_as_it_was() {
        let store = Arc::new(Mutex::new(Store { is_on: true, ..Store::default() }));
        let fake = with_manager(&store);
        assert!(changed(&fake, json!({})));
        assert!(!changed(&fake, json!({})));
        assert!(changed(&fake, json!({"state": "absent"})));
        let store = store.lock().unwrap();
        assert!(store.is_on && store.settings.is_empty() && !fake.node().exists(SOCKET));
    }

    #[test]
    fn a_client_that_is_no_address_is_refused() {
        let fake = with_exporter();
        for text in ["monitor1", "", "10.88.0.30\nUser=root", "10.88.0.30 any"] {
            let refused = fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"clients": [text]}))));
            assert!(refused["msg"].as_str().unwrap().contains("give addresses"), "{refused:?}");
        }
    }
}
