//! Tests provision.yml. Three lab nodes act as the hosts to be installed: they send the same requests and reports to
//! the service as the Proxmox VE installer does. A fourth node runs the service.

use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed, ensure_refused};
use crate::acceptance::play::Run;
use crate::acceptance::preparation::recommended_commands::typed;
use crate::acceptance::quorum::qdevice;
use crate::lab::{LINKS, Node};

const STATE_DIR: &str = "/var/lib/sddc-pve/provision";
const GUEST_CONFIG: &str = "/etc/pve/nodes/pve1/qemu-server/100.conf";

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "provision",
    description: "each host gets its own answer file once, is reached with the host keys that it reported, and is listed as \
         failed if it never reports",
    run: three_machines,
}];

/// The hosts and settings that every run in this scenario uses.
struct Site<'a> {
    ctx: &'a ScenarioContext<'a>,
    machines: Vec<Node>,
    service: Node,
    inventory: PathBuf,
    hash: String,
}

impl Site<'_> {
    fn variables(&self, extra_vars: &Value) -> Result<String> {
        let mut variables = json!({
            "pve_reinstall": "pve1,pve2,pve3",
            "pve_install_network": LINKS[0].subnet(),
            "pve_install_gateway": LINKS[0].gateway(),
            "pve_install_dns": LINKS[0].gateway(),
            "pve_install_domain": "example.com",
            "pve_install_disks": "ID_SERIAL_SHORT=S4XX01",
            "pve_install_mail": "admin@example.com",
            "pve_install_ssh_keys": [format!("ssh-ed25519 {}", self.ctx.lab.public_key()?.trim())],
            "pve_install_password_hash": self.hash,
            "pve_install_timeout": 20,
            "pve_install_trigger": "touch /root/started-{{ inventory_hostname }}",
            "pve_known_hosts": self.ctx.dir().join("known_hosts"),
        });
        for (name, value) in extra_vars.as_object().into_iter().flatten() {
            variables[name] = value.clone();
        }
        Ok(variables.to_string())
    }

    fn play(&self, label: &str, extra_vars: &Value, args: &[&str]) -> Result<Run> {
        let play = self.ctx.play("provision.yml", label).inventory(self.inventory.clone());
        let run = play.args(["-e", &self.variables(extra_vars)?]).args(args.iter().copied()).run()?;
        ensure!(!run.output.contains(&self.hash), "the output contains the password hash");
        Ok(run)
    }

    /// Runs the playbook while `simulate_installers` acts as the installers.
    fn play_with(&self, label: &str, simulate_installers: impl FnOnce() -> Result<()>) -> Result<Run> {
        thread::scope(|threads| {
            let play = threads.spawn(|| self.play(label, &json!({}), &[]));
            let simulated = simulate_installers();
            let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
            simulated.with_context(|| format!("{label}: {}", run.messages()))?;
            Ok(run)
        })
    }

    /// Waits until the service reports this status for a node.
    fn await_status(&self, name: &str, status: &str) -> Result<()> {
        let url = format!("http://{}:8080/api/status", self.service.address(LINKS[0]));
        let expected = json!({"name": name, "status": status}).to_string();
        self.ctx.wait_until(
            self.machines[0],
            &format!("curl -s {url} | grep -qF '{expected}' || {{ curl -s {url}; false; }}"),
        )
    }

    /// Sends a request as the installer would, and returns the status code and the response body.
    fn post(&self, from: Node, url: &str, body: &Value, token: &str) -> Result<(String, String)> {
        let command = format!(
            "curl -sk -w '\\n%{{http_code}}' -H 'Authorization: Bearer {token}' -H 'Content-Type: application/json; charset=utf-8' \
             -H 'Accept: application/json, application/toml;q=0.5' --data-binary '{body}' '{url}'"
        );
        let output = self.ctx.sh(from, &command)?;
        let (answer, code) = output.rsplit_once('\n').context("curl printed no status code")?;
        Ok((code.to_owned(), answer.to_owned()))
    }

    fn request_answer(&self, from: Node, mac: &str) -> Result<(String, String)> {
        let request = json!({
            "$schema": {"version": "1.0"},
            "product": {"fullname": "Proxmox VE", "product": "pve", "enable_btrfs": true},
            "iso": {"release": "9.2", "isorelease": "1"},
            "dmi": {"system": {"serial": "None", "uuid": "", "name": "lab"}, "baseboard": {}, "chassis": {}},
            "network_interfaces": [{"link": "eno1", "mac": mac}],
        });
        // The installation medium contains this token.
        let token = self.ctx.sh(self.service, &format!("cat {STATE_DIR}/token"))?;
        self.post(
            from,
            &format!("https://{}:8443/answer", self.service.address(LINKS[0])),
            &request,
            token.trim(),
        )
    }

    /// Simulates the installation of a node: fetches its answer file and reports this SSH host key.
    fn install(&self, node: Node, key: &str) -> Result<()> {
        let answer = self.fetch_answer(node)?;
        let value = |name: &str| {
            let line = answer.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(" = \""));
            line.and_then(|text| text.strip_suffix('"'))
                .with_context(|| format!("the answer file has no {name}"))
        };
        let report = json!({
            "$schema": {"version": "1.2"},
            "fqdn": format!("{node}.example.com"),
            "ssh-public-host-keys": {"ecdsa": "unknown", "ed25519": key.trim(), "rsa": "unknown"},
            "reboot-mode": "reboot",
            "token": value("auth-token")?,
        });
        ensure_eq(
            "HTTP status of the installation report",
            &"200".to_owned(),
            &self.post(node, value("url")?, &report, "")?.0,
        )
    }

    fn fetch_answer(&self, node: Node) -> Result<String> {
        self.await_status(&node.name(), "waiting")?;
        let (code, answer) = self.request_answer(node, &mac(self.ctx, node)?)?;
        ensure_eq("HTTP status of the answer file request", &"200".to_owned(), &code)?;
        let expected_cidr = format!("cidr = \"{}/24\"", node.address(LINKS[0]));
        ensure!(answer.contains(&expected_cidr), "{node} received the wrong answer file");
        Ok(answer)
    }
}

