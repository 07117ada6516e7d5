//! Tests monitoring.yml with Debian's Prometheus and Alertmanager on a host outside the cluster. Each fault must raise
//! exactly one alert, which must clear after the repair. A mail server and a web server in the lab record the
//! notifications.

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;

use crate::acceptance::Scenario;
use crate::acceptance::context::{Baseline, QUICK_ARGS, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::preparation::recommended_commands::NODE_PACKAGES;
use crate::acceptance::preparation::recommended_commands::typed;
use crate::acceptance::quorum::qdevice::inventory;
use crate::lab::{LINKS, Node};
use crate::wait;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

/// Interval, in seconds, at which a node collects its metrics. An alert fires within two intervals.
const INTERVAL_SECONDS: u64 = 20;
const RECEIVER_ARGS: [&str; 4] = [
    "-e",
    "pve_monitoring_mail=admin@example.org",
    "-e",
    "pve_monitoring_webhook=http://127.0.0.1:8025/hook",
];
pub(crate) const HOST_PACKAGES: [&str; 2] = ["prometheus", "prometheus-alertmanager"];
/// Packages that the product's messages recommend installing.
const RECOMMENDED_PACKAGES: [&str; 2] = ["postfix", "putty-tools"];
/// A mail server on port 25 and a web server on port 8025. Both record what they receive.
pub(crate) const RECEIVER_SCRIPT: &str = r#"
import http.server, socketserver, threading

class Mail(socketserver.StreamRequestHandler):
    def say(self, line):
        self.wfile.write(line.encode() + b"\r\n")

    def handle(self):
        self.say("220 lab")
        while line := self.rfile.readline():
            word = line.split()[0].upper() if line.split() else b""
            if word == b"DATA":
                self.say("354 go on")
                with open("/root/mail", "ab") as file:
                    while (line := self.rfile.readline()) not in (b".\r\n", b""):
                        file.write(line)
            if word == b"QUIT":
                return self.say("221 bye")
            self.say("250 ok")

class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/root/hook", "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(200)
        self.end_headers()

socketserver.ThreadingTCPServer.allow_reuse_address = True
threading.Thread(target=socketserver.ThreadingTCPServer(("127.0.0.1", 25), Mail).serve_forever).start()
http.server.ThreadingHTTPServer(("127.0.0.1", 8025), Hook).serve_forever()
"#;
/// Lists any monitoring leftovers on a node or on the monitoring host.
const LIST_LEFTOVERS: &str = "ls -d /etc/systemd/system/sddc-pve-metrics* /etc/systemd/system/prometheus* /etc/prometheus /var/lib/prometheus \
                      /etc/default/prometheus* 2>/dev/null; dpkg -l | grep '^.[^n] *prometheus'; systemctl list-units --all --plain \
                      --no-legend '*prometheus*' 'sddc-pve-metrics*'; true";

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "monitoring",
        description: "the dashboard has data, a powered-off node and a disconnected link each send one notification, and \
             removal leaves nothing behind",
        run: run_all,
    },
    Scenario {
        name: "monitoring-follows",
        description: "Prometheus keeps scraping a member that gets another address in its network, and another name",
        run: follows_address_and_name,
    },
];

/// A three-node cluster and a separate monitoring host.
struct MonitoredCluster<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    nodes: Vec<Node>,
    host: Node,
    inventory: PathBuf,
}

