//! provision.yml: three machines, run by nodes of the lab, ask the service as Proxmox VE's installer does and report what it reports.
//! A fourth node stands for the host beside them.

use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::commands::typed;
use super::play::Run;
use super::qdevice;
use super::scene::{Scene, failed, refused, same};
use crate::lab::{LINKS, Node};

const DIR: &str = "/var/lib/sddc-pve/provision";
const GUEST: &str = "/etc/pve/nodes/pve1/qemu-server/100.conf";

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "provision",
    what: "each machine gets its own answer once, is reached under the host keys that it reported, and is named if it stays silent",
    run: three_machines,
}];

/// What a play is about.
struct Site<'a> {
    scene: &'a Scene<'a>,
    machines: Vec<Node>,
    service: Node,
    inventory: PathBuf,
    hash: String,
}

impl Site<'_> {
    fn wanted(&self, more: &Value) -> Result<String> {
        let mut wanted = json!({
            "pve_reinstall": "pve1,pve2,pve3",
            "pve_install_network": LINKS[0].subnet(),
            "pve_install_gateway": LINKS[0].gateway(),
            "pve_install_dns": LINKS[0].gateway(),
            "pve_install_domain": "example.com",
            "pve_install_disks": "ID_SERIAL_SHORT=S4XX01",
            "pve_install_mail": "admin@example.com",
            "pve_install_ssh_keys": [format!("ssh-ed25519 {}", self.scene.lab.public_key()?.trim())],
            "pve_install_password_hash": self.hash,
            "pve_install_timeout": 20,
            "pve_install_trigger": "touch /root/started-{{ inventory_hostname }}",
            "pve_known_hosts": self.scene.dir().join("known_hosts"),
        });
        for (name, value) in more.as_object().into_iter().flatten() {
            wanted[name] = value.clone();
        }
        Ok(wanted.to_string())
    }

    fn play(&self, label: &str, more: &Value, args: &[&str]) -> Result<Run> {
        let play = self.scene.play("provision.yml", label).inventory(self.inventory.clone());
        let run = play.args(["-e", &self.wanted(more)?]).args(args.iter().copied()).run()?;
        ensure!(!run.output.contains(&self.hash), "the hash of the password is shown");
        Ok(run)
    }

    /// Runs while the machines do what they do.
    fn play_with(&self, label: &str, machines: impl FnOnce() -> Result<()>) -> Result<Run> {
        thread::scope(|threads| {
            let play = threads.spawn(|| self.play(label, &json!({}), &[]));
            let played = machines();
            let run = play.join().map_err(|_| anyhow!("the play's thread panicked"))??;
            played.with_context(|| format!("{label}: {}", run.messages()))?;
            Ok(run)
        })
    }

    /// Waits until the service says so of a node.
    fn await_status(&self, name: &str, status: &str) -> Result<()> {
        let url = format!("http://{}:8080/api/status", self.service.address(LINKS[0]));
        let wanted = json!({"name": name, "status": status}).to_string();
        self.scene.until(
            self.machines[0],
            &format!("curl -s {url} | grep -qF '{wanted}' || {{ curl -s {url}; false; }}"),
        )
    }

    /// Sends what a program of the installer would; returns status code and answer.
    fn post(&self, from: Node, url: &str, body: &Value, token: &str) -> Result<(String, String)> {
        let line = format!(
            "curl -sk -w '\\n%{{http_code}}' -H 'Authorization: Bearer {token}' -H 'Content-Type: application/json; charset=utf-8' \
             -H 'Accept: application/json, application/toml;q=0.5' --data-binary '{body}' '{url}'"
        );
        let output = self.scene.sh(from, &line)?;
        let (answer, code) = output.rsplit_once('\n').context("curl says nothing")?;
        Ok((code.to_owned(), answer.to_owned()))
    }

    fn ask(&self, from: Node, mac: &str) -> Result<(String, String)> {
        let question = json!({
            "$schema": {"version": "1.0"},
            "product": {"fullname": "Proxmox VE", "product": "pve", "enable_btrfs": true},
            "iso": {"release": "9.2", "isorelease": "1"},
            "dmi": {"system": {"serial": "None", "uuid": "", "name": "lab"}, "baseboard": {}, "chassis": {}},
            "network_interfaces": [{"link": "eno1", "mac": mac}],
        });
        // As the medium has it.
        let token = self.scene.sh(self.service, &format!("cat {DIR}/token"))?;
        self.post(
            from,
            &format!("https://{}:8443/answer", self.service.address(LINKS[0])),
            &question,
            token.trim(),
        )
    }

    /// The machine of a node takes its answer, and reports this ssh host key.
    fn install(&self, node: Node, key: &str) -> Result<()> {
        let answer = self.take(node)?;
        let value = |name: &str| {
            let line = answer.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(" = \""));
            line.and_then(|text| text.strip_suffix('"')).with_context(|| format!("no {name}"))
        };
        let report = json!({
            "$schema": {"version": "1.2"},
            "fqdn": format!("{node}.example.com"),
            "ssh-public-host-keys": {"ecdsa": "unknown", "ed25519": key.trim(), "rsa": "unknown"},
            "reboot-mode": "reboot",
            "token": value("auth-token")?,
        });
        same("status of the report", &"200".to_owned(), &self.post(node, value("url")?, &report, "")?.0)
    }

    fn take(&self, node: Node) -> Result<String> {
        self.await_status(&node.name(), "waiting")?;
        let (code, answer) = self.ask(node, &mac(self.scene, node)?)?;
        same("status of the answer", &"200".to_owned(), &code)?;
        let own = format!("cidr = \"{}/24\"", node.address(LINKS[0]));
        ensure!(answer.contains(&own), "{node} gets another answer");
        Ok(answer)
    }
}