fn mac(ctx: &ScenarioContext<'_>, node: Node) -> Result<String> {
    Ok(ctx.sh(node, &format!("cat /sys/class/net/{}/address", LINKS[0].nic()))?.trim().to_owned())
}

fn host_key(ctx: &ScenarioContext<'_>, node: Node) -> Result<String> {
    ctx.sh(node, "cat /etc/ssh/ssh_host_ed25519_key.pub")
}

fn three_machines(ctx: &ScenarioContext<'_>) -> Result<()> {
    let mut machines = ctx.fresh(4)?;
    let service = machines.pop().context("the lab has no nodes")?;
    let path = qdevice::inventory(ctx, "machines", "provisioner", &machines, service)?;
    let mut text = fs::read_to_string(&path)?;
    for node in &machines {
        let line = format!("\n{node} ");
        text = text.replace(&line, &format!("{line}pve_install_mac={} ", mac(ctx, *node)?));
    }
    fs::write(&path, text)?;
    let hash = format!("$6$salt${}", "Hidden".repeat(15));
    let site = Site { ctx, machines, service, inventory: path, hash };
    refusals(&site)?;

    let [first, second, third] = [0, 1, 2].map(|index: usize| site.machines[index]);
    let run = site.play_with("one-never-reports", || {
        site.install(first, &host_key(ctx, first)?)?;
        let mac = mac(ctx, first)?;
        ensure_eq(
            "HTTP status of the second request",
            &"403".to_owned(),
            &site.request_answer(first, &mac)?.0,
        )?;
        ensure_eq(
            "HTTP status for an unknown host",
            &"404".to_owned(),
            &site.request_answer(second, "52:54:00:00:00:99")?.0,
        )?;
        ctx.sh(service, "systemctl restart sddc-pve-provision")?;
        site.install(second, &host_key(ctx, second)?)?;
        site.fetch_answer(third).map(drop)
    })?;
    ensure_failed(&run, &["pve3 is not installed", "has not reported", "last event"])?;
    ensure_eq("failed nodes", &vec!["pve3"], &run.failed.keys().map(String::as_str).collect())?;
    ctx.lab.write(service, "/root/printed", &run.output)?;
    typed(ctx, service, &["medium"])?;
    let list_triggered = "ls /root/started-* | tr -d '\\n'; rm /root/started-*";
    let all_triggered = "/root/started-pve1/root/started-pve2/root/started-pve3".to_owned();
    ensure_eq("hosts whose installation was triggered", &all_triggered, &ctx.sh(service, list_triggered)?)?;

    // Report another host's key. SSH must trust only the reported key, so the connection has to fail.
    let run = site.play_with("wrong-key", || site.install(third, &host_key(ctx, second)?))?;
    ensure!(
        !run.is_success && run.output.contains("Host key verification failed"),
        "the host key was not checked"
    );
    ensure_eq(
        "hosts whose installation was triggered",
        &"/root/started-pve3".to_owned(),
        &ctx.sh(service, list_triggered)?,
    )?;

    let run = site.play_with("all-ready", || site.install(third, &host_key(ctx, third)?))?;
    ensure!(run.is_success, "the nodes are not ready: {}", run.messages());
    let next_run = site.play("again", &json!({}), &[])?;
    ensure!(next_run.is_success, "the next run failed: {}", next_run.messages());
    ensure_eq("changes in the next run", &Vec::<String>::new(), &next_run.changed)?;

    let count_leaks =
        format!("journalctl --no-pager | grep -c Hidden; grep -rl Hidden {STATE_DIR} /var/log | wc -l");
    ensure_eq(
        "journal lines and files that contain the hash",
        &"0\n0\n".to_owned(),
        &ctx.sh(service, &count_leaks)?,
    )?;
    let removal = site.play("removed", &json!({"pve_provision_state": "absent"}), &[])?;
    ensure!(removal.is_success, "removing the service failed: {}", removal.messages());
    ctx.sh(service, &format!("test ! -e {STATE_DIR} && ! systemctl is-active sddc-pve-provision"))?;
    ctx.lab.down(false)
}