impl<'s, 'a> MonitoredCluster<'s, 'a> {
    fn new(ctx: &'s ScenarioContext<'a>) -> Result<MonitoredCluster<'s, 'a>> {
        let all_nodes = ctx.fresh(4)?;
        let (nodes, host) = (all_nodes[..3].to_vec(), all_nodes[3]);
        let inventory = inventory(ctx, "watched", "monitoring", &nodes, host)?;
        // Use the most common inventory layout: the node group has a custom name and holds the variables.
        let text = std::fs::read_to_string(&inventory)?;
        let (name_lines, other_lines): (Vec<&str>, Vec<&str>) =
            text.lines().partition(|line| line.starts_with("cluster_name"));
        ensure!(name_lines.len() == 1, "the inventory has no cluster_name");
        let other_lines = other_lines.join("\n").replace("[proxmox_nodes]", "[hypervisors]");
        let variables = format!(
            "\n[hypervisors:vars]\npve_group=hypervisors\n{}\npve_monitoring_interval={INTERVAL_SECONDS}\n",
            name_lines[0]
        );
        std::fs::write(&inventory, other_lines + &variables)?;
        ctx.play("site.yml", "form").inventory(inventory.clone()).args(QUICK_ARGS).succeed()?;
        ctx.lab.provide_packages(&nodes, &NODE_PACKAGES)?;
        ctx.lab.provide_packages(&[host], &[HOST_PACKAGES, RECOMMENDED_PACKAGES].concat())?;
        ctx.lab.write(host, "/root/receiver.py", RECEIVER_SCRIPT)?;
        ctx.sh(host, "systemd-run --quiet --unit receiver python3 /root/receiver.py")?;
        Ok(MonitoredCluster { ctx, nodes, host, inventory })
    }

    fn play(&self, label: &str, args: &[&str]) -> Result<crate::acceptance::play::Run> {
        let play = self.ctx.play("monitoring.yml", label).inventory(self.inventory.clone());
        play.args(args.iter().copied()).run()
    }

    fn refusals(&self) -> Result<()> {
        let before = self.ctx.baseline(&self.nodes)?;
        ensure_refused(&self.play("no-receiver", &[])?, &["pve_monitoring_mail"])?;
        self.ctx.ensure_unchanged(&before)?;
        self.ensure_own_configuration_kept(&before)?;
        self.ensure_port_conflict_reported(self.host, 9090, &before)?;
        self.ensure_port_conflict_reported(self.nodes[1], 9100, &before)
    }

    fn set_up(&self) -> Result<()> {
        let run = self.play("set-up", &RECEIVER_ARGS)?;
        ensure!(run.is_success, "the monitoring setup failed: {}", run.messages());
        println!("  set up in {:.1} s", run.elapsed.as_secs_f64());
        for (file, text) in
            [("mail", "^Subject: .* is set up, and alert delivery works"), ("hook", "PveTest")]
        {
            let count = self.ctx.sh(self.host, &format!("grep -c '{text}' /root/{file} || true"))?;
            ensure!(count.trim() != "0", "the test notification is missing from {file}");
        }
        let second_run = self.play("again", &RECEIVER_ARGS)?;
        ensure!(second_run.is_success, "the second run failed: {}", second_run.messages());
        ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
        self.await_alerts(&[])
    }

    /// Verifies that the playbook names each file that the administrator has written, and overwrites none of them.
    fn ensure_own_configuration_kept(&self, before: &Baseline) -> Result<()> {
        const TEXT: &str = "# Written by the administrator\n";
        let files = [
            "/etc/prometheus/prometheus.yml",
            "/etc/prometheus/alertmanager.yml",
            "/etc/default/prometheus",
            "/etc/default/prometheus-alertmanager",
        ];
        self.ctx.sh(self.host, "mkdir /etc/prometheus")?;
        files.iter().try_for_each(|file| self.ctx.lab.write(self.host, file, TEXT))?;
        let run = self.play("own-configuration", &RECEIVER_ARGS)?;
        ensure_refused(&run, &[&files.join(" and "), "was written by hand"])?;
        for file in files {
            ensure_eq(
                file,
                &TEXT.trim(),
                &self.ctx.sh(self.host, &format!("cat {file} && rm {file}"))?.trim(),
            )?;
        }
        self.ctx.sh(self.host, "rmdir /etc/prometheus")?;
        self.ctx.ensure_unchanged(before)
    }

    /// Verifies that the playbook reports another program that occupies a required port, and changes nothing.
    fn ensure_port_conflict_reported(&self, node: Node, port: u16, before: &Baseline) -> Result<()> {
        let start = format!("systemd-run --quiet --unit somebody python3 -m http.server {port}");
        self.ctx.sh(node, &start)?;
        self.ctx.wait_until(node, &format!("ss -Hltn | grep -q :{port}"))?;
        let fragments =
            [&format!("TCP port {port} is taken by python3 (somebody.service)"), "pve_monitoring_from"];
        ensure_refused(&self.play("taken", &RECEIVER_ARGS)?, &fragments)?;
        self.ctx.sh(node, "systemctl stop somebody")?;
        self.ctx.ensure_unchanged(before)
    }

