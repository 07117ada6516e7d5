//! `pve_metrics`: configures a node to export its cluster metrics to Prometheus.

pub mod spec;

use std::net::IpAddr;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use host::Node;
use ipnet::IpNet;
use module_support::shared_spec::SIDE_EFFECTS;
use module_support::steps::Steps;
use tools::pve_firewall;

use crate::monitor;
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let interval = args.interval;
    let clients = args
        .clients
        .iter()
        .flatten()
        .map(|text| parse_client(text))
        .collect::<Result<Vec<IpNet>, Failure<Output>>>()?;
    // The entries become part of a unit file.
    let is_plain = |entry: &str| entry.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
    if let Some(entry) = args.ignore.iter().find(|entry| !is_plain(entry)) {
        return Err(Failure::new(format!(
            "option \"ignore\" contains {entry:?}: write each entry as ID or ID:NODE"
        )));
    }
    crate::causes::ensure_ignorable(&args.ignore)?;
    let mut steps = Steps::start(node);
    let is_requested = args.state == State::Present;
    let is_timer_current = steps.attempt(node, "inspect the timer", || match args.state {
        State::Present => monitor::is_set_up(node, interval, &args.ignore),
        State::Absent => Ok(!monitor::is_present(node)),
    })?;
    let is_ceph_current = steps.attempt(node, "inspect Ceph's exporter", || match args.state {
        State::Present => monitor::ceph::is_set_up(node, &clients),
        State::Absent => monitor::ceph::is_removed(node),
    })?;
    let commands = steps.attempt(node, "plan the changes to Ceph", || match args.state {
        _ if is_ceph_current => Ok(Vec::new()),
        State::Present => monitor::ceph::set_up_commands(node),
        State::Absent => monitor::ceph::removal_commands(node),
    })?;
    let has_manager = monitor::ceph::has_manager(node).map_err(|error| Failure::new(format!("{error:#}")))?;
    let is_current = is_timer_current && is_ceph_current;
    let msg = match (args.state, is_current, check_mode) {
        (State::Present, true, _) => "the metrics export is already set up",
        (State::Present, false, true) => "the metrics export would be set up",
        (State::Present, false, false) => "the metrics export was set up",
        (State::Absent, true, _) => "the metrics export is not set up",
        (State::Absent, false, true) => "the metrics export would be removed",
        (State::Absent, false, false) => "the metrics export was removed",
    };
    if !is_timer_current && !check_mode {
        steps.attempt(node, "configure the timer", || match args.state {
            State::Present => monitor::set_up(node, interval, &args.ignore),
            State::Absent => monitor::remove(node),
        })?;
    }
    if !is_ceph_current && !check_mode {
        steps.attempt(node, "configure Ceph's exporter", || match args.state {
            State::Present => monitor::ceph::set_up(node, &commands, &clients),
            State::Absent => monitor::ceph::remove(node, &commands),
        })?;
    }
    let ceph_port = (is_requested && has_manager).then_some(monitor::ceph::PORT);
    let mut outcome =
        Outcome::new(!is_current, msg).returning(Output { file: monitor::METRICS_FILE, ceph_port });
    if is_requested && !is_current && steps.attempt(node, "inspect the firewall", || may_be_blocked(node))? {
        outcome = outcome.warn(
            "the Proxmox VE firewall has no rule for the metrics: unless Prometheus runs on this node, allow TCP port \
             9100, and 9283 for Ceph, from its address",
        );
    }
    let describe = |paths: Vec<String>, is_written: bool| {
        format!("{}: {}\n", paths.join(", "), if is_written { "written" } else { "removed" })
    };
    let mut files = String::new();
    if !is_timer_current {
        files.push_str(&describe(monitor::files(), is_requested));
    }
    if !is_ceph_current {
        files.push_str(&describe(monitor::ceph::files(), ceph_port.is_some()));
    }
    let commands: String = commands.iter().map(|args| args.join(" ") + "\n").collect();
    for (header, text) in [(SIDE_EFFECTS, files), ("commands for Ceph", commands)] {
        if !text.is_empty() {
            outcome = outcome.diff(Diff::text(header, "", text));
        }
    }
    steps.finish(node, Ok::<_, Failure<Output>>(outcome))
}