fn mac(scene: &Scene<'_>, node: Node) -> Result<String> {
    Ok(scene.sh(node, &format!("cat /sys/class/net/{}/address", LINKS[0].nic()))?.trim().to_owned())
}

fn own_key(scene: &Scene<'_>, node: Node) -> Result<String> {
    scene.sh(node, "cat /etc/ssh/ssh_host_ed25519_key.pub")
}

fn three_machines(scene: &Scene<'_>) -> Result<()> {
    let mut machines = scene.fresh(4)?;
    let service = machines.pop().context("four nodes")?;
    let path = qdevice::inventory(scene, "machines", "provisioner", &machines, service)?;
    let mut text = fs::read_to_string(&path)?;
    for node in &machines {
        let line = format!("\n{node} ");
        text = text.replace(&line, &format!("{line}pve_install_mac={} ", mac(scene, *node)?));
    }
    fs::write(&path, text)?;
    let hash = format!("$6$salt${}", "Hidden".repeat(15));
    let site = Site { scene, machines, service, inventory: path, hash };
    refusals(&site)?;

    let [one, two, three] = [0, 1, 2].map(|index: usize| site.machines[index]);
    let run = site.play_with("one-is-silent", || {
        site.install(one, &own_key(scene, one)?)?;
        let mac = mac(scene, one)?;
        same("status of the second request", &"403".to_owned(), &site.ask(one, &mac)?.0)?;
        same("status of a foreign machine", &"404".to_owned(), &site.ask(two, "52:54:00:00:00:99")?.0)?;
        scene.sh(service, "systemctl restart sddc-pve-provision")?;
        site.install(two, &own_key(scene, two)?)?;
        site.take(three).map(drop)
    })?;
    failed(&run, &["pve3 is not installed", "has not reported", "last seen"])?;
    same("nodes that failed", &vec!["pve3"], &run.failed.keys().map(String::as_str).collect())?;
    scene.lab.write(service, "/root/printed", &run.output)?;
    typed(scene, service, &["medium"])?;
    let started = "ls /root/started-* | tr -d '\\n'; rm /root/started-*";
    let all = "/root/started-pve1/root/started-pve2/root/started-pve3".to_owned();
    same("machines that were started", &all, &scene.sh(service, started)?)?;

    // A key that is not the machine's: ssh goes by what was reported, and by nothing else.
    let run = site.play_with("wrong-key", || site.install(three, &own_key(scene, two)?))?;
    ensure!(
        !run.is_success && run.output.contains("Host key verification failed"),
        "the host key is not checked"
    );
    same("machines that were started", &"/root/started-pve3".to_owned(), &scene.sh(service, started)?)?;

    let run = site.play_with("all-ready", || site.install(three, &own_key(scene, three)?))?;
    ensure!(run.is_success, "the nodes are not ready: {}", run.messages());
    let again = site.play("again", &json!({}), &[])?;
    ensure!(again.is_success, "the next run fails: {}", again.messages());
    same("changes of the next run", &Vec::<String>::new(), &again.changed)?;

    let leaks = format!("journalctl --no-pager | grep -c Hidden; grep -rl Hidden {DIR} /var/log | wc -l");
    same("places that have the hash", &"0\n0\n".to_owned(), &scene.sh(service, &leaks)?)?;
    let gone = site.play("removed", &json!({"pve_provision_state": "absent"}), &[])?;
    ensure!(gone.is_success, "the service is not removed: {}", gone.messages());
    scene.sh(service, &format!("test ! -e {DIR} && ! systemctl is-active sddc-pve-provision"))?;
    scene.lab.down(false)
}

/// Everything is reported at once, and nothing has changed.
fn refusals(site: &Site<'_>) -> Result<()> {
    let (scene, one) = (site.scene, site.machines[0]);
    scene.sh(one, &format!("printf 'memory: 64\\n' >{GUEST}"))?;
    let run = site.play("refused", &json!({"pve_install_gateway": "198.51.100.1"}), &[])?;
    refused(&run, &["pve1: it has guests (100)", "pve2: gateway \"198.51.100.1\" is outside"])?;
    scene.sh(one, &format!("rm {GUEST}"))?;
    scene.sh(site.service, &format!("test ! -e {DIR}"))?;
    let part = "[disk-setup]\nlvm.swapsize = 0\n";
    fs::write(site.inventory.with_file_name("answer.toml"), part)?;
    let run = site.play("check-file", &json!({"pve_install_answer": "answer.toml"}), &["--check"])?;
    ensure!(run.is_success, "an answer file beside the inventory is not taken: {}", run.messages());
    let run = site.play("check", &json!({"pve_install_answer": part}), &["--check"])?;
    ensure!(run.is_success, "--check fails: {}", run.messages());
    scene.sh(site.service, &format!("test ! -e {DIR}")).map(drop)
}
