//! monitoring.yml: with Debian's own Prometheus and Alertmanager on a host beside the cluster, every fault raises its one alert, and takes
//! it back. A mail server and a web server of the lab say what has arrived.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;

use super::Scenario;
use super::commands::NODE_PACKAGES;
use super::commands::typed;
use super::qdevice::inventory;
use super::scene::{AT_ONCE, Scene, Untouched, refused, same};
use crate::lab::Node;
use crate::wait;

/// Seconds from one look of a node to the next: an alert comes within two.
const INTERVAL: u64 = 20;
const WANTED: [&str; 4] = [
    "-e",
    "pve_monitoring_mail=admin@example.org",
    "-e",
    "pve_monitoring_webhook=http://127.0.0.1:8025/hook",
];
pub(super) const HOST_PACKAGES: [&str; 2] = ["prometheus", "prometheus-alertmanager"];
/// What messages advise to install.
const TYPED_PACKAGES: [&str; 2] = ["postfix", "putty-tools"];
/// A mail server on port 25 and a web server on 8025. Each writes down what it gets.
pub(super) const RECEIVER: &str = r#"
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
/// Whatever may be left on a node or on the monitoring host.
const TRACES: &str = "ls -d /etc/systemd/system/sddc-pve-metrics* /etc/systemd/system/prometheus* /etc/prometheus /var/lib/prometheus \
                      /etc/default/prometheus* 2>/dev/null; dpkg -l | grep '^.[^n] *prometheus'; systemctl list-units --all --plain \
                      --no-legend '*prometheus*' 'sddc-pve-metrics*'; true";

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "monitoring",
        what: "monitoring.yml gets metrics from every node, and a message of a cut link arrives",
        run: sample,
    },
    Scenario {
        name: "monitoring-faults",
        what: "each fault is one message, a node in maintenance none, the dashboard has its data, and all of it goes without a trace",
        run: all,
    },
];