/// Verifies that all problems are reported in a single run, and that nothing is changed.
fn refusals(site: &Site<'_>) -> Result<()> {
    let (ctx, first) = (site.ctx, site.machines[0]);
    ctx.sh(first, &format!("printf 'memory: 64\\n' >{GUEST_CONFIG}"))?;
    let run = site.play("refused", &json!({"pve_install_gateway": "198.51.100.1"}), &[])?;
    ensure_refused(&run, &["pve1: it has guests (100)", "pve2: gateway \"198.51.100.1\" is outside"])?;
    ctx.sh(first, &format!("rm {GUEST_CONFIG}"))?;
    ctx.sh(site.service, &format!("test ! -e {STATE_DIR}"))?;
    let answer_fragment = "[disk-setup]\nlvm.swapsize = 0\n";
    fs::write(site.inventory.with_file_name("answer.toml"), answer_fragment)?;
    let run = site.play("check-file", &json!({"pve_install_answer": "answer.toml"}), &["--check"])?;
    ensure!(run.is_success, "an answer file next to the inventory was not accepted: {}", run.messages());
    let run = site.play("check", &json!({"pve_install_answer": answer_fragment}), &["--check"])?;
    ensure!(run.is_success, "the run with --check failed: {}", run.messages());
    ctx.sh(site.service, &format!("test ! -e {STATE_DIR}")).map(drop)
}