/// Returns whether the Proxmox VE firewall filters this node, and none of its files mentions the exporter's port.
fn may_be_blocked(node: &Node) -> anyhow::Result<bool> {
    let rules = [node.read(pve_firewall::PATH)?, node.read(pve_firewall::HOST_PATH)?];
    Ok(pve_firewall::is_enabled(node)? && !rules.iter().flatten().any(|text| text.contains("9100")))
}

fn parse_client(text: &str) -> Result<IpNet, Failure<Output>> {
    let address = text.parse::<IpAddr>().map(IpNet::from);
    address.or_else(|_| text.parse()).map_err(|_| {
        Failure::new(format!(
            "option \"clients\" contains {text:?}: specify addresses or networks, such as 10.10.1.30 or 10.10.1.0/24"
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use fake::Fake;
    use fake::fixtures::{assert_unchanged, state, with_check_mode};
    use fake::harness::{fields, invocation, run_module};
    use serde_json::json;

    use super::*;

    #[test]
    fn nothing_is_written_without_the_node_exporter() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let before = state(&fake);
        let refused = fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({}))));
        assert!(refused["msg"].as_str().unwrap().contains("prometheus-node-exporter"), "{refused:?}");
        let predicted =
            fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, json!({})), true)));
        assert_eq!(predicted["changed"], true);
        assert_unchanged(&fake, &before);
        assert_eq!(
            fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"state": "absent"}))))["changed"],
            false
        );
    }

    /// Returns a node that has Debian's node exporter installed and writes the metrics file when the service starts.
    fn with_exporter() -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/var/lib/prometheus/node-exporter/.keep", "");
        fake.on(|machine, cmd| {
            if cmd.line() == "systemctl start sddc-pve-metrics.service" {
                machine.write(monitor::METRICS_FILE, "sddc_pve_member 0\n");
            }
            None
        });
        fake
    }

    #[test]
    fn misspelt_check_is_refused() {
        let call = invocation(&MODULE, json!({"ignore": ["node-of:pve4"]}));
        let msg = fields(run_module(run, &with_exporter().node(), &call))["msg"].to_string();
        assert!(msg.contains("there is no check") && msg.contains("node-off"), "{msg}");
    }

    #[test]
    fn firewall_without_a_rule_for_the_exporter_causes_a_warning() {
        for (rules, warns) in [("", true), ("[RULES]\nIN ACCEPT -p tcp -dport 9100\n", false)] {
            let fake = with_exporter();
            fake.write(pve_firewall::PATH, format!("[OPTIONS]\nenable: 1\n{rules}"));
            let outcome = run_module(run, &fake.node(), &invocation(&MODULE, json!({}))).unwrap();
            assert_eq!(outcome.warnings.len(), usize::from(warns), "{rules}");
        }
    }

    fn run_reports_change(fake: &Fake, args: serde_json::Value) -> bool {
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        result.get("changed").and_then(serde_json::Value::as_bool).unwrap_or_else(|| panic!("{result:?}"))
    }

    #[test]
    fn setup_is_idempotent_and_removal_leaves_nothing_behind() {
        let fake = with_exporter();
        assert!(run_reports_change(&fake, json!({})));
        assert!(!run_reports_change(&fake, json!({})));
        assert!(run_reports_change(&fake, json!({"interval": 20})));
        assert!(
            fake.machine().read("/etc/systemd/system/sddc-pve-metrics.timer").contains("OnUnitActiveSec=20")
        );
        assert!(!run_reports_change(&fake, json!({"interval": 20})));
        assert!(run_reports_change(&fake, json!({"state": "absent"})));
        assert!(!run_reports_change(&fake, json!({"state": "absent"})));
        for kind in ["service", "timer"] {
            assert!(!fake.node().exists(&format!("/etc/systemd/system/sddc-pve-metrics.{kind}")));
        }
        assert!(!fake.node().exists(monitor::METRICS_FILE));
    }

    #[test]
    fn the_timer_gets_the_binary_of_a_new_release() {
        let fake = with_exporter();
        fake.machine().own_program = Some("/running".to_owned());
        for binary in ["\x7fELF old", "\x7fELF new"] {
            fake.write("/running", binary);
            assert!(run_reports_change(&fake, json!({})) && !run_reports_change(&fake, json!({})));
            assert_eq!(fake.machine().read(&operation::program_path()), binary);
        }
    }

    #[test]
    fn invalid_interval_is_refused() {
        let fake = with_exporter();
        for interval in [0, 9, 121, -60] {
            let refused =
                fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"interval": interval}))));
            assert!(refused["msg"].as_str().unwrap().contains("10 to 120"), "{refused:?}");
        }
    }

    /// A fake of Ceph's configuration and exporter module, as `ceph` reports them.
    #[derive(Default)]
    struct FakeCeph {
        is_enabled: bool,
        is_managed: bool,
        settings: BTreeMap<String, String>,
    }

    impl FakeCeph {
        fn respond(&mut self, command: &str) -> Option<(i32, String)> {
            let success = Some((0, String::new()));
            let arguments: Vec<&str> = command.split(' ').collect();
            match arguments.as_slice() {
                ["mgr", "module", "ls", ..] => {
                    let module = if self.is_enabled { "prometheus" } else { "iostat" };
                    Some((0, format!(r#"{{"enabled_modules": ["{module}"]}}"#)))
                }
                ["mgr", "module", verb, "prometheus"] => (self.is_enabled = *verb == "enable", success).1,
                ["config-key", "exists", _] => Some((if self.is_managed { 0 } else { 2 }, String::new())),
                ["config-key", verb, ..] => (self.is_managed = *verb == "set", success).1,
                ["config", "dump", ..] => {
                    let entries: Vec<_> = self.settings.iter().map(|(name, value)| {
                        json!({"section": "mgr", "name": name, "level": "advanced", "value": value, "mask": ""})
                    }).collect();
                    Some((0, json!(entries).to_string()))
                }
                // Behave like Quincy, which does not have this setting.
                ["config", "get", ..] => Some((2, String::new())),
                ["config", "set", "mgr", name, value] => {
                    self.settings.insert((*name).to_owned(), (*value).to_owned());
                    success
                }
                ["config", "rm", "mgr", name] => (self.settings.remove(*name), success).1,
                _ => None,
            }
        }
    }

    fn with_manager(fake_ceph: &Arc<Mutex<FakeCeph>>) -> Fake {
        let fake = with_exporter();
        fake.write("/var/lib/ceph/mgr/ceph-pve1/keyring", "x");
        let fake_ceph = Arc::clone(fake_ceph);
        fake.on(move |_, cmd| {
            let line = cmd.line();
            let (_, command) = line.split_once("--connect-timeout 55 ")?;
            let (code, stdout) = fake_ceph.lock().unwrap().respond(command)?;
            Some(Ok(host::Output { code: Some(code), stdout, stderr: String::new() }))
        });
        fake
    }

    const SOCKET: &str = "/etc/systemd/system/sddc-pve-ceph-metrics.socket";

    #[test]
    fn ceph_exporter_is_limited_to_the_clients_and_can_be_removed() {
        let fake_ceph = Arc::new(Mutex::new(FakeCeph::default()));
        // An earlier release created this per-manager setting.
        let legacy_setting = ("mgr/prometheus/pve1/server_addr".to_owned(), "10.88.0.11".to_owned());
        fake_ceph.lock().unwrap().settings.extend([legacy_setting]);
        let fake = with_manager(&fake_ceph);
        let args = json!({"clients": ["10.88.0.30", "10.99.0.0/24"]});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args.clone())));
        assert_eq!(result.get("ceph_port"), Some(&json!(9283)), "{result:?}");
        assert!(!run_reports_change(&fake, args));
        let expected = BTreeMap::from([("mgr/prometheus/server_addr".to_owned(), "127.0.0.1".to_owned())]);
        assert_eq!(fake_ceph.lock().unwrap().settings, expected);
        let socket = fake.machine().read(SOCKET);
        assert!(socket.contains("ListenStream=10.88.0.11:9283\n"), "{socket}");
        assert!(
            socket.contains("IPAddressDeny=any\nIPAddressAllow=localhost 10.88.0.30/32 10.99.0.0/24\n"),
            "{socket}"
        );
        assert!(run_reports_change(&fake, json!({})));
        assert!(!fake.machine().read(SOCKET).contains("IPAddress"));
        assert!(run_reports_change(&fake, json!({"state": "absent"})));
        assert!(!run_reports_change(&fake, json!({"state": "absent"})));
        let fake_ceph = fake_ceph.lock().unwrap();
        assert!(fake_ceph.settings.is_empty() && !fake_ceph.is_enabled && !fake.node().exists(SOCKET));
    }

    #[test]
    fn preview_shows_every_change_to_ceph_including_the_performance_counters() {
        const COUNTERS: &str = "mgr/prometheus/exclude_perf_counters";
        let fake_ceph = Arc::new(Mutex::new(FakeCeph::default()));
        let fake = with_manager(&fake_ceph);
        fake.on(|_, cmd| {
            let output = host::Output { code: Some(0), stdout: "true\n".to_owned(), stderr: String::new() };
            cmd.line().ends_with(&format!("config get mgr {COUNTERS}")).then_some(Ok(output))
        });
        for (requested, counters) in [("present", "config set mgr"), ("absent", "config rm mgr")] {
            let args = json!({"state": requested});
            let call = with_check_mode(invocation(&MODULE, args.clone()), true);
            let preview = format!("{:?}", run_module(run, &fake.node(), &call).unwrap().diff);
            for expected in
                [format!("{counters} {COUNTERS}"), SOCKET.to_owned(), monitor::METRICS_FILE.to_owned()]
            {
                assert!(preview.contains(expected.as_str()), "{expected}: {preview}");
            }
            let earlier_calls = fake.calls().len();
            assert!(run_reports_change(&fake, args));
            for line in fake.calls().split_off(earlier_calls) {
                let Some((_, command)) = line.split_once("--connect-timeout 55 ") else { continue };
                let is_change = [" set ", " rm ", "able "].into_iter().any(|verb| command.contains(verb));
                assert!(!is_change || preview.contains(command), "{command}: {preview}");
            }
        }
    }

    #[test]
    fn ceph_exporter_that_was_already_enabled_is_left_unchanged() {
        let fake_ceph = Arc::new(Mutex::new(FakeCeph { is_enabled: true, ..FakeCeph::default() }));
        let fake = with_manager(&fake_ceph);
        assert!(run_reports_change(&fake, json!({})));
        assert!(!run_reports_change(&fake, json!({})));
        assert!(run_reports_change(&fake, json!({"state": "absent"})));
        let fake_ceph = fake_ceph.lock().unwrap();
        assert!(fake_ceph.is_enabled && fake_ceph.settings.is_empty() && !fake.node().exists(SOCKET));
    }

    #[test]
    fn ignored_checks_are_passed_to_the_timer_unless_they_would_corrupt_its_unit() {
        let fake = with_exporter();
        let args = json!({"ignore": ["ha-memory", "node-off:pve4"]});
        assert!(run_reports_change(&fake, args.clone()));
        assert!(!run_reports_change(&fake, args));
        let unit = fake.machine().read("/etc/systemd/system/sddc-pve-metrics.service");
        assert!(unit.contains(" __metrics ha-memory,node-off:pve4\n"), "{unit}");
        let refused =
            fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"ignore": ["a\nb"]}))));
        assert!(refused["msg"].as_str().unwrap().contains("ID or ID:NODE"), "{refused:?}");
    }

    #[test]
    fn client_that_is_not_an_address_is_refused() {
        let fake = with_exporter();
        for text in ["monitor1", "", "10.88.0.30\nUser=root", "10.88.0.30 any"] {
            let refused =
                fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"clients": [text]}))));
            assert!(refused["msg"].as_str().unwrap().contains("specify addresses"), "{refused:?}");
        }
    }
}