/// Something that goes wrong, and who reports it.
struct Fault {
    alert: &'static str,
    make: fn(&Scene<'_>, Node) -> Result<()>,
    repair: fn(&Scene<'_>, Node) -> Result<()>,
}

const LINK_DOWN: Fault = Fault {
    alert: "PveLinkDown",
    make: |scene, node| scene.lab.unplug(node, Some("1".parse()?)),
    repair: |scene, node| scene.lab.plug_in(node, Some("1".parse()?)),
};

/// The other faults, but for a node without power, which `messages` has.
const FAULTS: [Fault; 2] = [
    Fault {
        alert: "PveCheckFailed",
        make: |scene, node| scene.sh(node, "systemctl disable corosync").map(drop),
        repair: |scene, node| scene.sh(node, "systemctl enable corosync").map(drop),
    },
    Fault {
        alert: "PveCertificateEnds",
        make: |scene, node| {
            scene
                .sh(
                    node,
                    "cd /etc/pve/local && cp pve-ssl.pem /root/ && openssl x509 -in pve-ssl.pem -days 5 -CA /etc/pve/pve-root-ca.pem \
                     -CAkey /etc/pve/priv/pve-root-ca.key -copy_extensions copyall -out /root/short.pem && cat /root/short.pem >pve-ssl.pem \
                     && systemctl reload-or-restart pveproxy",
                )
                .map(drop)
        },
        repair: |scene, node| {
            scene
                .sh(node, "cat /root/pve-ssl.pem >/etc/pve/local/pve-ssl.pem && systemctl reload-or-restart pveproxy")
                .map(drop)
        },
    },
];

/// Three nodes with a cluster, and a host beside them that watches.
struct Watched<'s, 'a> {
    scene: &'s Scene<'a>,
    nodes: Vec<Node>,
    host: Node,
    inventory: PathBuf,
}

impl<'s, 'a> Watched<'s, 'a> {
    fn begin(scene: &'s Scene<'a>) -> Result<Watched<'s, 'a>> {
        let all = scene.fresh(4)?;
        let (nodes, host) = (all[..3].to_vec(), all[3]);
        let inventory = inventory(scene, "watched", "monitoring", &nodes, host)?;
        // As most people write it: the nodes' group has a name of its own, and the variables.
        let text = std::fs::read_to_string(&inventory)?;
        let (own, other): (Vec<&str>, Vec<&str>) =
            text.lines().partition(|line| line.starts_with("cluster_name"));
        ensure!(own.len() == 1, "the inventory has no cluster_name");
        let other = other.join("\n").replace("[proxmox_nodes]", "[hypervisors]");
        let variables = format!(
            "\n[hypervisors:vars]\npve_group=hypervisors\n{}\npve_monitoring_interval={INTERVAL}\n",
            own[0]
        );
        std::fs::write(&inventory, other + &variables)?;
        scene.play("site.yml", "form").inventory(inventory.clone()).args(AT_ONCE).succeed()?;
        scene.lab.provide_packages(&nodes, &NODE_PACKAGES)?;
        scene.lab.provide_packages(&[host], &[HOST_PACKAGES, TYPED_PACKAGES].concat())?;
        scene.lab.write(host, "/root/receiver.py", RECEIVER)?;
        scene.sh(host, "systemd-run --quiet --unit receiver python3 /root/receiver.py")?;
        Ok(Watched { scene, nodes, host, inventory })
    }

    fn play(&self, label: &str, args: &[&str]) -> Result<super::play::Run> {
        let play = self.scene.play("monitoring.yml", label).inventory(self.inventory.clone());
        play.args(args.iter().copied()).run()
    }

    fn refusals(&self) -> Result<()> {
        let before = self.scene.untouched(&self.nodes)?;
        refused(&self.play("nobody", &[])?, &["pve_monitoring_mail"])?;
        self.scene.still(&before)?;
        self.names_who_has_a_port(self.host, 9090, &before)?;
        self.names_who_has_a_port(self.nodes[1], 9100, &before)
    }

    fn set_up(&self) -> Result<()> {
        let run = self.play("set-up", &WANTED)?;
        ensure!(run.is_success, "it could not be set up: {}", run.messages());
        println!("  set up in {:.1} s", run.elapsed.as_secs_f64());
        for (file, text) in [("mail", "^Subject: .* was set up, and can reach you"), ("hook", "PveTest")] {
            let test = self.scene.sh(self.host, &format!("grep -c '{text}' /root/{file} || true"))?;
            ensure!(test.trim() != "0", "the test message is not in {file}");
        }
        let again = self.play("again", &WANTED)?;
        ensure!(again.is_success, "the second run failed: {}", again.messages());
        same("changes of the second run", &Vec::<String>::new(), &again.changed)?;
        self.until_alerts(&[]).map(drop)
    }

    /// Somebody else's program at a port that is needed is named, and nothing changes.
    fn names_who_has_a_port(&self, node: Node, port: u16, before: &Untouched) -> Result<()> {
        let start = format!("systemd-run --quiet --unit somebody python3 -m http.server {port}");
        self.scene.sh(node, &start)?;
        self.scene.until(node, &format!("ss -Hltn | grep -q :{port}"))?;
        let words =
            [&format!("TCP port {port} is taken by python3 (somebody.service)"), "pve_monitoring_from"];
        refused(&self.play("taken", &WANTED)?, &words)?;
        self.scene.sh(node, "systemctl stop somebody")?;
        self.scene.still(before)
    }

    /// Subjects of the mails that have arrived.
    fn subjects(&self) -> Result<Vec<String>> {
        let found = self.scene.sh(self.host, "grep -a '^Subject: ' /root/mail || true")?;
        Ok(found.lines().map(|line| line.trim_start_matches("Subject: ").trim().to_owned()).collect())
    }

    /// What Prometheus says of a query.
    fn asked(&self, query: &str) -> Result<Vec<Value>> {
        let line = format!(
            "curl --silent --get --data-urlencode 'query={}' http://127.0.0.1:9090/api/v1/query",
            query.replace('\'', "'\\''")
        );
        let output: Value = serde_json::from_str(&self.scene.sh(self.host, &line)?)?;
        same(query, &"success", &output["status"].as_str().unwrap_or_default())?;
        Ok(output["data"]["result"].as_array().cloned().unwrap_or_default())
    }

    /// Names of the alerts that Prometheus raises.
    fn alerts(&self) -> Result<Vec<String>> {
        let firing = self.asked("ALERTS{alertstate=\"firing\"}")?;
        let names = firing.iter().filter_map(|alert| alert["metric"]["alertname"].as_str());
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Waits until exactly these are raised; returns how long that took. Any other on the way is an error.
    fn until_alerts(&self, wanted: &[&str]) -> Result<Duration> {
        let start = Instant::now();
        wait::until(&format!("the alerts are {wanted:?}"), || {
            let raised = self.alerts()?;
            let other = raised.iter().find(|name| !wanted.is_empty() && !wanted.contains(&name.as_str()));
            if let Some(other) = other {
                return Err(anyhow!("{other} is raised, not {wanted:?}"));
            }
            Ok(if raised == wanted { Ok(start.elapsed()) } else { Err(format!("{raised:?}")) })
        })
    }

    /// `mail` is waited for while the fault lasts: Alertmanager sends nothing of an alert that is over within half a minute.
    fn reported(&self, fault: &Fault, node: Node, mail: Option<&str>) -> Result<()> {
        (fault.make)(self.scene, node)?;
        let raised = self.until_alerts(&[fault.alert]).context(fault.alert)?;
        // It is the only one, also later on.
        std::thread::sleep(Duration::from_secs(INTERVAL));
        same("alerts", &vec![fault.alert.to_owned()], &self.alerts()?)?;
        if let Some(text) = mail {
            self.scene.until(self.host, &format!("grep -q '{text}' /root/mail"))?;
        }
        (fault.repair)(self.scene, node)?;
        self.scene.healthy(&self.nodes)?;
        let cleared = self.until_alerts(&[]).context(fault.alert)?;
        println!(
            "  {}: raised after {:.0} s, cleared after {:.0} s",
            fault.alert,
            raised.as_secs_f64(),
            cleared.as_secs_f64()
        );
        Ok(())
    }
}

fn sample(scene: &Scene<'_>) -> Result<()> {
    let watched = Watched::begin(scene)?;
    watched.refusals()?;
    watched.set_up()?;
    watched.reported(&LINK_DOWN, watched.nodes[1], Some("Link 1 of corosync is down"))?;
    typed(scene, watched.nodes[0], &["metrics"])?;
    typed(scene, watched.host, &["packages"])?;
    scene.lab.down(false)
}

/// A node without power is one message, and one when it is back. One in maintenance is no fault.
fn messages(watched: &Watched<'_, '_>) -> Result<()> {
    let (scene, node) = (watched.scene, watched.nodes[2]);
    let play = |state: &str| {
        let play = scene.play("maintenance.yml", state).inventory(watched.inventory.clone());
        let node = format!("pve_maintenance={node}");
        play.args(["-e", &node, "-e", &format!("pve_maintenance_state={state}")]).succeed().map(drop)
    };
    let before = watched.subjects()?;
    play("present")?;
    std::thread::sleep(Duration::from_secs(INTERVAL));
    scene.lab.kill(node)?;
    // Longer than the minute within which any other node is reported.
    std::thread::sleep(Duration::from_secs(90));
    scene.lab.start(node)?;
    scene.healthy(&watched.nodes)?;
    play("absent")?;
    std::thread::sleep(Duration::from_secs(2 * INTERVAL));
    same("messages of a node in maintenance", &before, &watched.subjects()?)?;

    let start = Instant::now();
    scene.lab.kill(node)?;
    let reported = |count: usize| -> Result<Vec<String>> {
        wait::until(&format!("{count} messages have arrived"), || {
            let new = watched.subjects()?.split_off(before.len());
            Ok(if new.len() >= count { Ok(new) } else { Err(format!("{new:?}")) })
        })
    };
    let missing = format!("{node} is off, or cut off from the other nodes");
    let first = reported(1)?;
    println!("  a node without power is reported after {:.0} s", start.elapsed().as_secs_f64());
    ensure!(first.len() == 1 && first[0].ends_with(&missing), "{first:?} was reported, not that {missing}");
    watched.until_alerts(&["PveNodeMissing"])?;
    // All that follows from it would be reported by now: no rule for nodes waits longer.
    std::thread::sleep(Duration::from_secs(300));
    scene.lab.start(node)?;
    scene.healthy(&watched.nodes)?;
    let back = Instant::now();
    reported(2)?;
    // Its return raises nothing either.
    std::thread::sleep(Duration::from_secs(90).saturating_sub(back.elapsed()));
    let all = reported(2)?;
    ensure!(
        all.len() == 2 && all[1].contains("resolved: ") && all[1].ends_with(&missing),
        "{all:?} was reported for one node without power"
    );
    watched.until_alerts(&[]).map(drop)
}

fn all(scene: &Scene<'_>) -> Result<()> {
    let watched = Watched::begin(scene)?;
    watched.set_up()?;
    let rules = scene.project.path("collection/roles/monitoring/files");
    let dashboard: Value =
        serde_json::from_str(&std::fs::read_to_string(rules.join("sddc_pve.dashboard.json"))?)?;
    let mut queries = Vec::new();
    expressions(&dashboard, &mut queries);
    ensure!(!queries.is_empty(), "the dashboard asks nothing");
    for query in &queries {
        let query = query.replace("$cluster", ".*").replace("$node", ".*");
        ensure!(!watched.asked(&query)?.is_empty(), "the dashboard gets nothing for {query}");
    }
    println!("  {} queries of the dashboard have data", queries.len());
    messages(&watched)?;
    for fault in &FAULTS {
        watched.reported(fault, watched.nodes[1], None)?;
    }
    let gone = watched.play("absent", &["-e", "pve_monitoring_state=absent"])?;
    ensure!(gone.is_success, "it could not be taken away: {}", gone.messages());
    for node in watched.nodes.iter().chain([&watched.host]) {
        same(&format!("traces on {node}"), &String::new(), &scene.sh(*node, TRACES)?)?;
    }
    scene.lab.down(false)
}

/// What the panels of a dashboard ask.
fn expressions(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            found.extend(fields.get("expr").and_then(Value::as_str).map(str::to_owned));
            fields.values().for_each(|value| expressions(value, found));
        }
        Value::Array(values) => values.iter().for_each(|value| expressions(value, found)),
        _ => {}
    }
}