    /// Returns the subjects of the emails received so far.
    fn subjects(&self) -> Result<Vec<String>> {
        let output = self.ctx.sh(self.host, "grep -a '^Subject: ' /root/mail || true")?;
        Ok(output.lines().map(|line| line.trim_start_matches("Subject: ").trim().to_owned()).collect())
    }

    /// Returns the result of a Prometheus query.
    fn query(&self, query: &str) -> Result<Vec<Value>> {
        let command = format!(
            "curl --silent --get --data-urlencode 'query={}' http://127.0.0.1:9090/api/v1/query",
            query.replace('\'', "'\\''")
        );
        let output: Value = serde_json::from_str(&self.ctx.sh(self.host, &command)?)?;
        ensure_eq(query, &"success", &output["status"].as_str().unwrap_or_default())?;
        Ok(output["data"]["result"].as_array().cloned().unwrap_or_default())
    }

    /// Returns the names of the alerts that are firing.
    fn alerts(&self) -> Result<Vec<String>> {
        let firing = self.query("ALERTS{alertstate=\"firing\"}")?;
        let names = firing.iter().filter_map(|alert| alert["metric"]["alertname"].as_str());
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Waits until exactly these alerts are firing. Unless `expected` is empty, fails as soon as any other alert fires.
    fn await_alerts(&self, expected: &[&str]) -> Result<()> {
        wait::until(&format!("the firing alerts are {expected:?}"), || {
            let firing = self.alerts()?;
            let unexpected =
                firing.iter().find(|name| !expected.is_empty() && !expected.contains(&name.as_str()));
            if let Some(unexpected) = unexpected {
                return Err(anyhow!("{unexpected} is firing, expected only {expected:?}"));
            }
            Ok(if firing == expected { Ok(()) } else { Err(format!("{firing:?}")) })
        })
    }
}

fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let cluster = MonitoredCluster::new(ctx)?;
    cluster.refusals()?;
    cluster.set_up()?;
    dashboard_has_data(&cluster)?;
    node_is_powered_off(&cluster)?;
    link_is_disconnected(&cluster)?;
    typed(ctx, cluster.nodes[0], &["metrics"])?;
    let removal = cluster.play("absent", &["-e", "pve_monitoring_state=absent"])?;
    ensure!(removal.is_success, "removing the monitoring setup failed: {}", removal.messages());
    for node in cluster.nodes.iter().chain([&cluster.host]) {
        ensure_eq(&format!("leftovers on {node}"), &String::new(), &ctx.sh(*node, LIST_LEFTOVERS)?)?;
    }
    typed(ctx, cluster.host, &["packages"])?;
    ctx.lab.down(false)
}

fn dashboard_has_data(cluster: &MonitoredCluster<'_, '_>) -> Result<()> {
    let file = cluster.ctx.project.path("collection/roles/monitoring/files/sddc_pve.dashboard.json");
    let dashboard: Value = serde_json::from_str(&std::fs::read_to_string(file)?)?;
    let mut queries = Vec::new();
    collect_queries(&dashboard, &mut queries);
    ensure!(!queries.is_empty(), "the dashboard has no queries");
    for query in &queries {
        let query = query.replace("$cluster", ".*").replace("$node", ".*");
        ensure!(!cluster.query(&query)?.is_empty(), "the dashboard query {query} returns no data");
    }
    println!("  {} dashboard queries return data", queries.len());
    Ok(())
}

/// Verifies that a powered-off node causes one notification when it fails and one when it returns.
fn node_is_powered_off(cluster: &MonitoredCluster<'_, '_>) -> Result<()> {
    let (ctx, node, before) = (cluster.ctx, cluster.nodes[2], cluster.subjects()?);
    let await_notifications = |count: usize| -> Result<Vec<String>> {
        wait::until(&format!("{count} notifications have arrived"), || {
            let new_subjects = cluster.subjects()?.split_off(before.len());
            Ok(if new_subjects.len() >= count { Ok(new_subjects) } else { Err(format!("{new_subjects:?}")) })
        })
    };
    let start = Instant::now();
    ctx.lab.kill(node)?;
    await_notifications(1)?;
    println!("  a powered-off node was reported after {:.0} s", start.elapsed().as_secs_f64());
    cluster.await_alerts(&["PveNodeMissing"])?;
    ctx.lab.start(node)?;
    ctx.await_healthy(&cluster.nodes)?;
    cluster.await_alerts(&[])?;
    let subjects = await_notifications(2)?;
    let expected_subject = format!("{node} is offline or disconnected from the other nodes");
    ensure!(
        subjects.len() == 2
            && subjects.iter().all(|subject| subject.ends_with(&expected_subject))
            && subjects[1].contains("resolved: "),
        "expected one alert and its resolution for a powered-off node, got {subjects:?}"
    );
    Ok(())
}

/// Verifies that a disconnected link raises one alert, which is sent by email and clears after the repair.
fn link_is_disconnected(cluster: &MonitoredCluster<'_, '_>) -> Result<()> {
    let (ctx, node) = (cluster.ctx, cluster.nodes[1]);
    ctx.lab.unplug(node, Some(LINKS[1]))?;
    cluster.await_alerts(&["PveLinkDown"])?;
    // Alertmanager waits for half a minute, in which every node collects its metrics again.
    ctx.wait_until(cluster.host, "grep -q 'Corosync link 1 is down' /root/mail")?;
    ensure_eq("alerts", &vec!["PveLinkDown".to_owned()], &cluster.alerts()?)?;
    ctx.lab.plug_in(node, Some(LINKS[1]))?;
    ctx.await_healthy(&cluster.nodes)?;
    cluster.await_alerts(&[])
}

/// Collects the queries of all panels in a dashboard.
fn collect_queries(value: &Value, queries: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            queries.extend(fields.get("expr").and_then(Value::as_str).map(str::to_owned));
            fields.values().for_each(|value| collect_queries(value, queries));
        }
        Value::Array(values) => values.iter().for_each(|value| collect_queries(value, queries)),
        _ => {}
    }
}

fn follows_address_and_name(ctx: &ScenarioContext<'_>) -> Result<()> {
    let cluster = MonitoredCluster::new(ctx)?;
    let run = cluster.play("set-up", &RECEIVER_ARGS)?;
    ensure!(run.is_success, "the monitoring setup failed: {}", run.messages());
    let (node, old) = (cluster.nodes[2], cluster.nodes[2].address(LINKS[0]).to_string());
    let new = format!("{}.203", old.rsplit_once('.').context("the address has no dot")?.0);
    let text = std::fs::read_to_string(&cluster.inventory)?;
    let run_twice = |playbook: &str, inventory: String| {
        std::fs::write(&cluster.inventory, inventory)?;
        let play = |label: &str| {
            ctx.play(&format!("{playbook}.yml"), label).inventory(cluster.inventory.clone()).succeed()
        };
        play(playbook)?;
        ensure_eq(
            "changes in the second run",
            &Vec::<String>::new(),
            &play(&format!("{playbook}-again"))?.changed,
        )
    };
    let with_variable = |text: &str, variable: &str| text.replace("\npve3 ", &format!("\npve3 {variable} "));
    run_twice("rename", with_variable(&text, "pve_new_name=pve9"))?;
    // Let ifupdown2 take over the interfaces that the container engine set up, as it would at boot.
    ctx.sh(node, "sh /usr/lib/pve-lab/own-network; mkdir -p /run/network; ifup -a")?;
    run_twice("readdress", with_variable(&text, &format!("pve_node_name=pve9 pve_new_address={new}")))?;

    let addresses = ctx.sh(node, "ip -4 -o address show vmbr0 | awk '{print $4}'")?;
    ensure_eq("the addresses of the bridge", &format!("{new}/24").as_str(), &addresses.trim())?;
    let request =
        format!("curl --silent --output /dev/null --cacert /etc/pve/pve-root-ca.pem https://{new}:8006");
    ctx.sh(cluster.nodes[0], &format!("{request} && {}", request.replace(&new, "pve9")))?;
    let query = format!(r#"up{{node="pve9", instance="{new}:9100"}} == 1"#);
    wait::until_ok("Prometheus scrapes the node under its new address and name", || {
        ensure!(!cluster.query(&query)?.is_empty(), "there is no such target");
        Ok(())
    })
}
